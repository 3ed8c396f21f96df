//! The response of `POST /preview` as text.

use serde_json::Value;

use crate::commands::unapplied::{list, qualified, summary, text};

/// The names of proxies or subjects that a line shows. Further ones are counted.
const NAMES_MAX: usize = 3;
/// The same for callers and servers, which a reader has to check one by one.
const CALL_NAMES_MAX: usize = 20;
/// The same for the items of a list.
const ITEMS_MAX: usize = 20;

/// The whole preview, in paragraphs.
pub(super) fn describe(report: &Value) -> String {
    let mut lines: Vec<_> = list(report, "resources").iter().flat_map(|it| write(it, "")).collect();
    lines.extend(each(&report["derived"], |it| write(it, " by the control plane")));
    let mut paragraphs = vec![lines.join("\n")];
    paragraphs.extend(list(report, "meshes").iter().map(mesh));
    if list(report, "meshes").iter().any(|mesh| !list(&mesh["deniedCalls"], "items").is_empty()) {
        paragraphs.push(crate::commands::wait::OPEN_CONNECTIONS.to_owned());
    }
    for (field, title) in [("unapplied", "Would not be in effect"), ("warnings", "Warnings")] {
        let is_shown =
            |item: &&Value| list(report, "resources").iter().any(|it| list(it, "warnings").contains(&item["message"]));
        let items: Vec<_> =
            list(report, field).iter().filter(|item| field == "unapplied" || !is_shown(item)).cloned().collect();
        paragraphs.extend((!items.is_empty()).then(|| format!("{title}:\n{}", summary(&items))));
    }
    let silent = list(report, "unknown").iter().map(|it| format!("zone {}", text(it, "zone")));
    let missing = indented(silent.chain(strings(report, "notCovered")));
    paragraphs.extend(
        (!missing.is_empty()).then(|| format!("This preview is partial. It does not cover:\n{}", missing.join("\n"))),
    );
    paragraphs.join("\n\n")
}

fn write(outcome: &Value, by: &str) -> Vec<String> {
    let action = text(outcome, "action");
    let verb = if ["unchanged", "skipped"].contains(&&*action) { "is" } else { "would be" };
    let mut details = fields(&outcome["fields"]);
    let error = |it| format!("{}: {}", text(it, "field"), text(it, "message")).trim_start_matches(": ").to_owned();
    details.extend(list(outcome, "errors").iter().map(error));
    details.extend(strings(outcome, "warnings").map(|warning| format!("warning: {warning}")));
    titled(format!("{} {} {verb} {action}{by}", text(outcome, "type"), qualified(outcome, "name")), details)
}

/// A line for each changed field of an excerpt.
pub(super) fn fields(excerpt: &Value) -> Vec<String> {
    each(excerpt, |change| vec![format!("{}{}", text(change, "field"), values(change))])
}

fn mesh(mesh: &Value) -> String {
    let zone = mesh.get("zone").map(|_| format!(" in zone {}", text(mesh, "zone"))).unwrap_or_default();
    let offline = Some(&mesh["offlineProxies"]).filter(|count| **count != 0).map(|count| format!(" ({count} offline)"));
    let (changed, total) = (list(mesh, "changedProxies").len(), &mesh["totalProxies"]);
    let title = format!(
        "Mesh {}{zone}: {changed} of {total} proxies would change{}",
        text(mesh, "mesh"),
        offline.unwrap_or_default()
    );
    let mut lines = Vec::new();
    for (field, verb) in [("deniedCalls", "may no longer call"), ("allowedCalls", "may now call")] {
        lines.extend(each(&mesh[field], |call| {
            let [callers, servers] = ["callers", "servers"].map(|field| names(&call[field], CALL_NAMES_MAX));
            titled(format!("{callers} {verb} {servers}"), vec![text(call, "message")])
        }));
    }
    lines.extend(each(&mesh["groups"], |group| {
        let difference =
            |it: &Value| vec![format!("{}: {}{}", names(&it["subjects"], NAMES_MAX), text(it, "setting"), values(it))];
        titled(format!("On {}:", names(&group["proxies"], NAMES_MAX)), each(&group["differences"], difference))
    }));
    titled(title, lines).join("\n")
}

fn values(change: &Value) -> String {
    // The first lines of a large object say nothing.
    let is_cut = |value: &str| value.starts_with(['{', '[']) && value.ends_with("...");
    match ["before", "after"].map(|field| change.get(field).map(|_| text(change, field))) {
        [Some(before), Some(after)] => format!(" changed from {before} to {after}"),
        [None, Some(after)] if is_cut(&after) => " added".to_owned(),
        [Some(before), None] if is_cut(&before) => " removed".to_owned(),
        [None, Some(after)] => format!(" added: {after}"),
        [Some(before), None] => format!(" removed (was {before})"),
        [None, None] => String::new(),
    }
}

/// The lines for the first items of an excerpt.
fn each(excerpt: &Value, lines: impl Fn(&Value) -> Vec<String>) -> Vec<String> {
    let rest = rest(excerpt, ITEMS_MAX).map(|rest| format!("{rest} (see -o json)"));
    list(excerpt, "items").iter().take(ITEMS_MAX).flat_map(lines).chain(rest).collect()
}

fn names(excerpt: &Value, max: usize) -> String {
    strings(excerpt, "items").take(max).chain(rest(excerpt, max)).collect::<Vec<_>>().join(", ")
}

fn rest(excerpt: &Value, shown: usize) -> Option<String> {
    excerpt["total"].as_u64()?.checked_sub(shown as u64).filter(|rest| *rest > 0).map(|rest| format!("and {rest} more"))
}

pub(super) fn strings<'a>(value: &'a Value, field: &str) -> impl Iterator<Item = String> + use<'a> {
    list(value, field).iter().filter_map(Value::as_str).map(model::printable)
}

pub(super) fn titled(title: String, lines: Vec<String>) -> Vec<String> {
    std::iter::once(title).chain(indented(lines)).collect()
}

fn indented(lines: impl IntoIterator<Item = String>) -> Vec<String> {
    lines.into_iter().map(|line| format!("  {line}")).collect()
}
