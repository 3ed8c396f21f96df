//! The response of `POST /preview` as text.

use api_types::{
    AffectedCaller, BrokenCalls, ClosedConnections, Excerpt, FieldChange, MeshPreview, NamedResource, PreviewReport,
    SeenCall, WriteAction, WriteOutcome,
};

use crate::output::faults::{format_faults, format_resource, in_zone};
use crate::output::traffic::format_rate;
use crate::output::{clean, variant_name};

/// The names of proxies or subjects that a line shows. Further ones are counted.
const NAMES_MAX: usize = 3;
/// The same for callers and servers, which a reader has to check one by one.
const CALL_NAMES_MAX: usize = 20;
/// The same for the items of a list.
const ITEMS_MAX: usize = 20;
/// The same for the broken calls that a write warns of, and for unchanged resources with warnings.
const WARNINGS_MAX: usize = 5;

/// The whole preview, in paragraphs.
pub(super) fn describe(PreviewReport { resources, derived, effects, unknown, .. }: &PreviewReport) -> String {
    let mut lines = list_writes(resources);
    lines.extend(each(derived, |it| write_lines(it, " by the control plane")));
    let mut paragraphs = vec![lines.join("\n")];
    paragraphs.extend(effects.meshes.iter().map(format_mesh));
    let is_shown = |message: &String| resources.iter().any(|it| it.warnings.contains(message));
    let warnings: Vec<_> = effects.warnings.iter().filter(|it| !is_shown(&it.message)).collect();
    for (title, items) in [("Would not be in effect", effects.unapplied.iter().collect()), ("Warnings", warnings)] {
        paragraphs.extend((!items.is_empty()).then(|| format!("{title}:\n{}", format_faults(items))));
    }
    let zones = unknown.iter().map(|peer| format!("zone {}", peer.zone()));
    let missing: Vec<_> = zones.chain(effects.not_covered.iter().cloned()).collect();
    if !missing.is_empty() {
        paragraphs.push(titled("This preview is partial. It does not cover:".to_owned(), missing).join("\n"));
    }
    paragraphs.join("\n\n")
}

/// Many unchanged resources are counted, so that they do not hide the changes. Some of those with warnings are still listed.
fn list_writes(resources: &[WriteOutcome]) -> Vec<String> {
    let (unchanged, others): (Vec<_>, Vec<_>) = resources.iter().partition(|it| it.action == WriteAction::Unchanged);
    if unchanged.len() <= ITEMS_MAX {
        return resources.iter().flat_map(|it| write_lines(it, "")).collect();
    }
    let warned = Vec::from_iter(unchanged.iter().filter(|it| !it.warnings.is_empty()));
    let mut lines = Vec::from_iter(warned.iter().take(WARNINGS_MAX).flat_map(|it| write_lines(it, "")));
    let hint = format!("; {} of them have warnings, which `-o json` lists", warned.len());
    lines.push(format!("{} resources are unchanged{}", unchanged.len(), if warned.is_empty() { "" } else { &hint }));
    lines.extend(others.into_iter().flat_map(|it| write_lines(it, "")));
    lines
}

fn write_lines(outcome: &WriteOutcome, by: &str) -> Vec<String> {
    let verb = if matches!(outcome.action, WriteAction::Unchanged | WriteAction::Skipped) { "is" } else { "would be" };
    let mut details = field_lines(&outcome.fields);
    details.extend(
        outcome.errors.iter().map(|it| clean(format!("{}: {}", it.field, it.message).trim_start_matches(": "))),
    );
    let deleted = |it: &NamedResource| vec![format!("{} would be deleted with it", format_resource(it))];
    details.extend(outcome.contents.iter().flat_map(|contents| each(contents, deleted)));
    details.extend(outcome.warnings.iter().map(|warning| format!("warning: {warning}")));
    titled(format!("{} {verb} {}{by}", format_resource(&outcome.resource), variant_name(outcome.action)), details)
}

/// A line for each changed field.
pub(crate) fn field_lines(changes: &Excerpt<FieldChange>) -> Vec<String> {
    each(changes, |change| vec![format!("{}{}", clean(&change.field), format_values(change))])
}

