//! Finds invalid messages and unknown origins in a patch before it is stored.

use model::Violations;
use model::kinds::mesh_proxy_patch::{JsonPatch, MeshProxyPatch, ModOperation, Modification};
use prost::{Message, Name};

use super::budget::{Budget, USUAL_RESOURCES};
use super::error::PatchError;
use super::patch::{find_invalid_pointer, parse_message};
use crate::constraints;
use crate::envoy::cluster::Cluster;
use crate::envoy::hcm::HttpFilter;
use crate::envoy::listener::{Filter, Listener};
use crate::envoy::route::VirtualHost;
use crate::resource_set::Origin;

/// Messages that Envoy would reject. A change of an existing message may be only a part of one, so only its syntax is
/// checked.
pub(crate) fn validate(spec: &MeshProxyPatch) -> Violations {
    let mut violations = Violations::new();
    if spec.is_too_long() {
        // The rules of the kind say so.
        return violations;
    }
    let budget = Budget::for_resources(USUAL_RESOURCES);
    for (i, modification) in spec.default.append_modifications.iter().flatten().enumerate() {
        violations.nest(&format!("spec.default.appendModifications[{i}]"), unknown_origins(modification));
        let mut check = |name: &str, patches: &Option<Vec<JsonPatch>>, value: Result<(), PatchError>| {
            let path = format!("spec.default.appendModifications[{i}].{name}");
            if let Err(error) = value {
                violations.add(format!("{path}.value"), format!("native Envoy resource is not valid: {error}"));
            }
            for (n, patch) in patches.iter().flatten().enumerate() {
                if let Some((field, why)) = find_invalid_pointer(patch) {
                    violations.add(format!("{path}.jsonPatches[{n}].{field}"), why.to_string());
                }
            }
        };
        if let Some(one) = &modification.cluster {
            check("cluster", &one.json_patches, check_value::<Cluster>(&one.operation, one.value.as_deref(), &budget));
        }
        if let Some(one) = &modification.listener {
            check(
                "listener",
                &one.json_patches,
                check_value::<Listener>(&one.operation, one.value.as_deref(), &budget),
            );
        }
        if let Some(one) = &modification.network_filter {
            check(
                "networkFilter",
                &one.json_patches,
                check_value::<Filter>(&one.operation, one.value.as_deref(), &budget),
            );
        }
        if let Some(one) = &modification.http_filter {
            check(
                "httpFilter",
                &one.json_patches,
                check_value::<HttpFilter>(&one.operation, one.value.as_deref(), &budget),
            );
        }
        if let Some(one) = &modification.virtual_host {
            check(
                "virtualHost",
                &one.json_patches,
                check_value::<VirtualHost>(&one.operation, one.value.as_deref(), &budget),
            );
        }
    }
    violations
}

fn unknown_origins(modification: &Modification) -> Violations {
    let Modification { cluster, listener, network_filter, http_filter, virtual_host } = modification;
    let mut violations = Violations::new();
    for (field, origin) in [
        ("cluster", cluster.as_ref().and_then(|one| one.matched.as_ref()?.origin.as_deref())),
        ("listener", listener.as_ref().and_then(|one| one.matched.as_ref()?.origin.as_deref())),
        ("networkFilter", network_filter.as_ref().and_then(|one| one.matched.as_ref()?.origin.as_deref())),
        ("httpFilter", http_filter.as_ref().and_then(|one| one.matched.as_ref()?.origin.as_deref())),
        ("virtualHost", virtual_host.as_ref().and_then(|one| one.matched.origin.as_deref())),
    ] {
        let Some(origin) = origin.filter(|name| !name.is_empty() && Origin::parse(name).is_none()) else { continue };
        let known: Vec<_> = Origin::ALL.iter().map(|origin| origin.as_str()).collect();
        let hint = model::input::hint(origin, None, known.iter().copied());
        let remedy = if hint.is_empty() { format!(": use one of {}", known.join(", ")) } else { hint };
        violations.add(format!("{field}.match.origin"), format!("unknown origin{remedy}"));
    }
    violations
}

fn check_value<T: Message + Name + Default>(
    operation: &ModOperation,
    value: Option<&str>,
    budget: &Budget,
) -> Result<(), PatchError> {
    let Some(yaml) = value else { return Ok(()) };
    let message: T = parse_message(yaml, budget)?;
    if *operation != ModOperation::Patch {
        constraints::check(&message)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn faults_of(modification: Value) -> String {
        let spec = json!({"default": {"appendModifications": [modification]}});
        validate(&serde_json::from_value(spec).expect("a spec")).to_string()
    }

    #[test]
    fn what_is_added_must_be_a_message_that_envoy_takes() {
        const PATH: &str = "spec.default.appendModifications[0].cluster.value: native Envoy resource is not valid: ";
        for (operation, value, expected) in [
            ("Add", "{name: a, connectTimeout: 1s}", ""),
            ("Add", "{name: a, connect_timeout: 3h}", ""),
            (
                "Patch",
                "{healthChecks: [{timeot: 1s}]}",
                r#"healthChecks[0].timeot: unknown field, did you mean "timeout"?"#,
            ),
            ("Patch", "{colour: red}", "colour: unknown field of envoy.config.cluster.v3.Cluster"),
            ("Patch", "{transportSocket: {typedConfig: {}}}", "transportSocket.typedConfig.@type: is required"),
            ("Add", "{name: a, connectTimeout: 0s}", "connectTimeout: must be greater than 0s"),
            ("Patch", "{connectTimeout: 3s}", ""),
        ] {
            let expected = if expected.is_empty() { String::new() } else { format!("{PATH}{expected}") };
            let modification = json!({"cluster": {"operation": operation, "value": value}});
            assert_eq!(faults_of(modification), expected, "{operation} {value}");
        }
        let unreadable = faults_of(json!({"cluster": {"operation": "Patch", "value": "{connectTimeout: soon}"}}));
        assert!(unreadable.starts_with(&format!("{PATH}connectTimeout: ")), "{unreadable}");
    }

    #[test]
    fn an_unknown_origin_is_refused_with_the_nearest_name() {
        for field in ["cluster", "listener", "networkFilter", "httpFilter", "virtualHost"] {
            let found = |origin| faults_of(json!({field: {"operation": "Remove", "match": {"origin": origin}}}));
            let path = format!("spec.default.appendModifications[0].{field}.match.origin");
            assert_eq!(found("inbond"), format!(r#"{path}: unknown origin (did you mean "inbound"?)"#));
            assert_eq!(found("inbound"), "");
        }
    }

    #[test]
    fn values_that_are_too_long_together_are_not_parsed() {
        let modification = json!({"cluster": {"operation": "Add", "value": "[".repeat(2000)}});
        let spec = json!({"default": {"appendModifications": vec![modification; 1000]}});
        let codec = model::registry::MESH_PROXY_PATCH.codec;
        let spec = codec.admit(spec).expect("a spec");
        let found =
            (codec.validate)(&model::Document { mesh: "m", name: "p", labels: &model::Labels::new(), spec: &spec });
        let expected = "spec.default.appendModifications: all values together must not be longer than 1048576 bytes";
        assert_eq!(found.to_string(), expected);
        assert!(validate(spec.get().expect("a patch")).is_empty());
    }

    #[test]
    fn a_short_value_with_many_messages_is_not_converted() {
        let value = format!("routes: [{}]", "{},".repeat(100_000));
        assert!(faults_of(json!({"virtualHost": {"operation": "Add", "value": value}})).contains("add too much"));
    }
}
