//! The ConfigMap that `spec.infrastructure.parametersRef` names. As with Istio, its keys `deployment` and `service` hold partial
//! objects in YAML, which are merged into the generated ones.

use std::collections::BTreeMap;

use serde_json::Value;

use super::super::conditions::ReferenceError;
use super::infrastructure::InfrastructureKind;
use super::objects::GatewayView;
use super::sources::{SourceContents, SourceForm, SourceObject};
use crate::objects::merge;

const REASON: &str = "InvalidParameters";

/// The fields that tie the objects to their Gateway and give its Pods their identity. With `externalIPs`, the author could
/// intercept the traffic to any address.
const FIXED_FIELDS: [&[&str]; 15] = [
    &["apiVersion"],
    &["kind"],
    &["metadata", "name"],
    &["metadata", "namespace"],
    &["metadata", "ownerReferences"],
    &["metadata", "labels", model::labels::GATEWAY],
    &["metadata", "annotations", crate::annotations::IGNORE],
    &["spec", "selector"],
    &["spec", "externalIPs"],
    &["spec", "externalName"],
    &["spec", "template", "metadata", "labels", model::labels::GATEWAY],
    &["spec", "template", "metadata", "labels", model::labels::MESH],
    &["spec", "template", "metadata", "labels", crate::annotations::SIDECAR_INJECTION],
    &["spec", "template", "spec", "serviceAccount"],
    &["spec", "template", "spec", "serviceAccountName"],
];

/// Why parameters cannot be used. The text follows the name of the ConfigMap.
#[derive(Debug, thiserror::Error)]
enum ParametersError {
    #[error("has the unknown key {0:?}: use deployment and service, and apply other objects beside the Gateway")]
    UnknownKey(String),
    #[error("has invalid YAML in {0}: {1}")]
    Yaml(String, model::yaml::BadYaml),
    #[error("needs a part of an object in {0}, such as `spec: {{}}`")]
    NotAnObject(String),
    #[error("changes {0}: {1}, which the control plane manages: remove that field")]
    FixedField(String, String),
}

/// The ConfigMap with the parameters of a Gateway, if it names one.
pub(super) fn find_source(gateway: &GatewayView) -> Result<Option<SourceObject>, ReferenceError> {
    let Some(reference) = &gateway.spec.infrastructure.parameters_ref else { return Ok(None) };
    let source = SourceObject::new(SourceForm::Parameters, reference, &gateway.metadata.namespace);
    source.map(Some).ok_or_else(|| {
        ReferenceError::new(
            REASON,
            "spec.infrastructure.parametersRef: must have the kind ConfigMap and the group \"\"",
        )
    })
}

/// Merges the parameters into the objects that run a Gateway.
pub(super) fn apply(
    source: &SourceObject,
    contents: &SourceContents,
    objects: &mut [(InfrastructureKind, Value)],
) -> Result<(), ReferenceError> {
    // A ConfigMap without keys has no `data`.
    let data: BTreeMap<String, String> = serde_json::from_str(source.look_up(contents, REASON)?).unwrap_or_default();
    data.into_iter()
        .try_for_each(|(key, text)| apply_key(key, &text, objects))
        .map_err(|why| source.describe(REASON, why))
}

fn apply_key(key: String, text: &str, objects: &mut [(InfrastructureKind, Value)]) -> Result<(), ParametersError> {
    let kind = match key.as_str() {
        "deployment" => InfrastructureKind::Deployment,
        "service" => InfrastructureKind::Service,
        _ => return Err(ParametersError::UnknownKey(key)),
    };
    let patch = match model::yaml::read_strict(text) {
        Ok(Value::Null) => return Ok(()),
        Ok(patch @ Value::Object(_)) => patch,
        Ok(_) => return Err(ParametersError::NotAnObject(key)),
        Err(error) => return Err(ParametersError::Yaml(key, error)),
    };
    for (_, object) in objects.iter_mut().filter(|(own, _)| *own == kind) {
        let generated = object.clone();
        merge(object, &patch);
        if let Some(path) = FIXED_FIELDS.iter().find(|path| get_field(object, path) != get_field(&generated, path)) {
            return Err(ParametersError::FixedField(key, path.join(".")));
        }
    }
    Ok(())
}

fn get_field<'a>(object: &'a Value, path: &[&str]) -> &'a Value {
    path.iter().fold(object, |value, key| &value[key])
}
