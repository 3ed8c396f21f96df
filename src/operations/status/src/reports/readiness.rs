//! The `Ready` condition of policies: what `kumactl wait` says about one write, for all policies with one question.
//!
//! A generation is ready when no error names its policy, and each proxy that it selects has been up to date at least once since
//! the generation was stored. In a busy mesh they never all are at the same moment. Other zones are not asked: only a
//! zone keeps its resources in Kubernetes.

use std::collections::{BTreeMap, BTreeSet};

use api_types::{PropagationTotal, UnappliedList, UnappliedStatus, UnreachablePeer};
use model::kinds::conditions::{Condition, ConditionStatus, READY};
use model::labels::EFFECT;
use model::registry::DATAPLANE;
use model::{FaultReason, Key};
use policy::selection::{Selection, select};
use policy::{Policy, ProxySubject};
use store::State;

use crate::propagation::impact::obstructs;
use crate::propagation::own::PropagationCollector;
use crate::written;

const PENDING: &str = "Pending";
const SHADOW: &str = "Shadow";

/// One generation of a policy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PolicyGeneration {
    /// The policy.
    pub key: Key,
    /// The UID tells the policy from an earlier policy of this name.
    pub uid: String,
    /// The number grows with each change of the spec.
    pub generation: i64,
}

/// Remembers from one evaluation to the next which proxies new generations wait for.
#[derive(Debug, Default)]
pub struct ReadinessTracker {
    /// Counts the evaluations in which all replicas have reported on their proxies.
    round: u64,
    /// The first round of each generation that is not ready yet.
    awaited: BTreeMap<PolicyGeneration, u64>,
    /// By Dataplane.
    lagging: BTreeMap<Key, LaggingProxy>,
}

/// A proxy that runs without the newest configuration.
#[derive(Debug)]
struct LaggingProxy {
    /// The proxy has been behind in each round since this one.
    since: u64,
    subject: ProxySubject,
    why: &'static str,
}

/// The faults of one evaluation.
#[derive(Default)]
struct Faults {
    /// The first error of each resource, or else its first warning.
    by_resource: BTreeMap<Key, UnappliedStatus>,
    /// The errors of proxies that may keep other policies from them.
    obstacles: Vec<(ProxySubject, UnappliedStatus)>,
    /// Why there may be more.
    incomplete: Option<String>,
}

impl ReadinessTracker {
    /// The condition that each policy should have, in the same order. Each comes with the condition that it has for this
    /// generation, and must be in the store before the call. `list` is [`crate::FaultCollector::collect_replica_faults`].
    pub async fn evaluate(
        &mut self,
        collector: &PropagationCollector,
        list: UnappliedList,
        policies: &[(PolicyGeneration, Option<Condition>)],
    ) -> Vec<Condition> {
        let state = collector.store.snapshot();
        let mut faults = Faults::default();
        faults.add_unreachable(&list.unknown);
        faults.add(&state, list.items.into_iter().chain(list.warnings));
        let awaited = policies.iter().filter(|(policy, stored)| {
            !is_confirmed(&state, &policy.key, stored.as_ref()) && faults.error(&policy.key).is_none()
        });
        let awaited: Vec<_> = awaited.map(|(policy, _)| policy).collect();
        if awaited.is_empty() {
            *self = Self::default();
        } else {
            match collector.collect_propagation().await {
                Ok(total) => self.observe(&state, &awaited, total, &mut faults),
                Err(error) => faults.incomplete = Some(error.to_string()),
            }
        }
        let mut conditions = Vec::new();
        for (policy, stored) in policies {
            conditions.push(self.decide(&state, &faults, policy, stored.as_ref()));
            // Thousands of policies may each be compared with thousands of proxies.
            tokio::task::coop::consume_budget().await;
        }
        conditions
    }

    /// Takes the state of the proxies. The faults in `total` were read after it, so they cover what the proxies have answered.
    fn observe(&mut self, state: &State, awaited: &[&PolicyGeneration], total: PropagationTotal, faults: &mut Faults) {
        let PropagationTotal { propagation, impact, unknown, .. } = total;
        faults.add_unreachable(&unknown);
        faults.add(state, impact.unapplied.into_iter().chain(impact.warnings));
        if !propagation.folded {
            faults.incomplete.get_or_insert_with(|| "a replica has not processed all changes yet".to_owned());
        }
        // A policy with an error in between starts over.
        let still_awaited: BTreeSet<_> = awaited.iter().copied().filter(|it| faults.error(&it.key).is_none()).collect();
        self.awaited.retain(|policy, _| still_awaited.contains(policy));
        if faults.incomplete.is_some() {
            return;
        }
        self.round += 1;
        for policy in still_awaited {
            self.awaited.entry(policy.clone()).or_insert(self.round);
        }
        let pending = propagation.pending.iter().map(|it| (&it.mesh, &it.name, "has not acknowledged it yet"));
        let offline =
            impact.disconnected_pods.iter().map(|it| (&it.mesh, &it.name, "is offline, but its Pod is ready"));
        let lagging = pending.chain(offline).filter_map(|(mesh, name, why)| {
            let key = Key::new(DATAPLANE, mesh, name);
            let since = self.lagging.get(&key).map_or(self.round, |proxy| proxy.since);
            let subject = ProxySubject::read(state.get(&key)?).ok()?;
            Some((key, LaggingProxy { since, subject, why }))
        });
        self.lagging = lagging.collect();
    }

