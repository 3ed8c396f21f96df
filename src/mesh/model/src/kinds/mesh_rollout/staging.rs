//! The labels with which a mesh, a namespace or a policy asks that all changes are staged.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::{CallPair, RolloutStrategy, WithoutTraffic, explain_unstageable};
use crate::kinds::config::Record;
use crate::kinds::duration::GoDuration;
use crate::labels::{ENABLED, KDS_SYNC, NAMESPACE, ORIGIN, ORIGIN_GLOBAL, field};
use crate::violation::Violations;
use crate::{Key, Labels, Resource, registry};

/// The prefix of the labels that configure automatic rollouts.
pub const STAGING_PREFIX: &str = "rollout.kuma.io/";
/// `enabled` stages every change, and `disabled` none.
pub const STAGES: &str = "rollout.kuma.io/stages";
/// How long each stage is observed.
const PAUSE: &str = "rollout.kuma.io/pause";
/// The other changes of the mesh wait meanwhile.
const PAUSE_MAX: Duration = Duration::from_secs(600);
/// `hold` or `continue`.
const WITHOUT_TRAFFIC: &str = "rollout.kuma.io/without-traffic";
/// On a policy, this prefix and a caller form a label whose value lists services, with `_` between them. The change is
/// meant to break these calls.
const ACCEPT_PREFIX: &str = "accept.rollout.kuma.io/";
const DISABLED: &str = "disabled";

/// The [`NamespaceLabels`] of a Kubernetes cluster.
pub const STAGED_NAMESPACES: Record<NamespaceLabels> = Record::fixed("kuma-staged-namespaces");

/// The labels with [`STAGING_PREFIX`], by namespace.
pub type NamespaceLabels = BTreeMap<String, Labels>;

/// Whether a label configures automatic rollouts.
pub fn is_staging_label(key: &str) -> bool {
    key.starts_with(STAGING_PREFIX) || key.starts_with(ACCEPT_PREFIX)
}

/// Whether this version of a policy reaches all proxies at once, even while a rollout holds the policy back.
pub fn skips_stages(policy: &Resource) -> bool {
    policy.label(STAGES) == Some(DISABLED)
}

/// Refuses unknown labels with [`STAGING_PREFIX`], and invalid values. A typo would otherwise turn the stages off in silence.
pub fn check_staging_labels(labels: &Labels) -> Violations {
    let mut violations = Violations::new();
    for (key, value) in
        labels.iter().filter(|(key, _)| key.starts_with(STAGING_PREFIX) || key.ends_with("kuma.io/stages"))
    {
        let (is_valid, expected) = match key.as_str() {
            STAGES => ([ENABLED, DISABLED].contains(&value.as_str()), "enabled or disabled"),
            PAUSE => (parse_pause(value).is_some(), "a duration from 0s to 10m"),
            WITHOUT_TRAFFIC => (["hold", "continue"].contains(&value.as_str()), "hold or continue"),
            _ => {
                violations.add(field(key), format!("is unknown: use {STAGES}, {PAUSE} or {WITHOUT_TRAFFIC}"));
                continue;
            }
        };
        if !is_valid {
            violations.add(field(key), format!("must be {expected}, got {value:?}"));
        }
    }
    violations
}

/// The labels that accept these calls.
pub fn build_accept_labels<'a>(pairs: impl IntoIterator<Item = &'a CallPair>) -> Labels {
    let mut labels = BTreeMap::<_, String>::new();
    for CallPair { from, to } in pairs {
        let services = labels.entry(format!("{ACCEPT_PREFIX}{from}"));
        services.and_modify(|services| *services += &format!("_{to}")).or_insert_with(|| to.clone());
    }
    labels.into_iter().collect()
}

impl RolloutStrategy {
    /// The labels that ask for this strategy; `None` unless it has the default stages.
    pub fn to_labels(&self) -> Option<Labels> {
        let default = Self::default();
        let pause = (self.pause != default.pause).then(|| (PAUSE, self.pause.to_string()));
        let idle = (self.without_traffic == WithoutTraffic::Continue).then(|| (WITHOUT_TRAFFIC, "continue".to_owned()));
        let labels = [(STAGES, ENABLED.to_owned())].into_iter().chain(pause).chain(idle);
        (self.stages == default.stages).then(|| labels.map(|(key, value)| (key.to_owned(), value)).collect())
    }
}

fn parse_pause(text: &str) -> Option<GoDuration> {
    text.parse().ok().filter(|pause: &GoDuration| !pause.is_negative() && pause.to_std() <= PAUSE_MAX)
}

/// How the change of one policy is to be staged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StagingRequest {
    pub strategy: RolloutStrategy,
    /// The calls that the change is meant to break.
    pub accept: Vec<CallPair>,
    /// The namespace of the policy, or of the route that it was made of.
    pub namespace: Option<String>,
}

