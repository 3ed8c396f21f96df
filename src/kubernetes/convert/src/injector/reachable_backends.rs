//! Validates the annotation `kuma.io/reachable-backends` of a new Pod. With a mistake in it, the Pod would reach no service.

use model::kinds::dataplane::ReachableBackendRefs;
use model::registry::DATAPLANE;
use serde_json::json;

use super::error::{InjectionError, ReachableBackendsError};
use crate::annotations::Annotations;

pub(super) fn check(annotations: Annotations<'_>) -> Result<(), InjectionError> {
    annotations.text("kuma.io/reachable-backends").map_or(Ok(()), validate).map_err(InjectionError::ReachableBackends)
}

fn validate(text: &str) -> Result<(), ReachableBackendsError> {
    let backends = model::yaml::read(text)?;
    let dataplane = json!({"networking": {"transparentProxying": {"reachableBackends": backends}}});
    let mut violations = model::input::unknown_fields(DATAPLANE, &dataplane);
    let backends: Option<ReachableBackendRefs> = serde_json::from_value(backends)?;
    for (i, reference) in backends.unwrap_or_default().refs.iter().enumerate() {
        violations.nest(&format!("refs[{i}]"), reference.violations());
    }
    Ok(violations.into_result()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backends_are_selected_only_by_labels() {
        for valid in ["", "{}", "refs: []", "refs: [{kind: MeshService, labels: {app: db}, port: 80}]"] {
            assert!(validate(valid).is_ok(), "{valid}");
        }
        for (text, remedy) in [
            ("refs: [{kind: MeshService, name: db}]", "kuma.io/display-name"),
            ("refs: [{kind: MeshService}]", "labels: must not be empty"),
            ("refs: [{kind: Service, labels: {app: db}}]", "MeshService"),
            ("ref: []", "refs"),
        ] {
            assert!(validate(text).unwrap_err().to_string().contains(remedy), "{text}");
        }
    }
}
