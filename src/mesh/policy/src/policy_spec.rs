//! The fields that all policies have in common. Their configurations stay JSON.

use std::sync::Arc;

use model::envoy::placeholder;
use model::kinds::matches::Match;
use model::kinds::target_ref::{RefKind, TargetRef};
use model::{Kind, registry};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::conf::Conf;

/// The spec of a policy.
#[derive(Clone, Debug, PartialEq)]
pub struct PolicySpec {
    /// The dataplanes that it selects. A MeshGateway is replaced by its instances.
    pub target_ref: TargetRef,
    /// Whether it is a route for the listeners of a gateway. It then has no rules for outbounds.
    pub is_gateway_route: bool,
    /// Configurations for destinations.
    pub to: Vec<ToItem>,
    /// Configurations for inbounds.
    pub rules: Vec<RuleItem>,
    /// The configuration for the whole proxy.
    pub default: Option<Value>,
}

/// One item of `to`.
#[derive(Clone, Debug, PartialEq)]
pub struct ToItem {
    /// The destinations.
    pub target_ref: TargetRef,
    /// Those of a route for a gateway; none means all.
    pub hostnames: Vec<String>,
    /// The configuration. For routes it is an object with their rules.
    pub conf: Value,
}

/// One item of `rules`.
#[derive(Clone, Debug, PartialEq)]
pub struct RuleItem {
    /// The clients; none means all.
    pub matches: Vec<Match>,
    /// The configuration. The rules of all inbounds share it.
    pub conf: Arc<Conf>,
}

/// An invalid spec.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot read the spec: {0}")]
pub struct PolicySpecError(String);

impl PolicySpecError {
    pub(crate) fn new(cause: impl std::error::Error) -> Self {
        Self(cause.to_string())
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawSpec {
    target_ref: Option<TargetRef>,
    to: Option<Vec<RawTo>>,
    rules: Option<Vec<RawRule>>,
    default: Option<Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RawTo {
    target_ref: TargetRef,
    hostnames: Option<Vec<String>>,
    default: Option<Value>,
    rules: Option<Value>,
}

#[derive(Deserialize)]
struct RawRule {
    matches: Option<Vec<Match>>,
    default: Option<Value>,
}

impl PolicySpec {
    /// Decodes the JSON of a policy.
    ///
    /// # Errors
    /// If it is not a valid policy spec.
    pub fn decode(kind: Kind, json: &str) -> Result<Self, PolicySpecError> {
        // Writes are refused for it, but the policy may have been stored before, or by Kuma.
        placeholder::check(json).map_err(PolicySpecError::new)?;
        let raw: RawSpec = serde_json::from_str(json).map_err(PolicySpecError::new)?;
        let to = raw.to.unwrap_or_default().into_iter().map(|item| to_item(kind, item)).collect();
        let rules = raw.rules.unwrap_or_default().into_iter().map(rule_item).collect();
        let default = raw.default.map(without_nulls).filter(|conf| !conf.is_null());
        let target = raw.target_ref.unwrap_or_else(TargetRef::mesh);
        let is_route = registry::ROUTES.contains(&kind);
        let is_gateway_route = is_route && target.kind == RefKind::MeshGateway;
        Ok(Self { target_ref: target.with_gateway_as_dataplanes(), is_gateway_route, to, rules, default })
    }
}

impl PolicySpec {
    /// Replaces the spec of an invalid policy. It selects the same dataplanes, or all if the reference is
    /// invalid too, and has one rule for all clients with an invalid configuration.
    pub(crate) fn unreadable(json: &str) -> Self {
        let spec: Value = serde_json::from_str(json).unwrap_or_default();
        let target = spec.get("targetRef").and_then(|target| TargetRef::deserialize(target).ok());
        let rule = RuleItem { matches: Vec::new(), conf: Arc::new(Conf::new("cannot read the spec".into())) };
        let target_ref = target.map_or_else(TargetRef::mesh, TargetRef::with_gateway_as_dataplanes);
        Self { target_ref, is_gateway_route: false, to: Vec::new(), rules: vec![rule], default: None }
    }
}

fn to_item(kind: Kind, item: RawTo) -> ToItem {
    let conf = if kind == registry::MESH_HTTP_ROUTE {
        json!({ "rules": item.rules.unwrap_or_else(|| json!([])), "default": item.default })
    } else if kind == registry::MESH_TCP_ROUTE {
        // A route without rules forwards to its own destination.
        let first = item.rules.as_ref().and_then(|rules| rules.get(0)).cloned();
        first.unwrap_or_else(|| json!({ "default": { "backendRefs": [backend_of(&item.target_ref)] } }))
    } else {
        item.default.unwrap_or_else(|| json!({}))
    };
    ToItem { target_ref: item.target_ref, hostnames: item.hostnames.unwrap_or_default(), conf: without_nulls(conf) }
}

fn backend_of(target: &TargetRef) -> Value {
    let mut backend = serde_json::to_value(target).unwrap_or_else(|_| json!({}));
    backend["weight"] = json!(1);
    backend
}

fn rule_item(rule: RawRule) -> RuleItem {
    let conf = rule.default.filter(|conf| !conf.is_null()).unwrap_or_else(|| json!({}));
    RuleItem { matches: rule.matches.unwrap_or_default(), conf: Arc::new(Conf::new(without_nulls(conf))) }
}

/// Null means that a field is not set. It never removes the value of another policy.
fn without_nulls(value: Value) -> Value {
    match value {
        Value::Object(fields) => Value::Object(
            fields.into_iter().filter(|(_, v)| !v.is_null()).map(|(k, v)| (k, without_nulls(v))).collect(),
        ),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spec_without_target_selects_the_mesh() {
        let spec = PolicySpec::decode(registry::MESH_TRACE, r#"{"default":{"a":null,"b":{"c":null}}}"#).expect("reads");
        assert_eq!(spec.target_ref, TargetRef::mesh());
        assert_eq!(spec.default, Some(json!({"b": {}})));
    }

    #[test]
    fn routes_keep_their_rules_as_conf() {
        let to = r#"{"to":[{"targetRef":{"kind":"MeshService","labels":{"a":"b"}},"rules":[]}]}"#;
        let http = PolicySpec::decode(registry::MESH_HTTP_ROUTE, to).expect("reads");
        assert_eq!(http.to[0].conf, json!({"rules": []}));
        let tcp = PolicySpec::decode(registry::MESH_TCP_ROUTE, to).expect("reads");
        assert_eq!(
            tcp.to[0].conf,
            json!({"default": {"backendRefs": [{"kind": "MeshService", "labels": {"a": "b"}, "weight": 1}]}})
        );
    }

    #[test]
    fn a_malformed_spec_is_an_error() {
        assert!(PolicySpec::decode(registry::MESH_TLS, r#"{"rules":"all"}"#).is_err());
    }
}