    fn decide(
        &self,
        state: &State,
        faults: &Faults,
        policy: &PolicyGeneration,
        stored: Option<&Condition>,
    ) -> Condition {
        let key = &policy.key;
        if let Some(error) = faults.error(key) {
            return Condition::fails(READY, error.reason.name(), error.describe());
        }
        if let Some(hold) = state.describe_hold(key) {
            let is_open = hold.reason == FaultReason::Progressing;
            let build = if is_open { Condition::undecided } else { Condition::fails };
            return build(READY, hold.reason.name(), hold.message);
        }
        if let Some(why) = &faults.incomplete {
            return stored.cloned().unwrap_or_else(|| Condition::undecided(READY, PENDING, why));
        }
        if is_shadow(state, key) {
            return Condition::holds(
                READY,
                SHADOW,
                format!("it is valid, and not applied because of the label {EFFECT}"),
            );
        }
        if !is_confirmed(state, key, stored)
            && let Some(why) = self.outstanding(state, faults, policy)
        {
            return Condition::undecided(READY, PENDING, why);
        }
        match faults.by_resource.get(key) {
            Some(warning) => Condition::holds(READY, warning.reason.name(), warning.describe()),
            None => Condition::holds(READY, "Applied", "it is in effect"),
        }
    }

    /// The reason why a generation without errors still waits.
    fn outstanding(&self, state: &State, faults: &Faults, generation: &PolicyGeneration) -> Option<String> {
        let key = &generation.key;
        let policy =
            state.get(key).filter(|_| !written::awaits_status(state, key)).and_then(|it| Policy::read(it).ok());
        let (Some(policy), Some(first_round)) = (policy, self.awaited.get(generation)) else {
            return Some("the control plane has not evaluated it yet".to_owned());
        };
        let selects = |mesh: &str, subject| *mesh == *key.mesh && select(&policy, subject) != Selection::None;
        let obstacle = faults.obstacles.iter().find(|(subject, error)| {
            (error.origins.is_empty() || obstructs(error, std::slice::from_ref(key))) && selects(&error.mesh, subject)
        });
        obstacle.map(|(_, error)| error.describe()).or_else(|| {
            let mut lagging = self.lagging.iter().filter(|(_, proxy)| proxy.since <= *first_round);
            let (dataplane, proxy) = lagging.find(|(dataplane, proxy)| selects(&dataplane.mesh, &proxy.subject))?;
            Some(format!("proxy {} {}", dataplane.name, proxy.why))
        })
    }
}

impl Faults {
    fn error(&self, key: &Key) -> Option<&UnappliedStatus> {
        self.by_resource.get(key).filter(|item| !item.reason.is_warning())
    }

    fn add(&mut self, state: &State, items: impl Iterator<Item = UnappliedStatus>) {
        for item in items {
            for key in item.origins.iter().filter_map(|origin| origin.key()).filter(|key| key.kind.is_policy) {
                let known = self.by_resource.entry(key).or_insert_with(|| item.clone());
                if known.reason.is_warning() && !item.reason.is_warning() {
                    known.clone_from(&item);
                }
            }
            // The causes of a rejection are unknown at first.
            let is_unexplained = item.reason == FaultReason::RejectedByEnvoy && item.origins.is_empty();
            if (is_unexplained || item.reason.blocks_proxy() || item.reason == FaultReason::InvalidConfiguration)
                && let Some(dataplane) = state.get(&Key::new(DATAPLANE, &item.mesh, &item.dataplane))
                && let Ok(subject) = ProxySubject::read(dataplane)
            {
                self.obstacles.push((subject, item));
            }
        }
    }

    fn add_unreachable(&mut self, unknown: &[UnreachablePeer]) {
        let describe = |peer: &UnreachablePeer| match peer {
            UnreachablePeer::Replica { address, .. } => format!("the replica at {address} does not answer"),
            UnreachablePeer::Zone { zone, .. } => format!("zone {zone} does not answer"),
        };
        self.incomplete = self.incomplete.take().or_else(|| unknown.first().map(describe));
    }
}

