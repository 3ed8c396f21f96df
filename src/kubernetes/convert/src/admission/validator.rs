//! Whether a resource keeps the rules: those of its kind, and those that need to know the cluster.

use model::kinds::mesh_rollout::MeshRollout;
use model::kinds::mesh_service::{MeshService, MeshServiceSelector};
use model::kinds::switches::check_switches;
use model::labels::{self, Namespace};
use model::{Document, Form, Key, Labels, Scope, Spec, Violations, names, producer, registry};

use super::resource_object::ResourceObject;
use super::review::{AdmissionRequest, Allowance, Refusal, WriteOperation};
use super::settings::{AdmissionSettings, ClusterState};
use super::{fields, writers};

/// Whether a resource may be written or deleted like this.
///
/// # Errors
/// Why it is refused.
pub fn check_resource(
    request: &AdmissionRequest,
    settings: &AdmissionSettings,
    cluster: &ClusterState<'_>,
) -> Result<Allowance, Refusal> {
    if request.kind.kind == "ContainerPatch" && request.namespace != settings.system_namespace {
        return Err(Refusal::Denied(format!(
            "ContainerPatch can only be placed in {} namespace. It can be however referenced by pods in all namespaces",
            settings.system_namespace
        )));
    }
    let Some(resource) = ResourceObject::read(request)? else {
        return Ok(Allowance { warnings: fields::check(request)?, patch: Vec::new() });
    };
    writers::check(request, &resource, settings)?;
    if request.operation == WriteOperation::Delete {
        return if settings.allows_unsafe_delete { Ok(()) } else { check_unused(&resource, cluster) }
            .map(|()| Allowance::default());
    }
    let mut warnings = fields::check(request)?;
    let is_privileged = settings.is_privileged(&request.user_info.username);
    let invalid = |violations| Refusal::Invalid {
        name: resource.meta.name.clone(),
        kind: resource.kind.name.to_owned(),
        violations,
    };
    check_metadata(&resource, is_privileged).into_result().map_err(invalid)?;
    let document = Document {
        mesh: &resource.mesh,
        name: resource.display_name(),
        labels: &resource.labels,
        spec: &resource.spec,
    };
    let mut violations = names::check_display_name(resource.kind, resource.display_name());
    if resource.kind == registry::MESH && request.operation == WriteOperation::Create {
        violations.append(names::check_new_mesh_name(&resource.meta.name));
    }
    violations.append((settings.validate)(resource.kind, &document));
    if request.operation == WriteOperation::Update
        && settings.site.is_origin_of(&resource.labels)
        && let Ok(stored) = (resource.kind.codec.decode)(request.old_object["spec"].clone())
    {
        violations.append((resource.kind.codec.validate_update)(&stored, &resource.spec));
    }
    if !is_privileged && resource.read_stored_spec(request).as_ref() != Some(&resource.spec) {
        violations.append(check_switches(&resource.spec));
    }
    let is_for_clients = is_for_clients(request, &resource, settings);
    if is_for_clients && !is_privileged && !settings.trusts_producers {
        violations.append(producer::validate(resource.kind, &resource.spec, &request.namespace));
    }
    if let Some(rollout) = resource.spec.get::<MeshRollout>().filter(|_| !is_of_operator(request, settings)) {
        violations.append(check_team_rollout(rollout, request, settings));
    }
    if let Some(service) = resource.spec.get::<MeshService>() {
        violations.append(service.check_site(&settings.site));
    }
    if let Some(service) = resource.spec.get::<MeshService>().filter(|_| !is_of_operator(request, settings)) {
        check_selector(&service.selector, &request.namespace, &mut violations);
    }
    let mut placed = Violations::new();
    placed.nest(if resource.kind.form == Form::Proto { "spec" } else { "" }, violations);
    placed.into_result().map_err(invalid)?;
    if needs_mesh(request, settings) && !cluster.meshes.contains_key(&resource.mesh) {
        return Err(Refusal::Failed { code: 400, message: format!("meshes.kuma.io {:?} not found", resource.mesh) });
    }
    warnings.extend((resource.kind.codec.warn)(&document));
    if is_for_clients && producer::stays_in_zone(resource.kind) && settings.site.is_federated_zone() {
        warnings.push(
            "applies only to clients in this zone: for all zones, create it on the global control plane".to_owned(),
        );
    }
    Ok(Allowance { warnings, patch: Vec::new() })
}

/// Whether [`check_resource`] requires that the mesh of the resource exists. With a made-up mesh, a namespace could choose
/// the hash in the name that its resource has in other zones.
pub fn needs_mesh(request: &AdmissionRequest, settings: &AdmissionSettings) -> bool {
    let Some(kind) = registry::by_name(&request.kind.kind).filter(|kind| kind.scope == Scope::Mesh) else {
        return false;
    };
    let [old, new] = [&request.old_object, &request.object].map(|object| &object["metadata"]["labels"][labels::MESH]);
    let is_unchecked = match request.operation {
        // For the others, the webhook that adds the owner has checked it.
        WriteOperation::Create => kind == registry::MESH_SERVICE || settings.skips_mesh_owner,
        WriteOperation::Update => old != new,
        _ => return false,
    };
    kind == registry::DATAPLANE || is_unchecked && !is_of_operator(request, settings)
}