fn format_mesh(MeshPreview { zone, mesh, offline_proxies, effect }: &MeshPreview) -> String {
    let offline = if *offline_proxies == 0 { String::new() } else { format!(" ({offline_proxies} offline)") };
    let changed = effect.changed_proxies.len();
    let total = effect.total_proxies;
    let title = format!("Mesh {}{}: {changed} of {total} proxies would change{offline}", clean(mesh), in_zone(zone));
    let mut lines = each(&effect.broken_calls, |calls| broken_lines("This breaks", calls, ""));
    lines.extend(seen_lines("This denies", &effect.denied_callers, ""));
    for (calls, verb) in [(&effect.denied_calls, "may no longer"), (&effect.allowed_calls, "may now")] {
        lines.extend(each(calls, |call| {
            let [callers, servers] = [&call.callers, &call.servers].map(|names| format_names(names, CALL_NAMES_MAX));
            let action = if call.partial { "send some requests to" } else { "call" };
            titled(format!("{callers} {verb} {action} {servers}"), vec![clean(&call.message)])
        }));
    }
    lines.extend(closed_lines("This closes", &effect.closed_connections, ""));
    lines.extend(each(&effect.groups, |group| {
        let differences = each(&group.differences, |it| {
            vec![format!(
                "{}: {}{}",
                format_names(&it.subjects, NAMES_MAX),
                clean(&it.setting),
                format_values(&it.change)
            )]
        });
        titled(format!("On {}:", format_names(&group.proxies, NAMES_MAX)), differences)
    }));
    titled(title, lines).join("\n")
}

/// What `apply` and `delete` say before they write.
pub(super) fn warning_lines(MeshPreview { zone, effect, .. }: &MeshPreview) -> Vec<String> {
    let place = in_zone(zone);
    let broken = effect.broken_calls.items.iter().take(WARNINGS_MAX);
    let mut lines: Vec<_> = broken.flat_map(|calls| broken_lines("Warning: this breaks", calls, &place)).collect();
    lines.extend(count_rest(&effect.broken_calls, WARNINGS_MAX).map(|rest| format!("{rest} warnings like these")));
    lines.extend(seen_lines("Warning: this denies", &effect.denied_callers, &place));
    lines.extend(effect.unchecked_calls.iter().map(|calls| format!("Not checked{place}: {}", clean(calls))));
    lines.extend(closed_lines("Warning: this closes", &effect.closed_connections, &place));
    lines
}

/// A title that begins with `start`, the callers, the requests and the cause. `place` follows the name of the service.
fn broken_lines(start: &str, calls: &BrokenCalls, place: &str) -> Vec<String> {
    let share = match calls.percent {
        _ if calls.requests.total > 0 => "some ".to_owned(),
        100.. => String::new(),
        percent => format!("{percent}% of the "),
    };
    let rate = match calls.calls_per_second {
        // Open connections and streams are no new calls.
        Some(rate) if rate <= 0.0 && calls.measured => String::new(),
        Some(rate) if rate <= 0.0 => " (no calls in the last 5 minutes)".to_owned(),
        Some(rate) if share.is_empty() => format!(" ({} calls/s now)", format_rate(rate)),
        Some(rate) => format!(" (out of {} calls/s now)", format_rate(rate)),
        None => String::new(),
    };
    let format_caller = |caller: &AffectedCaller| match caller.calls_per_second {
        Some(rate) if rate > 0.0 && calls.callers.total > 1 => {
            format!("{} ({} calls/s)", caller.name, format_rate(rate))
        }
        None if calls.calls_per_second.is_some() => format!("{} (rate unknown)", caller.name),
        _ => caller.name.clone(),
    };
    let callers =
        Excerpt { total: calls.callers.total, items: calls.callers.items.iter().map(format_caller).collect() };
    let mut lines = vec![format!("from {}", format_names(&callers, CALL_NAMES_MAX))];
    if calls.requests.total > 0 {
        let share = if calls.percent < 100 { format!("{}% of ", calls.percent) } else { String::new() };
        lines.push(format!("for {share}{}", format_names(&calls.requests, NAMES_MAX)));
    }
    lines.push(clean(&calls.message));
    titled(format!("{start} {share}calls to {}{place}{rate}:", clean(&calls.service)), lines)
}

/// A title that begins with `start` and ends with `place`, and the callers; nothing if there are none.
fn seen_lines(start: &str, calls: &Excerpt<SeenCall>, place: &str) -> Vec<String> {
    let lines = each(calls, |it| vec![it.to_string()]);
    if lines.is_empty() { lines } else { titled(format!("{start} callers that were seen{place}:"), lines) }
}

/// For each cause, a title that begins with `start`, the proxies with their ports, and the cause. `place` follows the names of the proxies.
fn closed_lines(start: &str, closed: &[ClosedConnections], place: &str) -> Vec<String> {
    let locate = |closed: &ClosedConnections| {
        let [subjects, proxies] =
            [&closed.subjects, &closed.proxies].map(|names| clean(&format_names(names, NAMES_MAX)));
        format!("at {proxies}{place}, for {subjects}")
    };
    let paragraphs = closed.chunk_by(|a, b| a.message == b.message).flat_map(|same| {
        let places: Vec<_> = same.iter().map(locate).collect();
        match &places[..] {
            [only] => titled(format!("{start} open connections {only}:"), vec![clean(&same[0].message)]),
            _ => titled(format!("{start} open connections:"), [places, vec![clean(&same[0].message)]].concat()),
        }
    });
    paragraphs.collect()
}

