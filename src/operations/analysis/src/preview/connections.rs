//! The open connections that changes close.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use api_types::{ClosedConnections, Excerpt};
use model::Kri;
use xds::split::{Closure, ClosureCause, find_closures};
use xds::{ListenerForm, ProxyConfig, ProxyInputs};

use super::wording;

/// The most items for one cause. The last one has all remaining proxies.
const GROUPS_MAX: usize = 10;

/// Each proxy comes with the configurations that it is sent before and after the changes.
pub(super) fn list_closed(proxies: &[(&ProxyInputs, [&ProxyConfig; 2])]) -> Vec<ClosedConnections> {
    let mut by_cause = BTreeMap::<_, BTreeMap<_, BTreeSet<_>>>::new();
    for ((inputs, _), closures) in proxies.iter().zip(find_closures(proxies.iter().map(|(_, configs)| *configs))) {
        let mut own = BTreeMap::<_, BTreeSet<_>>::new();
        for closure in closures {
            own.entry(describe(closure.cause, inputs.form)).or_default().insert(closure);
        }
        for (message, closures) in own {
            by_cause.entry(message).or_default().entry(closures).or_default().insert(&*inputs.dataplane);
        }
    }
    let mut closed = Vec::new();
    for (message, groups) in by_cause {
        let mut groups = Vec::from_iter(groups);
        groups.sort_by_key(|(_, names)| Reverse(names.len()));
        for (closures, names) in groups.split_off(GROUPS_MAX.min(groups.len())) {
            groups[GROUPS_MAX - 1].0.extend(closures);
            groups[GROUPS_MAX - 1].1.extend(names);
        }
        closed.extend(groups.into_iter().map(|(closures, names)| ClosedConnections {
            subjects: Excerpt::new(closures.iter().map(subject).collect::<BTreeSet<_>>()),
            proxies: Excerpt::new(names.into_iter().map(str::to_owned)),
            message: message.concat(),
        }));
    }
    closed
}

fn subject(Closure { listener, chain, .. }: &Closure) -> String {
    let destination = Kri::parse(chain).map(|kri| wording::service(&kri));
    let destination = destination.or_else(|| Some(chain.strip_prefix("meshpassthrough_")?.replace('_', " ")));
    wording::subject(listener) + &destination.map(|name| format!(" ({name})")).unwrap_or_default()
}

/// Which connections and when, and then why.
fn describe(cause: ClosureCause, form: ListenerForm) -> [&'static str; 2] {
    const DRAINED: &str = "all TCP connections and streams, after the drain time (30s by default), because ";
    match cause {
        ClosureCause::Revoked => ["only those of callers that lose their permission", ""],
        ClosureCause::Narrowed => [
            "at once those of callers that lose their permission, and TCP connections and streams that are older than the permission \
             that still allows them",
            "; to avoid that, let these callers reconnect before this change, while they already have the permission that stays",
        ],
        ClosureCause::PartialDenial => [
            DRAINED,
            "Envoy cannot apply a deny within a wider allow to single connections; until then a denied caller keeps them too",
        ],
        ClosureCause::Removed => [DRAINED, "the proxy no longer has this port or destination"],
        ClosureCause::Protocol => [DRAINED, "the protocol changes"],
        ClosureCause::Tls | ClosureCause::Listener if form == ListenerForm::Whole => [
            DRAINED,
            "the listener changes; these proxies keep connections through most changes once they are restarted with a current Envoy",
        ],
        ClosureCause::Tls => [DRAINED, "the TLS mode, TLS settings or the MeshIdentity change"],
        ClosureCause::Listener => [DRAINED, "Envoy cannot change this setting in a running listener"],
    }
}
