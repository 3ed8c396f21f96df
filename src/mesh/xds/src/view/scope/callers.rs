//! Evaluates MeshTrafficPermissions for a caller. The result may include callers that the server denies, but never
//! excludes one that it allows.
//!
//! Scopes therefore treat each port as HTTP, which allows at least as much as TCP. They also ignore invalid rules, so that callers
//! keep their configuration while a policy is being repaired.

use model::Labels;
use model::kinds::matches::SpiffeMatchType;
use model::kinds::mesh_tls::{TlsConf, TlsMode};
use model::registry::{MESH_TLS, MESH_TRAFFIC_PERMISSION};
use policy::permissions::{MeshCaller, PermissionGrant, PortPermissions};
use policy::selection::required_labels;
use policy::{ByInbound, InboundKey, Policy, Shadow};

use crate::view::{DataplaneEntry, MeshView, Policies};

/// A SPIFFE ID with a terminator, so that indexes can treat an exact match as a prefix.
pub(super) fn terminated(id: &str) -> String {
    format!("{id}\0")
}

/// Whether a policy can select a dataplane that has these labels and any others.
pub(super) fn may_select(policy: &Policy, labels: &Labels) -> bool {
    !policy.shadow
        && !policy.list_excluded().is_some_and(|excluded| excluded.contains(labels))
        && required_labels(policy).all(|(key, value)| labels.get(key).is_none_or(|own| own == value))
}

/// Who may call a port of a destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Callers {
    /// Permissions are unknown, or not enforced.
    Anyone,
    /// The callers that at least one of the listeners allows.
    Allowed {
        listeners: Vec<PortPermissions>,
        /// The SNI that callers send, for an external service.
        server_name: Option<String>,
    },
}

impl Callers {
    /// The callers of a port with these listeners. `None` is a listener that does not enforce permissions.
    pub(super) fn from_listeners<'a>(
        all: impl Iterator<Item = Option<&'a PortPermissions>>,
        server_name: Option<String>,
    ) -> Self {
        let mut listeners = Vec::new();
        for rules in all {
            let Some(rules) = rules else { return Self::Anyone };
            if !listeners.contains(rules) {
                listeners.push(rules.clone());
            }
        }
        if listeners.is_empty() { Self::Anyone } else { Self::Allowed { listeners, server_name } }
    }

    /// Who may call a future dataplane with these labels: all that one of the permissions allows which can select it.
    pub(super) fn for_future_dataplane(policies: &Policies, labels: &Labels) -> Self {
        /// With more, the permissions select by other labels, and together allow nearly all.
        const PERMISSIONS_MAX: usize = 32;
        let [tls, permissions] = [MESH_TLS, MESH_TRAFFIC_PERMISSION].map(|kind| {
            let all = policies.for_kind(kind).into_iter().flat_map(|set| set.policies());
            all.filter(|policy| may_select(policy, labels))
        });
        let mut modes = tls.flat_map(|policy| &policy.spec.rules).filter_map(|rule| rule.conf.typed::<TlsConf>().ok());
        let listeners = permissions.map(|policy| PortPermissions::from_policy(policy).without_invalid_rules());
        let listeners: Vec<PortPermissions> = listeners.take(PERMISSIONS_MAX + 1).collect();
        if listeners.len() > PERMISSIONS_MAX || modes.any(|conf| conf.mode == Some(TlsMode::Permissive)) {
            return Self::Anyone;
        }
        Self::Allowed { listeners, server_name: None }
    }

    /// The [`terminated`] SPIFFE ID of every caller starts with one of these.
    pub(super) fn prefixes(&self) -> Vec<String> {
        let Self::Allowed { listeners, .. } = self else { return vec![String::new()] };
        let prefix = |grant: PermissionGrant<'_>| match &grant.callers.spiffe_id {
            Some(id) if id.kind == SpiffeMatchType::Exact => terminated(&id.value),
            Some(id) => id.value.clone(),
            None => String::new(),
        };
        listeners.iter().flat_map(PortPermissions::list_grants).map(prefix).collect()
    }

    /// Whether one of these SPIFFE IDs may call.
    pub(super) fn includes(&self, ids: &[String]) -> bool {
        let Self::Allowed { listeners, server_name } = self else { return true };
        let mut callers = ids.iter().map(|id| MeshCaller { spiffe_id: id, server_name: server_name.as_deref() });
        callers.any(|caller| listeners.iter().any(|permissions| permissions.decide(caller, None).may_allow()))
    }
}

/// The rules of each listener of a dataplane that enforces permissions for all its clients.
pub(super) fn list_enforced_rules(view: &MeshView, entry: &DataplaneEntry) -> ByInbound<PortPermissions> {
    if !view.gets_certificate(entry) {
        return ByInbound::default();
    }
    let [tls, permissions] = [MESH_TLS, MESH_TRAFFIC_PERMISSION].map(|kind| {
        view.policies
            .rules_for(kind)
            .map(|kind_rules| kind_rules.rules(&entry.subject, Shadow::Excluded).inbound)
            .unwrap_or_default()
    });
    let is_strict = |key: &&InboundKey| !tls.get(key).is_some_and(|rules| rules.is_permissive());
    let with_rules = |key: &InboundKey| {
        let rules = permissions.get(key).into_iter().flat_map(|inbound| &inbound.rules);
        (key.clone(), PortPermissions::new(rules, entry.find_port_role(key)).without_invalid_rules())
    };
    entry.subject.inbounds().map(|(key, _)| key).filter(is_strict).map(with_rules).collect()
}