fn format_values(change: &FieldChange) -> String {
    // The first lines of a large object say nothing.
    let is_cut = |value: &str| value.starts_with(['{', '[']) && value.ends_with("...");
    match [&change.before, &change.after].map(|value| value.as_deref().map(clean)) {
        [Some(before), Some(after)] => format!(" changed from {before} to {after}"),
        [None, Some(after)] if is_cut(&after) => " added".to_owned(),
        [Some(before), None] if is_cut(&before) => " removed".to_owned(),
        [None, Some(after)] => format!(" added: {after}"),
        [Some(before), None] => format!(" removed (was {before})"),
        [None, None] => String::new(),
    }
}

/// The lines for the first items of an excerpt.
fn each<T>(excerpt: &Excerpt<T>, lines: impl Fn(&T) -> Vec<String>) -> Vec<String> {
    let rest = count_rest(excerpt, ITEMS_MAX).map(|rest| format!("{rest} (see -o json)"));
    excerpt.items.iter().take(ITEMS_MAX).flat_map(lines).chain(rest).collect()
}

fn format_names(names: &Excerpt<String>, max: usize) -> String {
    names.items.iter().take(max).cloned().chain(count_rest(names, max)).collect::<Vec<_>>().join(", ")
}

fn count_rest<T>(excerpt: &Excerpt<T>, shown: usize) -> Option<String> {
    (excerpt.total > shown).then(|| format!("and {} more", excerpt.total - shown))
}

/// A title, and below it the lines indented and without control characters.
pub(crate) fn titled(title: String, lines: Vec<String>) -> Vec<String> {
    std::iter::once(title).chain(lines.iter().map(|line| format!("  {}", model::printable(line)))).collect()
}

#[cfg(test)]
mod tests {
    use api_types::{AccessDecision, AccessReason, CallChange, ConfigDifference, MeshEffect, ProxyGroup, ZoneEffects};
    use model::FaultReason;

    use super::*;
    use crate::testing::{check_text, fault, offline_zone, resource};

    fn break_calls(percent: u8, requests: &[&str], rates: &[Option<f64>]) -> BrokenCalls {
        let caller =
            |(at, &calls_per_second)| AffectedCaller { name: format!("web{at}"), foreign: false, calls_per_second };
        BrokenCalls {
            service: "orders:80".to_owned(),
            service_kri: String::new(),
            requests: Excerpt::new(requests.iter().map(ToString::to_string)),
            percent,
            message: "no endpoints".to_owned(),
            callers: Excerpt::new(rates.iter().enumerate().map(caller)),
            calls_per_second: rates[0],
            measured: false,
        }
    }

    #[test]
    fn a_preview_names_writes_calls_differences_and_gaps() {
        let names = |count: usize| Excerpt::new((0..count).map(|number| format!("web-{number}")));
        let change = FieldChange {
            field: "spec.timeout".to_owned(),
            before: Some("1s".to_owned()),
            after: Some("2s".to_owned()),
        };
        let decision =
            AccessDecision { allowed: false, reason: AccessReason::NoPermission, rule: None, authorizers: Vec::new() };
        let difference =
            ConfigDifference { setting: "request timeout".to_owned(), subjects: names(1), change: change.clone() };
        let effect = MeshEffect {
            total_proxies: 9,
            changed_proxies: names(5).items,
            groups: Excerpt::new([ProxyGroup { proxies: names(5), differences: Excerpt::new([difference]) }]),
            broken_calls: Excerpt::new([
                break_calls(100, &[], &[Some(12.5), Some(0.0), None]),
                break_calls(10, &[], &[Some(0.01)]),
                break_calls(50, &["/v2", "/v2/*"], &[None]),
                break_calls(100, &[], &[Some(0.0)]),
            ]),
            unchecked_calls: Vec::new(),
            denied_calls: Excerpt::new([CallChange {
                callers: names(2),
                servers: names(1),
                partial: false,
                message: decision.to_string(),
                decision,
            }]),
            denied_callers: Excerpt::default(),
            allowed_calls: Excerpt::new([]),
            closed_connections: vec![ClosedConnections {
                subjects: Excerpt::new(["incoming calls on port 80".to_owned()]),
                proxies: names(1),
                message: "only those of callers that lose their permission".to_owned(),
            }],
        };
        let meshes =
            vec![MeshPreview { zone: "east".to_owned(), mesh: "default".to_owned(), offline_proxies: 1, effect }];
        let outcome = WriteOutcome::new(resource("MeshTimeout", "slow"), WriteAction::Updated);
        let report = PreviewReport {
            revision: 7,
            complete: false,
            resources: vec![WriteOutcome { fields: Excerpt::new([change]), ..outcome }],
            derived: Excerpt::new([WriteOutcome::new(resource("MeshService", "web"), WriteAction::Deleted)]),
            effects: ZoneEffects { meshes, warnings: vec![fault(FaultReason::NoMatch)], ..ZoneEffects::default() },
            unknown: vec![offline_zone("west")],
        };
        check_text("preview", &describe(&report));
    }
}
