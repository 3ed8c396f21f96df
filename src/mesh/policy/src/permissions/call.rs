//! Compares the caller and the request of a call with one entry of a permission.

use model::kinds::matches::{Match, SpiffeMatchType};
use model::kinds::mesh_traffic_permission::{JwtCondition, PermissionEffect, RequestConditions};
use model::sni::is_external;
use serde_json::Value;

/// A caller that connects with the mTLS of the mesh.
#[derive(Clone, Copy, Debug)]
pub struct MeshCaller<'a> {
    /// The SPIFFE ID in the caller's certificate.
    pub spiffe_id: &'a str,
    /// The server name (SNI) that the caller sends; `None` for that of any service inside the mesh.
    pub server_name: Option<&'a str>,
}

impl MeshCaller<'_> {
    /// Whether a match is for this caller. Returns `None` if the match is empty, has an unknown type, or depends on a server name
    /// that is not given.
    pub fn matches(self, wanted: &Match) -> Option<bool> {
        if wanted.sni.as_ref().is_some_and(|sni| !sni.kind.is_known()) {
            return None;
        }
        if let Some(id) = &wanted.spiffe_id {
            let is_caller = match id.kind {
                SpiffeMatchType::Exact => self.spiffe_id == id.value,
                SpiffeMatchType::Prefix => self.spiffe_id.starts_with(&id.value),
                SpiffeMatchType::Unknown(_) => return None,
            };
            if !is_caller || wanted.sni.is_none() {
                return Some(is_caller);
            }
        }
        let wanted_name = &wanted.sni.as_ref()?.value;
        self.server_name.map(|name| name == wanted_name).or_else(|| is_external(wanted_name).then_some(false))
    }
}

/// The parts of an HTTP request that permissions read.
#[derive(Clone, Copy, Debug)]
pub struct PermissionRequest<'a> {
    pub method: &'a str,
    /// The path without the query.
    pub path: &'a str,
    /// The claims of the request's token; `None` unless a MeshRequestAuthentication has verified one.
    pub claims: Option<&'a Value>,
}

impl PermissionRequest<'_> {
    /// Whether the request meets all conditions of an entry with this effect.
    pub(super) fn meets(self, wanted: &RequestConditions, effect: PermissionEffect) -> bool {
        let find_claim = |path: &Vec<&str>| path.iter().try_fold(self.claims?, |claims, name| claims.get(name));
        let mut claims = wanted.jwt.iter().flat_map(JwtCondition::list_claims);
        wanted.method.iter().all(|method| method == self.method)
            && wanted.list_paths().all(|path| path.matches(effect, self.path))
            && claims.all(|(paths, value)| paths.iter().filter_map(find_claim).any(|claim| has_value(claim, value)))
    }

    /// Measures how close the request comes to the conditions of a grant. The path counts most, then the method.
    pub(super) fn measure_similarity(self, wanted: &RequestConditions) -> (bool, usize, bool) {
        let count_common = |path: &str| path.bytes().zip(self.path.bytes()).take_while(|(a, b)| a == b).count();
        (
            wanted.list_paths().all(|path| path.matches(PermissionEffect::Allow, self.path)),
            wanted.list_paths().map(|path| count_common(&path.value)).sum(),
            wanted.method.iter().all(|method| method == self.method),
        )
    }
}

fn has_value(claim: &Value, wanted: &str) -> bool {
    match claim {
        Value::Array(items) => items.iter().any(|item| item == wanted),
        Value::Bool(value) => wanted.parse() == Ok(*value),
        other => other == wanted,
    }
}
