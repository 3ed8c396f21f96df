//! Gives the items of a check their stable identities.

use api_types::checks::{CheckCode, CheckFinding, CheckReport, codes};
use api_types::{CheckItem, NamedResource, ProblemDetail, RecordedFinding};
use call_stats::PASSTHROUGH;
use model::registry::DATAPLANE;
use model::{Kri, Timestamp};
use store::State;
use xxhash_rust::xxh3::xxh3_64;

use crate::ledger::PortBaselines;

/// Calls that fail for a shorter time start no finding, such as those of an instance that is replaced.
const CALLS_DURATION_MIN_S: u32 = 15;
/// Texts come from proxies and users. These limits bound the size of a stored finding.
const MESSAGE_LEN_MAX: usize = 500;
const DETAIL_LEN_MAX: usize = 250;
const LABEL_LEN_MAX: usize = 20;
const DETAILS_MAX: usize = 8;
const ID_PREFIX_LEN: usize = 12;

/// A problem that one evaluation has seen.
#[derive(Clone, Debug)]
pub(crate) struct Observation {
    /// The finding that it starts if it lasts.
    pub(crate) finding: RecordedFinding,
    pub(crate) baselines: Option<PortBaselines>,
    /// Whether its calls have failed too briefly to start a finding. It still keeps an open one from ending.
    pub(crate) is_brief: bool,
}

impl Observation {
    /// A problem of the monitor itself. `subject` tells it apart from others with its code.
    pub(crate) fn from_code(code: CheckCode, zone: &str, subject: &str, message: String, now: Timestamp) -> Self {
        let id = derive_id(zone, &format!("{} {subject}", code.name));
        describe(id, &CheckFinding::new(code), &CheckItem::new("", message), zone, &State::default(), now)
    }

    fn add(&mut self, item: &CheckItem) {
        self.finding.count += 1;
        if let (Some(baselines), Some(calls)) = (&mut self.baselines, &item.calls) {
            baselines.add(&calls.baselines);
            self.is_brief &= calls.duration_s < CALLS_DURATION_MIN_S;
        }
    }
}

/// The problems in a report, in its order. Items with the same identity become one. `zone` is empty on a global control plane.
pub(crate) fn observe(report: &CheckReport<CheckItem>, zone: &str, state: &State, now: Timestamp) -> Vec<Observation> {
    let mut observations = Vec::<Observation>::new();
    let mut positions = std::collections::HashMap::new();
    // A mesh without mTLS works as its owner has set it up.
    for group in report.findings.iter().filter(|group| group.code != codes::NO_MTLS.name) {
        for item in &group.items {
            let id = identify(group, item, zone);
            let position = *positions.entry(id.clone()).or_insert(observations.len());
            match observations.get_mut(position) {
                Some(known) => known.add(item),
                None => observations.push(describe(id, group, item, zone, state, now)),
            }
        }
    }
    observations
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
fn identify(group: &CheckFinding<CheckItem>, item: &CheckItem, zone: &str) -> String {
    let subject = if let Some(calls) = &item.calls {
        format!("{} {} {} {}", calls.port.service, calls.port.section, calls.is_denial, group.severity.name())
    } else {
        let resources = item.origins.iter().filter(|origin| origin.kind != DATAPLANE.name);
        resources.fold(group.code.clone(), |text, origin| format!("{text} {} {}", origin.kind, origin.name))
    };
    derive_id(zone, &format!("{} {subject}", item.find_mesh()))
}

fn derive_id(zone: &str, subject: &str) -> String {
    bind_to_zone(zone, &format!("{:016x}", xxh3_64(format!("{zone} {subject}").as_bytes())))
}

/// An ID ends with a hash of its zone. So a zone cannot use the IDs of another, and its own stay the same at the global control plane.
fn bind_to_zone(zone: &str, id: &str) -> String {
    let own = String::from_iter(id.chars().filter(char::is_ascii_hexdigit).take(ID_PREFIX_LEN));
    format!("{own}{:08x}", xxh3_64(zone.as_bytes()) as u32)
}

fn describe(
    id: String,
    group: &CheckFinding<CheckItem>,
    item: &CheckItem,
    zone: &str,
    state: &State,
    now: Timestamp,
) -> Observation {
    let resource = item.origins.first();
    let destination = resource.and_then(|it| state.get(&it.key()?)).filter(|it| it.key.kind.is_destination);
    let service = match &item.calls {
        Some(calls) => Some(calls.port.service.clone()),
        None => destination.map(|it| Kri::from_resource(it).to_string()),
    };
    let proxy = (!item.dataplane.is_empty()).then(|| ProblemDetail::new("Proxy", &item.dataplane));
    let finding = RecordedFinding {
        incident: id.clone(),
        id,
        code: group.code.clone(),
        severity: group.severity,
        zone: zone.to_owned(),
        mesh: item.find_mesh().to_owned(),
        resource: resource.filter(|_| service.as_deref() != Some(PASSTHROUGH)).cloned(),
        service,
        root_cause: item.calls.as_ref().and_then(|calls| calls.root_cause.clone()),
        count: 1,
        message: shorten(&item.message, MESSAGE_LEN_MAX),
        details: shorten_details(item.details.iter().cloned().chain(proxy)),
        remedy: group.remedy.clone(),
        manual: group.manual.clone(),
        start: item.since.unwrap_or(now).min(now),
        end: None,
    };
    Observation {
        finding,
        baselines: item.calls.as_ref().map(|calls| PortBaselines::new(calls.port.clone(), &calls.baselines)),
        is_brief: item.calls.as_ref().is_some_and(|calls| calls.duration_s < CALLS_DURATION_MIN_S),
    }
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
