//! Labels that the control plane adds to resources, and the new entries of permissions that it rewrites.

use model::kinds::mesh_traffic_permission::tighten_new_entries;
use model::kinds::mesh_trust::rollout::keep_rollout_labels;
use model::labels::{self, LabelSubject, Namespace};
use model::registry::{MESH, MESH_SERVICE};
use serde_json::Value;

use super::mesh_mode::fill_mode;
use super::patch::difference;
use super::resource_object::{ResourceObject, old_metadata};
use super::review::{AdmissionRequest, Allowance, Refusal};
use super::settings::AdmissionSettings;
use super::writers;

/// Ignores what was written into a field of the control plane, as Kubernetes does for the status of its own objects.
fn keep(field: &str, object: &mut Value, old: &Value) {
    if let Some(fields) = object.as_object_mut() {
        match old.get(field) {
            Some(kept) => fields.insert(field.to_owned(), kept.clone()),
            None => fields.remove(field),
        };
    }
}

/// Adds the labels by which resources are found, keeps what a write must not drop, and rewrites the new entries of permissions.
///
/// # Errors
/// Why the object is refused.
pub fn add_defaults(request: &AdmissionRequest, settings: &AdmissionSettings) -> Result<Allowance, Refusal> {
    let (object, warnings) = with_defaults(request, settings)?;
    Ok(Allowance { patch: difference(&request.object, &object), warnings })
}

/// The object after [`add_defaults`], and the warnings.
///
/// # Errors
/// Why it is refused.
pub fn with_defaults(
    request: &AdmissionRequest,
    settings: &AdmissionSettings,
) -> Result<(Value, Vec<String>), Refusal> {
    let Some(resource) = ResourceObject::read(request)? else { return Ok((request.object.clone(), Vec::new())) };
    writers::check(request, &resource, settings)?;
    // The API server checks the schema before it calls the validator, and its errors name no successor.
    super::fields::check(request)?;
    let is_privileged = settings.is_privileged(&request.user_info.username);
    let mut given = resource.labels.clone();
    let mut warnings = Vec::new();
    if !is_privileged {
        given.retain(|key, _| !labels::COMPUTED.contains(&key.as_str()));
        warnings = keep_rollout_labels(&mut given, Some(&old_metadata(request).labels));
    }
    let namespace = request.namespace.as_str();
    let is_system = namespace == settings.system_namespace;
    let subject = LabelSubject {
        namespace: Some(Namespace { name: namespace, is_system }).filter(|_| !namespace.is_empty()),
        privileged: is_privileged,
        ..LabelSubject::new(resource.kind, &resource.spec, &resource.mesh, &resource.meta.name)
    };
    let computed =
        labels::compute(&given, &subject, &settings.site).map_err(|error| Refusal::forbidden(error.to_string()))?;
    let (labels, annotations) = resource.split(computed);
    let mut object: Value = request.object.clone();
    object["metadata"]["labels"] = labels;
    object["metadata"]["annotations"] = annotations;
    if !is_privileged {
        // These say which addresses lead to a service, and whom its clients accept there.
        keep("status", &mut object, &request.old_object);
        if let Some(spec) = object.get_mut("spec").filter(|_| resource.kind == MESH_SERVICE && !is_system) {
            keep("identities", spec, &request.old_object["spec"]);
        }
        if resource.kind == MESH {
            fill_mode(&mut object, request, settings.new_mesh_mode.as_ref());
        }
        if let Some(tightened) = tighten_new_entries(&resource.spec, &resource.read_stored_spec(request)) {
            object["spec"] =
                serde_json::from_str(tightened.spec.json()).map_err(|error| Refusal::forbidden(error.to_string()))?;
            warnings.extend(tightened.warnings);
        }
    }
    Ok((object, warnings))
}
