//! Faults, and replicas and zones that did not answer, as lines of text.

use std::collections::{BTreeMap, BTreeSet};

use api_types::checks::{Finding, FindingEvidence, FindingSubject};
use api_types::{NamedResource, UnappliedStatus, UnreachablePeer};

use super::clean;

/// Maximum number of lines of a list.
const LINES_MAX: usize = 20;

/// Formats a line for each resource and reason, with the first message and proxy.
pub(crate) fn format_faults<'a>(faults: impl IntoIterator<Item = &'a UnappliedStatus>) -> String {
    let findings = Vec::from_iter(faults.into_iter().cloned().map(Finding::from));
    format_problems(findings.iter().map(|finding| (finding.code.name, &finding.subject, &finding.evidence)))
}

/// Formats problems with any code like faults.
pub(crate) fn format_problems<'a>(
    problems: impl Iterator<Item = (&'a str, &'a FindingSubject, &'a FindingEvidence)>,
) -> String {
    let mut groups = BTreeMap::<_, (String, BTreeSet<String>)>::new();
    for (code, subject, evidence) in problems {
        let origins: Vec<_> = subject.origins.iter().map(format_resource).collect();
        let code = clean(code);
        let zone = in_zone(&subject.zone);
        let message = clean(&evidence.message);
        let proxy = (!subject.dataplane.is_empty()).then(|| qualify(&subject.mesh, &subject.dataplane));
        // Only their messages tell the problems of control planes apart.
        let cause = match (origins.is_empty(), &proxy) {
            (false, _) => (format!("{code}: {}{zone}", origins.join(", ")), None),
            (true, Some(_)) => (format!("{code}: unknown resource{zone}"), None),
            (true, None) => (format!("{code}{zone}"), Some(message.clone())),
        };
        let (_, proxies) = groups.entry(cause).or_insert_with(|| (message, BTreeSet::new()));
        proxies.extend(proxy);
    }
    first_lines(groups.into_iter().map(|((cause, _), (message, proxies))| match (proxies.first(), proxies.len()) {
        (None, _) => format!("  {cause}: {message}"),
        (Some(proxy), 1) => format!("  {cause}: {message} (proxy {proxy})"),
        (Some(proxy), count) => format!("  {cause}: {message} ({count} proxies, such as {proxy})"),
    }))
}

/// Formats a line for each replica or zone.
pub(crate) fn format_unreachable(peers: &[UnreachablePeer]) -> String {
    let lines = peers.iter().map(|peer| match peer {
        UnreachablePeer::Replica { zone, id, address, why } => {
            format!("  replica {id} at {address}{}: {why}", in_zone(zone))
        }
        UnreachablePeer::Zone { zone, why, .. } => format!("  zone {zone}: {why}"),
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// The end of an answer that lacks these replicas and zones; empty if all have answered.
pub(crate) fn partial_note(peers: &[UnreachablePeer]) -> String {
    match peers {
        [] => String::new(),
        peers => format!("\nThe answer is partial. Not included:\n{}\n", format_unreachable(peers)),
    }
}

/// The first lines, and how many more there are.
pub(crate) fn first_lines(lines: impl ExactSizeIterator<Item = String>) -> String {
    let more = (lines.len() > LINES_MAX).then(|| format!("  and {} more", lines.len() - LINES_MAX));
    lines.take(LINES_MAX).chain(more).collect::<Vec<_>>().join("\n")
}

/// `Kind mesh/name`.
pub(crate) fn format_resource(resource: &NamedResource) -> String {
    format!("{} {}", clean(&resource.kind), qualify(&resource.mesh, &resource.name))
}

/// `Kind name` of each resource, for lines that name their mesh elsewhere.
pub(crate) fn format_origins(origins: &[NamedResource]) -> String {
    origins.iter().map(|origin| format!("{} {}", origin.kind, origin.name)).collect::<Vec<_>>().join(", ")
}

/// ` in zone NAME`; empty without a name.
pub(crate) fn in_zone(zone: &str) -> String {
    if zone.is_empty() { String::new() } else { format!(" in zone {}", clean(zone)) }
}

/// `mesh/name`, or only the name for a resource of global scope.
fn qualify(mesh: &str, name: &str) -> String {
    if mesh.is_empty() { clean(name) } else { format!("{}/{}", clean(mesh), clean(name)) }
}
