//! Evaluates MeshTrafficPermissions for a caller. The result may include callers that the server denies, but never
//! excludes one that it allows.

use std::sync::Arc;

use model::Labels;
use model::kinds::matches::{Match, SpiffeMatchType};
use model::kinds::mesh_tls::{TlsConf, TlsMode};
use model::kinds::mesh_traffic_permission::{PermissionEntry, TrafficPermissionConf};
use model::registry::{MESH_TLS, MESH_TRAFFIC_PERMISSION};
use model::sni::is_external;
use policy::selection::required_labels;
use policy::{ByInbound, InboundKey, Policy, Shadow};

use crate::view::{DataplaneEntry, MeshView};

/// The permission rules of one listener.
pub(super) type ListenerRules = Arc<[Arc<TrafficPermissionConf>]>;

/// A SPIFFE ID with a terminator, so that indexes can treat an exact match as a prefix.
pub(super) fn terminated(id: &str) -> String {
    format!("{id}\0")
}

/// Whether a policy can select a dataplane that has these labels and any others.
pub(super) fn may_select(policy: &Policy, labels: &Labels) -> bool {
    !policy.shadow && required_labels(policy).all(|(key, value)| labels.get(key).is_none_or(|own| own == value))
}

/// Who may call a port of a destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Callers {
    /// Permissions are unknown, or not enforced.
    Anyone,
    /// Those that at least one of the listeners allows.
    Allowed {
        listeners: Vec<ListenerRules>,
        /// The SNI that callers send, for an external service.
        server_name: Option<String>,
    },
}

impl Callers {
    /// The callers of a port with these listeners. `None` is a listener that does not enforce permissions.
    pub(super) fn from_listeners<'a>(
        all: impl Iterator<Item = Option<&'a ListenerRules>>,
        server_name: Option<String>,
    ) -> Self {
        let mut listeners = Vec::new();
        for rules in all {
            let Some(rules) = rules else { return Self::Anyone };
            if !listeners.contains(rules) {
                listeners.push(Arc::clone(rules));
            }
        }
        if listeners.is_empty() { Self::Anyone } else { Self::Allowed { listeners, server_name } }
    }

    /// The [`terminated`] SPIFFE ID of every caller starts with one of these.
    pub(super) fn prefixes(&self) -> Vec<String> {
        let Self::Allowed { listeners, .. } = self else { return vec![String::new()] };
        let prefix = |rule: &Match| match rule.spiffe_id.as_ref().map(|id| (&id.kind, &id.value)) {
            Some((SpiffeMatchType::Exact, id)) => terminated(id),
            Some((SpiffeMatchType::Prefix, prefix)) => prefix.clone(),
            Some((SpiffeMatchType::Unknown(_), _)) | None => String::new(),
        };
        listeners.iter().flat_map(allowed).map(prefix).collect()
    }

    /// Whether one of these SPIFFE IDs may call.
    pub(super) fn includes(&self, ids: &[String]) -> bool {
        let Self::Allowed { listeners, server_name } = self else { return true };
        listeners.iter().any(|rules| ids.iter().any(|id| allows(rules, id, server_name.as_deref())))
    }
}

fn allowed(rules: &ListenerRules) -> impl Iterator<Item = &Match> {
    rules
        .iter()
        .flat_map(|conf| conf.allow.iter().chain(&conf.allow_with_shadow_deny))
        .flatten()
        .map(PermissionEntry::callers)
}

fn allows(rules: &ListenerRules, id: &str, server_name: Option<&str>) -> bool {
    let mut denied = rules.iter().flat_map(|conf| &conf.deny).flatten().filter(|entry| !entry.is_conditional());
    allowed(rules).any(|rule| matches_caller(rule, id, server_name) != Some(false))
        && !denied.any(|entry| matches_caller(entry.callers(), id, server_name) == Some(true))
}

/// Whether a rule is for the caller with this SPIFFE ID; `None` if that is unknown. An inbound is called under the server names
/// of several services.
pub fn matches_caller(rule: &Match, id: &str, server_name: Option<&str>) -> Option<bool> {
    if rule.sni.as_ref().is_some_and(|sni| !sni.kind.is_known()) {
        return None;
    }
    if let Some(wanted) = &rule.spiffe_id {
        let is_caller = match wanted.kind {
            SpiffeMatchType::Exact => id == wanted.value,
            SpiffeMatchType::Prefix => id.starts_with(&wanted.value),
            SpiffeMatchType::Unknown(_) => return None,
        };
        if !is_caller || rule.sni.is_none() {
            return Some(is_caller);
        }
    }
    let wanted = &rule.sni.as_ref()?.value;
    server_name.map(|name| name == wanted).or_else(|| is_external(wanted).then_some(false))
}

impl MeshView {
    /// Who may call a future dataplane with these labels: all that one of the permissions allows which can select it.
    pub(super) fn possible_callers(&self, labels: &Labels) -> Callers {
        /// With more, the permissions select by other labels, and together allow nearly all.
        const PERMISSIONS_MAX: usize = 32;
        let [tls, permissions] = [MESH_TLS, MESH_TRAFFIC_PERMISSION].map(|kind| {
            let all = self.policies.for_kind(kind).into_iter().flat_map(|set| set.policies());
            all.filter(|policy| may_select(policy, labels)).map(|policy| &policy.spec.rules)
        });
        let mut modes = tls.flatten().filter_map(|rule| rule.conf.typed::<TlsConf>().ok());
        let listeners = permissions.map(|rules| rules.iter().filter_map(|rule| rule.conf.typed().ok()).collect());
        let listeners: Vec<ListenerRules> = listeners.take(PERMISSIONS_MAX + 1).collect();
        if listeners.len() > PERMISSIONS_MAX || modes.any(|conf| conf.mode == Some(TlsMode::Permissive)) {
            return Callers::Anyone;
        }
        Callers::Allowed { listeners, server_name: None }
    }

    /// The rules of each listener of a dataplane that enforces permissions for all its clients.
    pub(super) fn enforced_rules(&self, entry: &DataplaneEntry) -> ByInbound<ListenerRules> {
        if !self.gets_certificate(entry) {
            return ByInbound::default();
        }
        let [tls, permissions] = [MESH_TLS, MESH_TRAFFIC_PERMISSION].map(|kind| {
            self.policies
                .rules_for(kind)
                .map(|kind_rules| kind_rules.rules(&entry.subject, Shadow::Excluded).inbound)
                .unwrap_or_default()
        });
        let is_strict = |key: &&InboundKey| !tls.get(key).is_some_and(|rules| rules.is_permissive());
        let with_rules = |key: &InboundKey| {
            let rules = permissions.get(key).into_iter().flat_map(|inbound| &inbound.rules);
            (key.clone(), rules.filter_map(|rule| rule.conf.typed().ok()).collect())
        };
        entry.subject.inbounds().map(|(key, _)| key).filter(is_strict).map(with_rules).collect()
    }
}