impl StagingRequest {
    /// `None` unless the change between these versions is staged. The labels of the policy win over those of its namespace,
    /// and these over those of its mesh. `origin` is that of this control plane, because it stages only its own policies.
    pub fn find<'a>(
        [before, after]: [Option<&Arc<Resource>>; 2],
        origin: &str,
        find_stored: impl Fn(&Key) -> Option<&'a Arc<Resource>>,
    ) -> Option<Self> {
        let policy = after.or(before)?;
        let is_unsent = origin == ORIGIN_GLOBAL && policy.label(KDS_SYNC).is_some_and(|value| value != ENABLED);
        let is_copy = policy.label(ORIGIN).is_some_and(|own| own != origin);
        if is_unsent || is_copy || explain_unstageable(policy.key.kind).is_some() {
            return None;
        }
        let mesh = find_stored(&Key::global(registry::MESH, &policy.key.mesh))?;
        let namespaces = find_stored(&STAGED_NAMESPACES.key());
        let namespaces = namespaces.and_then(|it| STAGED_NAMESPACES.decode(&it.spec)).unwrap_or_default();
        let namespace = find_namespace(policy);
        // A change that removes the label is still staged.
        let previous = before.map(|it| &it.meta.labels).filter(|it| it.get(STAGES).is_some_and(|it| it == ENABLED));
        let of_namespace = namespace.and_then(|name| namespaces.get(name));
        let sources = [Some(&policy.meta.labels), previous, of_namespace, Some(&mesh.meta.labels)];
        let read = |label: &str| sources.iter().flatten().find_map(|labels| labels.get(label));
        read(STAGES).filter(|value| *value == ENABLED)?;
        let mut strategy = RolloutStrategy::default();
        strategy.pause = read(PAUSE).and_then(|text| parse_pause(text)).unwrap_or(strategy.pause);
        if read(WITHOUT_TRAFFIC).is_some_and(|value| value == "continue") {
            strategy.without_traffic = WithoutTraffic::Continue;
        }
        Some(Self { strategy, accept: list_accepted(&policy.meta.labels), namespace: namespace.map(str::to_owned) })
    }
}

fn find_namespace(policy: &Resource) -> Option<&str> {
    let is_system = policy.label(crate::labels::POLICY_ROLE).is_none_or(|role| role == "system");
    let of_route = crate::labels::namespace_of_http_route(&policy.meta.labels).filter(|_| is_system);
    of_route.or(policy.label(NAMESPACE))
}

fn list_accepted(labels: &Labels) -> Vec<CallPair> {
    let callers = labels.iter().filter_map(|(key, services)| Some((key.strip_prefix(ACCEPT_PREFIX)?, services)));
    let pairs = callers.flat_map(|(caller, services)| {
        services.split('_').map(|service| CallPair { from: caller.to_owned(), to: service.to_owned() })
    });
    pairs.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{Kind, Meta, Timestamp};

    fn build(kind: Kind, name: &str, labels: &[(&str, &str)], spec: serde_json::Value) -> Arc<Resource> {
        let labels = labels.iter().filter(|(_, value)| !value.is_empty());
        let labels = labels.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let key = if kind.is_policy { Key::new(kind, "m", name) } else { Key::global(kind, name) };
        let meta = Meta { labels, ..Meta::new(Timestamp::UNIX_EPOCH) };
        Arc::new(Resource { key, meta, spec: (kind.codec.decode)(spec).unwrap(), status: None })
    }

    #[test]
    fn the_most_specific_label_decides() {
        for (mesh, namespace, before, after, is_staged) in [
            ("", "", "", "", false),
            (ENABLED, "", "", "", true),
            (ENABLED, DISABLED, "", "", false),
            (DISABLED, ENABLED, "", "", true),
            ("", "", "", ENABLED, true),
            ("", "", ENABLED, "", true),
            (ENABLED, ENABLED, ENABLED, DISABLED, false),
            (ENABLED, "", DISABLED, "", true),
        ] {
            let namespaces = if namespace.is_empty() { json!({}) } else { json!({"shop": {STAGES: namespace}}) };
            let stored = [
                build(registry::MESH, "m", &[(STAGES, mesh)], json!({})),
                build(registry::CONFIG, "kuma-staged-namespaces", &[], json!({"config": namespaces.to_string()})),
            ];
            let versions = [before, after]
                .map(|value| build(registry::MESH_TIMEOUT, "a", &[(STAGES, value), (NAMESPACE, "shop")], json!({})));
            let find_stored = |key: &Key| stored.iter().find(|it| it.key == *key);
            let request = StagingRequest::find(versions.each_ref().map(Some), "zone", find_stored);
            assert_eq!(request.is_some(), is_staged, "{mesh}, {namespace}, {before}, {after}");
        }
    }

    #[test]
    fn a_typo_in_a_label_is_refused() {
        for (key, value, is_valid) in [
            (STAGES, "enabled", true),
            (STAGES, "true", false),
            ("rollout.kuma.io/stage", "enabled", false),
            ("rollouts.kuma.io/stages", "enabled", false),
            (PAUSE, "30s", true),
            (PAUSE, "30", false),
            (PAUSE, "87600h", false),
            ("accept.rollout.kuma.io/web", "db_mail", true),
        ] {
            let labels = Labels::from([(key.to_owned(), value.to_owned())]);
            assert_eq!(crate::labels::check_known(&labels).is_empty(), is_valid, "{key}: {value}");
        }
    }
}
