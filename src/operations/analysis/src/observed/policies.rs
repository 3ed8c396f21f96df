//! Turns the callers of all zones into one permission for each port.

use std::collections::{BTreeMap, BTreeSet};

use api_types::{GeneratedPermission, ObservedPeriod, ObservedPermissions, SeenCall};
use call_stats::{PortSection, UnixSeconds, WorkloadPort, has_identity};
use model::labels::{ORIGIN, ORIGIN_ZONE, Site, ZONE};
use model::{Kri, sni};
use serde_json::json;

use super::ports::{describe_call, name_port, to_timestamp};
use super::zone::{ReviewedPort, ZoneCallers};

/// Leaves room for the prefix and the hash in the 63 characters of a label.
const NAME_LEN_MAX: usize = 48;

/// The permissions to apply at the control plane `site`, from the reviews by zone.
///
/// A permission selects one zone. If the same port is behind a multizone service in several zones, each of them gets the callers
/// of all that it allows today, which would otherwise be denied after a failover.
pub fn generate_permissions(site: &Site, zones: &BTreeMap<String, ZoneCallers>) -> ObservedPermissions {
    let qualify = |zone| site.zone().is_none().then_some(zone);
    let mut shared = BTreeMap::<_, Vec<_>>::new();
    for (zone, review) in zones {
        for reviewed in review.ports.iter().filter(|it| it.is_multizone) {
            shared.entry(&reviewed.port).or_default().push((qualify(zone.as_str()), &reviewed.callers));
        }
    }
    let mut report = ObservedPermissions::default();
    for (name, review) in zones {
        let zone = qualify(name.as_str());
        report
            .gaps
            .extend(review.gaps.iter().map(|gap| zone.map_or(gap.clone(), |zone| format!("Zone {zone}: {gap}"))));
        report.periods.push(ObservedPeriod { zone: name.clone(), since: review.since.map(to_timestamp) });
        for ReviewedPort { port, is_multizone, callers, restricted, accepted } in &review.ports {
            let describe = |(zone, callers): (Option<&str>, &BTreeMap<String, UnixSeconds>)| {
                Vec::from_iter(callers.iter().map(|(caller, time)| describe_call(port, zone, caller, *time)))
            };
            let sources = shared.get(port).filter(|_| *is_multizone).cloned().unwrap_or(vec![(zone, callers)]);
            let mut calls: Vec<_> = sources.into_iter().flat_map(describe).collect();
            report.idle_ports.extend((calls.is_empty() && restricted.is_empty()).then(|| name_port(port, zone)));
            calls.retain(|call| has_identity(&call.caller) && !restricted.contains_key(&call.caller));
            let refused =
                calls.extract_if(.., |it| !callers.contains_key(&it.caller) && !accepted.contains(&it.caller));
            let server = |call: &SeenCall| format!("{} (which fails over to zone {name})", call.server);
            report.restricted.extend(refused.map(|call| SeenCall { server: server(&call), ..call }));
            report
                .without_identity
                .extend(describe((zone, callers)).into_iter().filter(|it| !has_identity(&it.caller)));
            report.restricted.extend(describe((zone, restricted)));
            if !calls.is_empty() {
                match build_policy(site, port.clone(), zone, calls) {
                    Some(policy) => report.policies.push(policy),
                    None => report.gaps.push(format!("No permission can select {}.", name_port(port, zone))),
                }
            }
        }
    }
    let unused: BTreeSet<_> = zones.values().flat_map(|zone| &zone.unused).collect();
    report.unused =
        unused.into_iter().filter(|it| zones.values().all(|zone| !zone.used.contains(it))).cloned().collect();
    report.idle_ports.sort();
    report.idle_ports.dedup();
    report
}

/// `None` for an external service without a valid SNI.
fn build_policy(
    site: &Site,
    mut port: WorkloadPort,
    zone: Option<&str>,
    calls: Vec<SeenCall>,
) -> Option<GeneratedPermission> {
    port.labels.extend(zone.map(|zone| (ZONE.to_owned(), zone.to_owned())));
    let mut target = json!({"kind": "Dataplane", "labels": port.labels});
    let ids: BTreeSet<_> = calls.iter().map(|call| &call.caller).collect();
    let mut allow = Vec::from_iter(ids.into_iter().map(|id| json!({"spiffeID": {"type": "Exact", "value": id}})));
    match &port.section {
        PortSection::Inbound(section) => target["sectionName"] = json!(section),
        PortSection::OtherPorts => {}
        PortSection::External(id) => {
            let name = sni::server_name(&Kri::parse(id)?).ok()?;
            allow.iter_mut().for_each(|item| item["sni"] = json!({"type": "Exact", "value": name}));
        }
    }
    let words = name_port(&port, zone).to_lowercase().replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
    Some(GeneratedPermission {
        name: format!("allow-{:.NAME_LEN_MAX$}-{:08x}", words.trim_end_matches('-'), port.fingerprint() as u32),
        labels: site.is_federated_zone().then(|| (ORIGIN.to_owned(), ORIGIN_ZONE.to_owned())).into_iter().collect(),
        spec: json!({"targetRef": target, "rules": [{"default": {"allow": allow}}]}),
        calls,
    })
}
