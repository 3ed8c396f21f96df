//! The lists of faults and of proxies that one replica reports. Every proxy can reject every resource, so long lists are shortened.

use std::collections::BTreeSet;

use actors::ConnectedProxy;

use super::{FaultOrigin, PendingProxyStatus, PropagationStatus, ProxyFault, RejectingProxyStatus};

/// The proxies with faults share so many bytes equally. The first fault of each is always shown.
const FAULTS_BYTES: usize = 4 << 20;
/// What a fault or an origin needs beside its texts, as parsed JSON.
const OBJECT_BYTES: usize = 512;
/// The most causes that are shown for one rejection.
const ORIGINS_MAX: usize = 32;

/// A propagation shows so many rejections of so many proxies. Of further proxies it shows the start of the first one.
const DETAILED_REJECTIONS: usize = 8;
const DETAILED_PROXIES: usize = 32;

pub(super) fn faults(proxies: &[ConnectedProxy]) -> Vec<ProxyFault> {
    let count = |proxy: &ConnectedProxy| proxy.faults.len() + proxy.rejections.len();
    let share = FAULTS_BYTES / proxies.iter().filter(|proxy| count(proxy) > 0).count().max(1);
    proxies.iter().flat_map(|proxy| shortened(faults_of(proxy), count(proxy), share)).collect()
}

fn faults_of(proxy: &ConnectedProxy) -> impl Iterator<Item = ProxyFault> {
    let fault = |origins, envoy_resource, message: &str| ProxyFault {
        zone: String::new(),
        mesh: proxy.id.mesh.to_string(),
        dataplane: proxy.id.name.to_string(),
        origins,
        envoy_resource,
        message: message.to_owned(),
    };
    let not_applied =
        proxy.faults.iter().map(move |found| fault(vec![FaultOrigin::from(&found.key)], None, &found.message));
    let refused = proxy.rejections.iter().map(move |refused| {
        let origins = refused.causes.iter().take(ORIGINS_MAX).map(FaultOrigin::from).collect();
        let message = format!("{}{}", refused.rejection.message, and_more_causes(refused.causes.len()));
        fault(origins, Some(refused.rejection.name.to_string()), &message)
    });
    // Rejections come first, because one can keep a permission from taking effect.
    refused.chain(not_applied)
}

/// The first of `count` faults, until they have `bytes_max`. The last one says how many more there are.
fn shortened(faults: impl Iterator<Item = ProxyFault>, count: usize, bytes_max: usize) -> Vec<ProxyFault> {
    let (mut shown, mut bytes) = (Vec::new(), 0);
    for mut fault in faults {
        bytes += fault.message.len() + OBJECT_BYTES * (1 + fault.origins.len());
        if bytes >= bytes_max {
            fault.message += &and_more(count - shown.len() - 1);
            shown.push(fault);
            break;
        }
        shown.push(fault);
    }
    shown
}

fn and_more(count: usize) -> String {
    if count == 0 { String::new() } else { format!(" (and {count} more of this proxy)") }
}

fn and_more_causes(all: usize) -> String {
    if all > ORIGINS_MAX { format!(" (and {} more causes)", all - ORIGINS_MAX) } else { String::new() }
}

impl From<actors::Propagation> for PropagationStatus {
    fn from(seen: actors::Propagation) -> Self {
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
            let said = shown().map(|refused| format!("{}: {}", refused.rejection.name, refused.rejection.message));
            let said = said.collect::<Vec<_>>().join("; ");
            let said = if is_detailed { said } else { limits::short_reason(&said) };
            let causes: BTreeSet<_> = shown().flat_map(|refused| refused.causes.iter()).collect();
            RejectingProxyStatus {
                zone: String::new(),
                origins: causes.into_iter().take(origins_max).map(FaultOrigin::from).collect(),
                mesh: proxy.mesh.to_string(),
                name: proxy.name.to_string(),
                message: said + &and_more(proxy.rejections.len().saturating_sub(rejections_max)),
            }
        });
        Self {
            folded: seen.folded,
            concerned: seen.concerned,
            acknowledged: seen.acked,
            pending: pending.collect(),
            rejected: rejected.collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_proxy_with_many_faults_gets_its_share_of_the_list() {
        let fault = json!({"mesh": "default", "dataplane": "web", "origins": [], "message": "no"});
        let fault: ProxyFault = serde_json::from_value(fault).unwrap();
        for (count, bytes_max, expected) in [
            (0, 0, &[][..]),
            (1, 0, &["no"]),
            (3, 10_000, &["no", "no", "no"]),
            (9000, 0, &["no (and 8999 more of this proxy)"]),
            (9000, 1000, &["no", "no (and 8998 more of this proxy)"]),
        ] {
            let shown = shortened(std::iter::repeat_n(fault.clone(), count), count, bytes_max);
            assert_eq!(shown.iter().map(|fault| &fault.message).collect::<Vec<_>>(), expected);
        }
    }
}
