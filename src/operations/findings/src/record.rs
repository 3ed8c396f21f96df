//! Turns findings into the form that is stored: with a stable identity, and with texts of a limited size.

use api_types::checks::Finding;
use api_types::{NamedResource, ProblemDetail, RecordedFinding};
use call_stats::PASSTHROUGH;
use model::registry::DATAPLANE;
use model::{Kri, Timestamp};
use store::State;
use xxhash_rust::xxh3::xxh3_64;

/// Texts come from proxies and users. These limits bound the size of a stored finding.
const MESSAGE_LEN_MAX: usize = 500;
const DETAIL_LEN_MAX: usize = 250;
const LABEL_LEN_MAX: usize = 20;
const DETAILS_MAX: usize = 8;
const ID_PREFIX_LEN: usize = 12;

/// `zone` is empty on a global control plane.
pub(crate) fn record(id: String, finding: &Finding, zone: &str, state: &State, now: Timestamp) -> RecordedFinding {
    let Finding { code, subject, evidence } = finding;
    let resource = subject.origins.first();
    let destination = resource.and_then(|it| state.get(&it.key()?)).filter(|it| it.key.kind.is_destination);
    let service = match &evidence.calls {
        Some(calls) => Some(calls.port.service.clone()),
        None => destination.map(|it| Kri::from_resource(it).to_string()),
    };
    let proxy = (!subject.dataplane.is_empty()).then(|| ProblemDetail::new("Proxy", &subject.dataplane));
    RecordedFinding {
        incident: id.clone(),
        id,
        code: code.name.to_owned(),
        severity: code.severity,
        zone: zone.to_owned(),
        mesh: subject.find_mesh().to_owned(),
        resource: resource.filter(|_| service.as_deref() != Some(PASSTHROUGH)).cloned(),
        service,
        root_cause: evidence.calls.as_ref().and_then(|calls| calls.root_cause.clone()),
        count: 1,
        message: shorten(&evidence.message, MESSAGE_LEN_MAX),
        details: shorten_details(evidence.details.iter().cloned().chain(proxy)),
        remedy: code.remedy.to_owned(),
        manual: code.link_manual(),
        start: evidence.since.unwrap_or(now).min(now),
        end: None,
    }
}

/// The finding of a zone as its global control plane shows it. A zone cannot speak for another one, fill the store, send a time
/// that receivers refuse, or suggest a command that changes anything there.
pub fn confine_to_zone(zone: &str, finding: RecordedFinding) -> RecordedFinding {
    let name = |text: &str| shorten(text, DETAIL_LEN_MAX);
    let resource =
        |it: NamedResource| NamedResource { kind: name(&it.kind), mesh: name(&it.mesh), name: name(&it.name) };
    let is_safe = |detail: &ProblemDetail| {
        let arguments = detail.text.strip_prefix("kumactl top service ");
        detail.label != ProblemDetail::COMMAND
            || arguments.is_some_and(|text| text.split(' ').all(ProblemDetail::is_safe_argument))
    };
    RecordedFinding {
        id: bind_to_zone(zone, &finding.id),
        incident: bind_to_zone(zone, &finding.incident),
        code: name(&finding.code),
        zone: zone.to_owned(),
        mesh: name(&finding.mesh),
        resource: finding.resource.map(resource),
        service: finding.service.as_deref().map(name),
        root_cause: finding.root_cause.as_deref().map(name),
        message: shorten(&finding.message, MESSAGE_LEN_MAX),
        details: shorten_details(finding.details).into_iter().filter(is_safe).collect(),
        remedy: name(&finding.remedy),
        manual: name(&finding.manual),
        start: finding.start.max(Timestamp::UNIX_EPOCH),
        ..finding
    }
}

/// The cause of an outage can change while it lasts, so the identity of calls has their port and not their code. Proxies come and
/// go, so those with the same code are one finding.
pub(crate) fn identify(Finding { code, subject, evidence }: &Finding, zone: &str) -> String {
    let problem = if let Some(calls) = &evidence.calls {
        format!("{} {} {} {}", calls.port.service, calls.port.section, calls.is_denial, code.severity.name())
    } else {
        let resources = subject.origins.iter().filter(|origin| origin.kind != DATAPLANE.name);
        resources.fold(code.name.to_owned(), |text, origin| format!("{text} {} {}", origin.kind, origin.name))
    };
    derive_id(zone, &format!("{} {problem}", subject.find_mesh()))
}

pub(crate) fn derive_id(zone: &str, subject: &str) -> String {
    bind_to_zone(zone, &format!("{:016x}", xxh3_64(format!("{zone} {subject}").as_bytes())))
}

/// An ID ends with a hash of its zone. So a zone cannot use the IDs of another, and its own stay the same at the global control plane.
fn bind_to_zone(zone: &str, id: &str) -> String {
    let own = String::from_iter(id.chars().filter(char::is_ascii_hexdigit).take(ID_PREFIX_LEN));
    format!("{own}{:08x}", xxh3_64(zone.as_bytes()) as u32)
}

fn shorten_details(details: impl IntoIterator<Item = ProblemDetail>) -> Vec<ProblemDetail> {
    let shorten =
        |it: ProblemDetail| ProblemDetail::new(&shorten(&it.label, LABEL_LEN_MAX), shorten(&it.text, DETAIL_LEN_MAX));
    details.into_iter().take(DETAILS_MAX).map(shorten).collect()
}

fn shorten(text: &str, len_max: usize) -> String {
    let text = model::printable(text);
    if text.len() > len_max { format!("{}...", &text[..text.floor_char_boundary(len_max)]) } else { text }
}
