//! `kumactl get findings`: the problems that have lasted, in all meshes.

use anyhow::{Result, ensure};
use api_types::{FindingList, RecordedFinding};
use jiff::Timestamp;

use crate::cli::Format;
use crate::client::{Client, escaped};
use crate::commands::lists::query::ListQuery;
use crate::output::faults::partial_note;
use crate::output::table::Fit::{self, Always, Below, Wide};
use crate::output::table::table;
use crate::output::{ago, clean, date, format_body};

/// IDs are shown with so many characters. Any prefix selects a finding.
const SHORT_ID_LEN: usize = 8;

/// The table of all findings, or the details of each occurrence of one.
pub(super) async fn show(id: Option<&str>, query: &ListQuery<'_>, client: &Client) -> Result<String> {
    let Some(id) = id else {
        return format_body(query.format, &client.get_json("/findings").await?, |it| {
            format_list(it, query.format, query.now)
        });
    };
    let body = client.get_json(&format!("/findings?id={}", escaped(id))).await?;
    ensure!(
        !body.decode::<FindingList>()?.items.is_empty(),
        "there is no finding {id:?}: `kumactl get findings` lists them"
    );
    format_body(query.format, &body, |list: &FindingList| {
        Vec::from_iter(list.items.iter().map(|finding| format_details(finding, query.now))).join("\n")
    })
}

fn format_list(FindingList { items, unknown }: &FindingList, format: Format, now: Timestamp) -> String {
    if items.is_empty() {
        return format!("No problem has been recorded.\n{}", partial_note(unknown));
    }
    let headers = [
        ("ID", Always),
        ("STATUS", Always),
        ("SEVERITY", Always),
        ("START", Always),
        ("DURATION", Always),
        ("ZONE", Fit::if_varying(2, items.iter().map(|it| &it.zone))),
        ("MESH", Fit::if_varying(1, items.iter().map(|it| &it.mesh))),
        ("CAUSED BY", Wide),
        ("REASON", Always),
        ("DETAILS", Below),
    ];
    let rows = items.iter().map(|it| {
        let state = if it.end.is_some() { "ended" } else { "open" };
        let cause = if it.is_effect() { shorten(&it.incident) } else { String::new() };
        let when = row![date(Some(it.start)), format_duration(it, now)];
        [row![shorten(&it.id), state, it.severity.name()], when, row![it.zone, it.mesh, cause, it.code, it.summarize()]]
            .concat()
    });
    table(format, &headers, rows) + &partial_note(unknown)
}

fn format_details(finding: &RecordedFinding, now: Timestamp) -> String {
    let end = finding.end.map_or_else(|| "still open".to_owned(), |_| date(finding.end));
    let mut lines = vec![
        format!("Start: {}", date(Some(finding.start))),
        format!("End: {end} ({})", format_duration(finding, now)),
    ];
    let place = [("Zone", &finding.zone), ("Mesh", &finding.mesh)].into_iter().filter(|(_, name)| !name.is_empty());
    lines.extend(place.map(|(label, name)| format!("{label}: {name}")));
    lines.extend(finding.details.iter().map(ToString::to_string));
    lines.push(format!("Remedy: {} ({})", finding.remedy, finding.manual));
    let title = clean(&format!("{} {}: {}", finding.severity.name(), finding.code, finding.summarize()));
    lines.iter().fold(title + "\n", |text, line| text + "  " + &clean(line) + "\n")
}

fn format_duration(finding: &RecordedFinding, now: Timestamp) -> String {
    ago(Some(finding.start), finding.end.unwrap_or(now).max(finding.start))
}

fn shorten(id: &str) -> String {
    id.chars().take(SHORT_ID_LEN).collect()
}