fn is_shadow(state: &State, key: &Key) -> bool {
    state.get(key).is_some_and(|policy| policy.label(EFFECT) == Some("shadow"))
}

/// Whether the proxies have acknowledged this generation before. A shadow policy takes effect without a new generation.
fn is_confirmed(state: &State, key: &Key, stored: Option<&Condition>) -> bool {
    stored.is_some_and(|it| it.status == ConditionStatus::True && (it.reason == SHADOW) == is_shadow(state, key))
}

#[cfg(test)]
mod tests {
    use api_types::{PendingProxyStatus, ProxyName};
    use model::registry::MESH_TIMEOUT;
    use model::{Fault, Labels, Timestamp};
    use serde_json::json;
    use store::Txn;

    use super::*;

    /// A policy that selects the proxies `a` and `b`, but not `other`.
    fn mesh() -> (State, PolicyGeneration) {
        let key = Key::new(MESH_TIMEOUT, "m", "slow");
        let spec = json!({"targetRef": {"kind": "Dataplane", "labels": {"app": "web"}}});
        let mut txn = Txn::new().put(key.clone(), Labels::new(), MESH_TIMEOUT.codec.admit(spec).unwrap());
        for (name, app) in [("a", "web"), ("b", "web"), ("other", "db")] {
            let spec = DATAPLANE.codec.admit(json!({"networking": {"address": "10.0.0.1"}})).unwrap();
            txn = txn.put(Key::new(DATAPLANE, "m", name), [("app".to_owned(), app.to_owned())].into(), spec);
        }
        let mut state = State::new();
        state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap();
        (state, PolicyGeneration { key, uid: String::new(), generation: 1 })
    }

    /// A report from words: a proxy that is pending, or one of the cases below.
    fn report(words: &str, policy: &Key) -> PropagationTotal {
        let mut total = PropagationTotal::empty(1, 1);
        let zone = String::new;
        let mesh = || "m".to_owned();
        let fault = |reason| UnappliedStatus { dataplane: "a".into(), ..(&Fault::new(policy, reason, "")).into() };
        let rejected = || fault(FaultReason::RejectedByEnvoy);
        let unreachable =
            || UnreachablePeer::Replica { zone: zone(), id: 2, address: String::new(), why: String::new() };
        for word in words.split_whitespace() {
            let impact = &mut total.impact;
            match word {
                "unfolded" => total.propagation.folded = false,
                "unreachable" => total.unknown.push(unreachable()),
                "offline" => {
                    _ = impact.disconnected_pods.insert(ProxyName { zone: zone(), mesh: mesh(), name: "a".into() })
                }
                "rejected" => _ = impact.unapplied.insert(rejected()),
                "unexplained" => _ = impact.unapplied.insert(UnappliedStatus { origins: Vec::new(), ..rejected() }),
                "unmatched" => _ = impact.warnings.insert(fault(FaultReason::NoMatch)),
                name => {
                    total.propagation.pending.push(PendingProxyStatus {
                        zone: zone(),
                        mesh: mesh(),
                        name: name.into(),
                        for_ms: 0,
                    });
                }
            }
        }
        total
    }

    #[test]
    fn a_generation_is_ready_only_after_its_proxies_have_accepted_it() {
        let (state, policy) = mesh();
        for (rounds, expected) in [
            ("", "True Applied"),
            ("other", "True Applied"),
            ("unmatched", "True NoMatch"),
            ("a; a b; b", "Unknown Pending; Unknown Pending; True Applied"),
            ("unfolded; unreachable; b;", "Unknown Pending; Unknown Pending; Unknown Pending; True Applied"),
            ("a; offline; unexplained", "Unknown Pending; Unknown Pending; Unknown Pending"),
            ("rejected; unreachable; offline", "False RejectedByEnvoy; False RejectedByEnvoy; Unknown Pending"),
            ("; a unreachable; offline; rejected", "True Applied; True Applied; True Applied; False RejectedByEnvoy"),
        ] {
            let mut tracker = ReadinessTracker::default();
            let mut stored = None;
            let mut seen = Vec::new();
            for words in rounds.split(';') {
                let mut faults = Faults::default();
                let is_awaited = !is_confirmed(&state, &policy.key, stored.as_ref());
                let awaited = Vec::from_iter(is_awaited.then_some(&policy));
                tracker.observe(&state, &awaited, report(words, &policy.key), &mut faults);
                let ready = tracker.decide(&state, &faults, &policy, stored.as_ref());
                seen.push(format!("{} {}", ready.status, ready.reason));
                stored = Some(ready);
            }
            assert_eq!(seen.join("; "), expected, "{rounds}");
        }
    }
}
