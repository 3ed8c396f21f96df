//! The lists of unapplied resources and of proxies that one replica reports. Every proxy can reject every resource, so long
//! lists are shortened.

use std::collections::BTreeSet;

use actors::ConnectedProxy;
use api_types::{
    AcknowledgedNames, NamedResource, PendingProxyStatus, PropagationStatus, RejectingProxyStatus, UnappliedStatus,
};
use model::FaultReason;

/// The size of the list, shared equally by its proxies. The first item of each is always shown.
const LIST_BYTES: usize = 4 << 20;
/// The memory of an item or origin without its texts, as parsed JSON.
const OBJECT_BYTES: usize = 512;
/// The most causes that are shown for one rejection.
const ORIGINS_MAX: usize = 32;

/// A propagation shows so many rejections of so many proxies. Of further proxies it shows the start of the first one.
const DETAILED_REJECTIONS: usize = 8;
const DETAILED_PROXIES: usize = 32;

/// What is not in effect on these proxies. Each resource is listed with each of its reasons at least once.
pub(crate) fn list_unapplied(proxies: &[ConnectedProxy]) -> Vec<UnappliedStatus> {
    let has_any = |proxy: &&ConnectedProxy| !proxy.unapplied.is_empty() || !proxy.rejections.is_empty();
    let share = LIST_BYTES / proxies.iter().filter(has_any).count().max(1);
    let mut listed = BTreeSet::new();
    proxies.iter().flat_map(|proxy| shortened(unapplied_on(proxy), share, &mut listed)).collect()
}

fn unapplied_on(proxy: &ConnectedProxy) -> impl Iterator<Item = UnappliedStatus> {
    let rejected = proxy.rejections.iter().map(|rejected| UnappliedStatus {
        reason: FaultReason::RejectedByEnvoy,
        origins: rejected.causes.iter().take(ORIGINS_MAX).map(NamedResource::from).collect(),
        since: proxy.rejected_at.get(&rejected.rejection.name).copied(),
        envoy_resource: Some(rejected.rejection.display_name().to_owned()),
        message: format!("{}{}", rejected.rejection.message, and_more_causes(rejected.causes.len())),
        ..UnappliedStatus::default()
    });
    // Rejections come first, because one can keep a permission from taking effect.
    let all = rejected.chain(proxy.unapplied.iter().map(UnappliedStatus::from));
    all.map(|item| UnappliedStatus { mesh: proxy.id.mesh.to_string(), dataplane: proxy.id.name.to_string(), ..item })
}

/// The items of a proxy up to `bytes_max`, and beyond that those whose cause is not `listed` yet. The last one says how many
/// were omitted.
fn shortened(
    items: impl Iterator<Item = UnappliedStatus>,
    bytes_max: usize,
    listed: &mut BTreeSet<(FaultReason, Vec<NamedResource>)>,
) -> Vec<UnappliedStatus> {
    let mut shown = Vec::new();
    let mut bytes = 0;
    let mut omitted = 0;
    for item in items {
        if listed.insert((item.reason, item.origins.clone())) || bytes <= bytes_max {
            bytes += item.message.len() + OBJECT_BYTES * (1 + item.origins.len());
            shown.push(item);
        } else {
            omitted += 1;
        }
    }
    if let Some(last) = shown.last_mut() {
        last.message += &and_more(omitted);
    }
    shown
}

fn and_more(count: usize) -> String {
    if count == 0 { String::new() } else { format!(" (and {count} more of this proxy)") }
}

fn and_more_causes(all: usize) -> String {
    if all > ORIGINS_MAX { format!(" (and {} more causes)", all - ORIGINS_MAX) } else { String::new() }
}

pub(super) fn describe_propagation(seen: actors::Propagation) -> PropagationStatus {
    let pending = seen.pending.into_iter().map(|proxy| PendingProxyStatus {
        zone: String::new(),
        mesh: proxy.mesh.to_string(),
        name: proxy.name.to_string(),
        for_ms: u64::try_from(proxy.age.as_millis()).unwrap_or(u64::MAX),
    });
    let rejected = seen.rejected.into_iter().enumerate().map(|(index, proxy)| {
        let is_detailed = index < DETAILED_PROXIES;
        let (rejections_max, origins_max) = if is_detailed { (DETAILED_REJECTIONS, ORIGINS_MAX) } else { (1, 1) };
        let shown = || proxy.rejections.iter().take(rejections_max);
        let said =
            shown().map(|refused| format!("{}: {}", refused.rejection.display_name(), refused.rejection.message));
        let said = said.collect::<Vec<_>>().join("; ");
        let said = if is_detailed { said } else { server::limits::short_reason(&said) };
        let causes: BTreeSet<_> = shown().flat_map(|refused| refused.causes.iter()).collect();
        RejectingProxyStatus {
            zone: String::new(),
            origins: causes.into_iter().take(origins_max).map(NamedResource::from).collect(),
            mesh: proxy.mesh.to_string(),
            name: proxy.name.to_string(),
            other_cause: false,
            message: said + &and_more(proxy.rejections.len().saturating_sub(rejections_max)),
        }
    });
    let acknowledged_by = seen.acked_by.iter().map(|proxies| AcknowledgedNames {
        zone: String::new(),
        mesh: proxies.mesh.to_string(),
        altered: proxies.altered.iter().map(ToString::to_string).collect(),
        undetermined: proxies.undetermined.iter().map(ToString::to_string).collect(),
    });
    PropagationStatus {
        acknowledged_by: acknowledged_by.collect(),
        folded: seen.folded,
        concerned: seen.concerned,
        acknowledged: seen.acked,
        pending: pending.collect(),
        rejected: rejected.collect(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_proxy_with_many_faults_gets_its_share_of_the_list() {
        let fault = json!({"mesh": "default", "dataplane": "web", "reason": "NoMatch", "origins": [], "message": "no"});
        let fault: UnappliedStatus = serde_json::from_value(fault).unwrap();
        for (count, bytes_max, expected) in [
            (0, 0, &[][..]),
            (1, 0, &["no"]),
            (3, 10_000, &["no", "no", "no"]),
            (9000, 0, &["no (and 8999 more of this proxy)"]),
            (9000, 1000, &["no", "no (and 8998 more of this proxy)"]),
        ] {
            let shown = shortened(std::iter::repeat_n(fault.clone(), count), bytes_max, &mut BTreeSet::new());
            assert_eq!(shown.iter().map(|fault| &fault.message).collect::<Vec<_>>(), expected);
        }
        let other = UnappliedStatus { reason: FaultReason::MissingSecret, ..fault.clone() };
        let shown = shortened(std::iter::repeat_n(fault, 9).chain([other]), 0, &mut BTreeSet::new());
        assert_eq!(shown[1].reason, FaultReason::MissingSecret, "no cause is omitted");
    }
}
