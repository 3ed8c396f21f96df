//! Policies that the owner of a service writes for its clients (role `producer`).
//!
//! They apply to proxies in namespaces and zones where their author has no rights. So they must not tell him anything of
//! these proxies and their machines but the calls to his service, and must not let him make calls in their name.

mod fields;
mod footprint;

pub use footprint::{Footprint, TooLarge};

use serde_json::Value;

use self::fields::INTERVAL_MIN;
use crate::descriptor::Kind;
use crate::envoy::format::{operator_beyond_call, operator_with_any_bytes};
use crate::envoy::size::{COUNTED, expanded_len};
use crate::labels::NAMESPACE;
use crate::registry::{MESH_ACCESS_LOG, MESH_HEALTH_CHECK};
use crate::resource::{Resource, Spec};
use crate::violation::Violations;

/// Maximum size of such a policy, in bytes. Each client gets it for each port of the service.
const LEN_MAX: usize = 128 << 10;

/// Limits for one call. A command operator can stand for a whole header, and a mirror keeps a copy of the body.
const OPERATORS_MAX: u64 = 48;
const MIRRORS_MAX: u64 = 4;
const LIST_LEN_MAX: u64 = 64;
const FILTER_BYTES_MAX: u64 = 16 << 10;
/// A format for times can become 16 times as long.
const FORMAT_BYTES_MAX: u64 = 2 << 10;

/// With a wrong value in one of these headers, a body is read as the next message of the connection.
const FRAMING_HEADERS: [&str; 3] = ["content-length", "transfer-encoding", "upgrade"];

/// What would have to be different for clients in other namespaces.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Confinement {
    /// Clients would write to files or addresses that its author chooses. Loggers also differ for each proxy, so no two clients
    /// could share their outbounds.
    #[error("only the operator can have them log their calls")]
    Logs,
    /// It leads or mirrors calls elsewhere. They would have the identity of the client, and a path and headers that the
    /// author chooses.
    #[error("all backends must be MeshServices of this namespace")]
    Backends,
    /// Clients would connect without a call, read answers of any length, and not get ready before the first check.
    #[error("only the operator can have them check health")]
    HealthChecks,
    /// It is too large.
    #[error("a policy must not be larger than {LEN_MAX} bytes in Envoy: {COUNTED}")]
    Large,
    /// This field is set.
    #[error("{0} must not be set")]
    Set(String),
    /// This field asks for a regular expression.
    #[error("{0} must not be RegularExpression")]
    Expression(String),
    /// This field is above its maximum.
    #[error("{0} must be at most {1}")]
    Above(String, u64),
    /// This interval is too short.
    #[error("{0} must be at least {INTERVAL_MIN:?}")]
    Often(String),
}

/// The texts of a policy in which Envoy would replace a command operator by something that is not of the call.
pub fn disclosures(spec: &Spec) -> Violations {
    let mut faults = Violations::new();
    if let Some(value) = value(spec).filter(|_| spec.json().contains('%')) {
        check_texts(&value, "spec", &mut faults);
    }
    faults
}

/// Whether a policy must not apply outside of its namespace.
pub fn is_confined(policy: &Resource) -> bool {
    let namespace = policy.label(NAMESPACE).unwrap_or_default();
    confinement(policy.key.kind, &policy.spec, namespace).is_some() || !disclosures(&policy.spec).is_empty()
}

/// Why a policy of this namespace applies only to the clients in it.
pub fn confinement(kind: Kind, spec: &Spec, namespace: &str) -> Option<Confinement> {
    if kind == MESH_HEALTH_CHECK {
        return Some(Confinement::HealthChecks);
    }
    if kind == MESH_ACCESS_LOG {
        return Some(Confinement::Logs);
    }
    let spec = value(spec)?;
    if expanded_len(&spec) > LEN_MAX {
        return Some(Confinement::Large);
    }
    spec["to"].as_array()?.iter().find_map(|item| {
        let mut confs = item["rules"].as_array().into_iter().flatten().chain([item]).map(|rule| &rule["default"]);
        confs.find_map(|conf| fields::check(kind, conf, namespace).or_else(|| costly_call(conf)))
    })
}

/// Whether a filter of a MeshHTTPRoute copies requests.
pub fn is_mirror(filter: &Value) -> bool {
    filter["type"] == "RequestMirror"
}

/// What makes one call with this configuration too costly, or lets it affect other calls.
pub fn costly_call(conf: &Value) -> Option<Confinement> {
    // The Envoy of the client obeys these headers, and with them retries without a limit.
    let [of_requests, of_responses] = ["requestHeaderModifier", "responseHeaderModifier"];
    let name = |header: &Value| header["name"].as_str().unwrap_or_default().to_ascii_lowercase();
    let for_envoy = written_headers(conf, of_requests).map(name).filter(|name| name.starts_with("x-envoy-"));
    let all = || written_headers(conf, of_requests).chain(written_headers(conf, of_responses));
    if let Some(name) = for_envoy.chain(all().map(name).filter(|name| FRAMING_HEADERS.contains(&name.as_str()))).next()
    {
        return Some(Confinement::Set(format!("the header {name}")));
    }
    // With a line break in a value, he could write these headers all the same.
    if let Some(operator) = all().find_map(|header| operator_with_any_bytes(header["value"].as_str()?)) {
        return Some(Confinement::Set(format!("a header with %{operator}%")));
    }
    let mirrors = list(&conf["filters"]).filter(|filter| is_mirror(filter));
    let formats = all().filter_map(|header| header["value"].as_str()).filter(|value| value.contains('%'));
    let counts = [
        ("the bytes of the filters of a rule", conf["filters"].to_string().len(), FILTER_BYTES_MAX),
        ("the bytes of the header values with % of a rule", formats.map(str::len).sum(), FORMAT_BYTES_MAX),
        ("the number of command operators of a rule", conf.to_string().matches('%').count() / 2, OPERATORS_MAX),
        ("the number of mirrors of a rule", mirrors.count(), MIRRORS_MAX),
        ("the length of a list", longest_list(conf), LIST_LEN_MAX),
    ];
    counts
        .into_iter()
        .find_map(|(what, count, most)| (count as u64 > most).then(|| Confinement::Above(what.to_owned(), most)))
}