/// The resource that a user writes in the namespace of an application, as the store will have it; `None` for other requests.
pub fn written_by_tenant(request: &AdmissionRequest, settings: &AdmissionSettings) -> Option<(Key, Labels, Spec)> {
    if request.operation == WriteOperation::Delete || request.namespace.is_empty() || is_of_operator(request, settings)
    {
        return None;
    }
    let mut resource = ResourceObject::read(request).ok()??;
    resource.labels.insert(labels::NAMESPACE.to_owned(), request.namespace.clone());
    let name = format!("{}.{}", resource.meta.name, request.namespace);
    Some((Key::new(resource.kind, &resource.mesh, &name), resource.labels, resource.spec))
}

fn is_of_operator(request: &AdmissionRequest, settings: &AdmissionSettings) -> bool {
    settings.is_privileged(&request.user_info.username) || request.namespace == settings.system_namespace
}

fn check_team_rollout(rollout: &MeshRollout, request: &AdmissionRequest, settings: &AdmissionSettings) -> Violations {
    let namespace = request.namespace.as_str();
    let mut violations = rollout.check_namespace(namespace);
    let [old, new] = [&request.old_object, &request.object].map(|object| {
        let fields = object["status"].as_object().into_iter().flatten();
        Vec::from_iter(fields.filter(|(name, _)| *name != "observedGeneration"))
    });
    if old != new {
        violations.add("status", "is written only by the control plane: leave it out");
    }
    for (index, policy) in rollout.policies.iter().enumerate().filter(|_| !settings.trusts_producers) {
        let Some((kind, spec)) = policy.read_spec() else { continue };
        if labels::role(&spec, Some(Namespace { name: namespace, is_system: false }))
            .is_ok_and(|role| role == "producer")
        {
            violations.nest(&format!("spec.policies[{index}]"), producer::validate(kind, &spec, namespace));
        }
    }
    violations
}

/// A service selects only Dataplanes of its namespace. Otherwise its owner could write policies for calls to the
/// workloads of others.
fn check_selector(selector: &MeshServiceSelector, namespace: &str, violations: &mut Violations) {
    if selector.dataplane_ref.as_ref().is_some_and(|dataplane| !dataplane.name.ends_with(&format!(".{namespace}"))) {
        violations
            .add("spec.selector.dataplaneRef.name", format!("must be a Dataplane of this namespace: NAME.{namespace}"));
    }
    if let Some(by_labels) = &selector.dataplane_labels
        && by_labels
            .match_labels
            .as_ref()
            .and_then(|all| all.get(labels::NAMESPACE))
            .is_none_or(|named| named != namespace)
    {
        let message = format!("must select Dataplanes of this namespace: set \"{}: {namespace}\"", labels::NAMESPACE);
        violations.add("spec.selector.dataplaneLabels.matchLabels", message);
    }
}

/// Whether a policy is that of a producer, which applies to clients in all namespaces.
fn is_for_clients(request: &AdmissionRequest, resource: &ResourceObject, settings: &AdmissionSettings) -> bool {
    let is_system = request.namespace == settings.system_namespace;
    let namespace = Namespace { name: &request.namespace, is_system };
    resource.kind.is_policy
        && !request.namespace.is_empty()
        && labels::role(&resource.spec, Some(namespace)).is_ok_and(|role| role == "producer")
}

/// The first group of violations in the metadata.
fn check_metadata(resource: &ResourceObject, is_privileged: bool) -> Violations {
    let mut violations = Violations::new();
    if resource.kind.scope == Scope::Mesh {
        violations = names::check_mesh(&resource.mesh);
    }
    let origins = [labels::ORIGIN_GLOBAL, labels::ORIGIN_ZONE];
    let origin = resource.labels.get(labels::ORIGIN).filter(|origin| !origins.contains(&origin.as_str()));
    if let Some(origin) = origin.filter(|_| violations.is_empty()) {
        violations.add(format!("labels[{:?}]", labels::ORIGIN), format!("unknown resource origin {origin:?}"));
    }
    violations.append(labels::check_size(&resource.labels));
    if violations.is_empty() && !is_privileged && resource.kind.scope == Scope::Mesh {
        violations = check_owners(resource);
    }
    violations
}

/// A resource stays in its mesh: another one would not delete it.
fn check_owners(resource: &ResourceObject) -> Violations {
    let mut violations = Violations::new();
    let mesh = &resource.mesh;
    for (i, owner) in resource.meta.owner_references.iter().enumerate() {
        let is_mesh = owner.kind == "Mesh" && owner.api_version.starts_with("kuma.io/");
        if is_mesh && owner.name != *mesh {
            violations.add(
                format!("metadata.ownerReferences[{i}].name"),
                format!(
                    "must be the same as the mesh of the resource {mesh:?}, got {:?}. A resource cannot be moved between meshes, delete it and apply it again in the new mesh",
                    owner.name
                ),
            );
        }
    }
    violations
}

/// Meshes with Dataplanes and connected zones are in use.
fn check_unused(resource: &ResourceObject, cluster: &ClusterState<'_>) -> Result<(), Refusal> {
    let name = &resource.meta.name;
    let refused = |message: &str| Err(Refusal::Failed { code: 400, message: message.to_owned() });
    if resource.kind == registry::MESH && cluster.dataplane_meshes.values().any(|meshes| meshes.contains(name)) {
        return refused("mesh: unable to delete mesh, there are still some dataplanes attached");
    }
    if resource.kind == registry::ZONE && cluster.connected_zones.contains(name) {
        return refused("zone: unable to delete Zone, Zone CP is still connected, please shut it down first");
    }
    Ok(())
}