/// The headers that filters of this type set or add.
fn written_headers<'a>(conf: &'a Value, modifier: &'static str) -> impl Iterator<Item = &'a Value> {
    let changes = list(&conf["filters"]).map(move |filter| &filter[modifier]);
    changes.flat_map(|change| list(&change["set"]).chain(list(&change["add"])))
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn longest_list(value: &Value) -> usize {
    match value {
        Value::Object(fields) => fields.values().map(longest_list).fold(0, usize::max),
        Value::Array(items) => items.iter().map(longest_list).fold(items.len(), usize::max),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    }
}

fn value(spec: &Spec) -> Option<Value> {
    serde_json::from_str(spec.json()).ok()
}

fn check_texts(value: &Value, path: &str, faults: &mut Violations) {
    let mut check = |text: &str| {
        if let Some(operator) = operator_beyond_call(text) {
            faults.add(
                path,
                format!(
                    "must not contain %{operator}%: the policy also applies to clients in other namespaces, and may read \
                     only their calls"
                ),
            );
        }
    };
    match value {
        Value::String(text) => check(text),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                check_texts(item, &format!("{path}[{index}]"), faults);
            }
        }
        Value::Object(fields) => {
            fields.keys().for_each(|name| check(name));
            for (name, field) in fields {
                check_texts(field, &format!("{path}.{name:.100}"), faults);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::labels::DISPLAY_NAME;

    #[test]
    fn a_producer_does_not_make_a_call_costly() {
        let backend = json!({"kind": "MeshService", "labels": {DISPLAY_NAME: "api"}, "port": 80});
        let set = json!({"set": [{"name": "b", "value": "%REQ(a)%"}]});
        let retries = json!({"add": [{"name": "x-envoy-max-retries", "value": "1000"}]});
        let length = json!({"set": [{"name": "content-length", "value": "0"}]});
        let of_server = json!({"add": [{"name": "b", "value": "%UPSTREAM_PEER_DNS_SAN%"}]});
        let of_path = json!({"set": [{"name": "b", "value": "%QUERY_PARAM(q)%"}]});
        let long = |value: String| {
            let set = json!({"set": [{"name": "b", "value": value}]});
            json!({"type": "RequestHeaderModifier", "requestHeaderModifier": set})
        };
        for (filter, most) in [
            (long("a".repeat(8000)), 2),
            (long(format!("%START_TIME(%9000c{})%", "a".repeat(900))), 2),
            (json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": of_server}), 0),
            (json!({"type": "RequestHeaderModifier", "requestHeaderModifier": of_path}), 0),
            (json!({"type": "RequestHeaderModifier", "requestHeaderModifier": length}), 0),
            (json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": length}), 0),
            (json!({"type": "RequestHeaderModifier", "requestHeaderModifier": retries}), 0),
            (json!({"type": "RequestMirror", "requestMirror": {"backendRef": backend}}), 4),
            (json!({"type": "ResponseHeaderModifier", "responseHeaderModifier": set}), 48),
            (json!({"type": "URLRewrite", "urlRewrite": {}}), 64),
        ] {
            let is_confined = |count| {
                let rule = json!({"matches": [{}], "default": {"filters": vec![&filter; count]}});
                let kind = crate::registry::MESH_HTTP_ROUTE;
                let spec = (kind.codec.decode)(json!({"to": [{"targetRef": {"kind": "Mesh"}, "rules": [rule]}]}));
                confinement(kind, &spec.unwrap(), "shop").is_some()
            };
            assert_eq!([most, most + 1].map(is_confined), [false, true], "{filter}");
        }
    }

    #[test]
    fn a_producer_gives_its_clients_no_loggers() {
        let collector = json!({"kind": "MeshOpenTelemetryBackend", "labels": {DISPLAY_NAME: "all"}});
        let backend = json!({"type": "OpenTelemetry", "openTelemetry": {"backendRef": collector}});
        let spec = |target: &str, backends| {
            let target = json!({"kind": target, "labels": {DISPLAY_NAME: "api"}});
            let to = json!([{"targetRef": target, "default": {"backends": vec![&backend; backends]}}]);
            MESH_ACCESS_LOG.codec.admit(json!({"to": to})).unwrap()
        };
        let confined = |target, backends| confinement(MESH_ACCESS_LOG, &spec(target, backends), "shop");
        for (target, backends) in [("MeshService", 0), ("MeshService", 1), ("MeshHTTPRoute", 1)] {
            assert_eq!(confined(target, backends), Some(Confinement::Logs));
        }
        let document =
            crate::Document { mesh: "m", name: "a", labels: &crate::Labels::new(), spec: &spec("MeshService", 17) };
        assert!((MESH_ACCESS_LOG.codec.validate)(&document).to_string().contains("must have at most 16 items"));
    }
}
