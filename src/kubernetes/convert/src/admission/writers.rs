//! Who may write what. Most of it protects users from mistakes: what another control plane provides is overwritten by
//! it, and what is written in the wrong place has no effect.

use model::crd::concerns_zone;
use model::labels::{self, LabelSubject, Namespace, Site};
use model::{KdsFlags, Kind, Labels, registry};

use super::metadata_size;
use super::resource_object::{ResourceObject, labels_of, old_metadata};
use super::review::{AdmissionRequest, Refusal, WriteOperation};
use super::settings::AdmissionSettings;
use crate::objects::stored_len;

/// The size of an object with addresses, in bytes. It leaves room below the limit of etcd for what the control plane adds.
const ADDRESSED_LEN_MAX: usize = 768 << 10;

/// Whether the writer of a request may write or delete this resource.
pub(super) fn check(
    request: &AdmissionRequest,
    resource: &ResourceObject,
    settings: &AdmissionSettings,
) -> Result<(), Refusal> {
    if settings.is_privileged(&request.user_info.username) {
        return Ok(());
    }
    check_namespace(request, resource, settings)?;
    check_size(request, resource.kind)?;
    metadata_size::check(request)?;
    if is_read_only(resource.kind, &settings.site) {
        let (there, here) = match settings.site {
            Site::Global => ("ZONE", "GLOBAL"),
            Site::Zone { .. } => ("GLOBAL", "ZONE"),
        };
        return Err(Refusal::forbidden(format!(
            "Operation not allowed. Kuma resources like {} can be updated or deleted only from the {there} control plane and not from a {here} control plane.",
            resource.kind
        )));
    }
    check_labels(request, resource, settings)
}

/// An object at the limit of etcd can be neither changed nor deleted, and would keep an address that is given to another one.
fn check_size(request: &AdmissionRequest, kind: Kind) -> Result<(), Refusal> {
    let has_address = kind == registry::DATAPLANE || kind == registry::MESH_SERVICE;
    if has_address && stored_len(&request.object) > ADDRESSED_LEN_MAX.max(stored_len(&request.old_object)) {
        return Err(Refusal::Denied(format!(
            "a {kind} may have {ADDRESSED_LEN_MAX} bytes, together with its metadata"
        )));
    }
    Ok(())
}

/// Whether this control plane only reads a kind, because another one provides it.
fn is_read_only(kind: Kind, site: &Site) -> bool {
    let provider = match site {
        Site::Global => KdsFlags::PROVIDED_BY_GLOBAL,
        Site::Zone { federated: true, .. } => KdsFlags::PROVIDED_BY_ZONE,
        Site::Zone { federated: false, .. } => return kind.read_only,
    };
    kind.read_only || !kind.kds.has(provider)
}

fn check_namespace(
    request: &AdmissionRequest,
    resource: &ResourceObject,
    settings: &AdmissionSettings,
) -> Result<(), Refusal> {
    let namespace = &request.namespace;
    let system = &settings.system_namespace;
    let is_written = request.operation != WriteOperation::Delete;
    if namespace.is_empty() || namespace == system {
        return Ok(());
    }
    match settings.site {
        Site::Global => Err(Refusal::Denied(format!(
            "on Global CP the policy can be created only in the system namespace:{system}"
        ))),
        Site::Zone { .. }
            if is_written && (resource.kind.system_namespace_only || concerns_zone(resource.kind, &resource.spec)) =>
        {
            Err(Refusal::Denied(format!(
                "resource type {} can be created only in the system namespace:{system}",
                resource.kind
            )))
        }
        Site::Zone { .. } if is_written && !settings.allows_user_addresses && has_addresses(request, resource) => {
            Err(Refusal::Denied(format!(
                "this {} is made by the control plane: change the Pod or the Service instead \
                 (runtime.kubernetes.allowUserAddresses)",
                resource.kind
            )))
        }
        // References to this kind name no namespace, so its author could take them.
        Site::Zone { .. }
            if is_written && !settings.allows_user_addresses && resource.kind == registry::MESH_MULTI_ZONE_SERVICE =>
        {
            Err(Refusal::Denied(format!(
                "resource type {} can be created only in the system namespace:{system} \
                 (runtime.kubernetes.allowUserAddresses)",
                resource.kind
            )))
        }
        Site::Zone { .. } => Ok(()),
    }
}

/// Whether a resource has addresses that Kubernetes gives out. Its writer could take or keep those of others.
fn has_addresses(request: &AdmissionRequest, resource: &ResourceObject) -> bool {
    let old = &request.old_object;
    let new = &request.object;
    let is_generated =
        [old, new].iter().any(|object| object["metadata"]["labels"][labels::MANAGED_BY] == "k8s-controller");
    let keeps_content = ["/spec", "/mesh", "/metadata/labels", "/metadata/annotations", "/metadata/ownerReferences"]
        .iter()
        .all(|part| old.pointer(part) == new.pointer(part));
    // Any write can delay those of the control plane. An object that waits for its finalizers counts as deleted already.
    let is_harmless = old == new || keeps_content && !old["metadata"]["deletionTimestamp"].is_null();
    !is_harmless && (resource.kind == registry::DATAPLANE || resource.kind == registry::MESH_SERVICE && is_generated)
}

/// Synced resources are read-only, and reserved labels must be known and have the values that the control plane computes.
fn check_labels(
    request: &AdmissionRequest,
    resource: &ResourceObject,
    settings: &AdmissionSettings,
) -> Result<(), Refusal> {
    let old = old_metadata(request);
    let stored = labels_of(&old);
    if !labels::check_writable_origin(resource.kind, &stored, &settings.site).is_empty() {
        let origin = stored.get(labels::ORIGIN).map_or("", String::as_str);
        return Err(Refusal::forbidden(format!(
            "Operation not allowed. This resource is synced from the {origin} control plane: change it there."
        )));
    }
    if request.operation == WriteOperation::Delete {
        return Ok(());
    }
    let mut given = resource.labels.clone();
    // Labels must not block the removal of finalizers, or the edits of generated objects that `check_namespace` allows.
    if old.deletion_timestamp.is_some() || stored.keys().any(|key| labels::is_set_by_controller(key)) {
        given.retain(|key, value| stored.get(key) != Some(value));
    }
    let name = request.namespace.as_str();
    let subject = LabelSubject {
        namespace: (!name.is_empty()).then_some(Namespace { name, is_system: name == settings.system_namespace }),
        ..LabelSubject::new(resource.kind, &resource.spec, &resource.mesh, &resource.meta.name)
    };
    let computed = labels::compute(&Labels::new(), &subject, &settings.site)
        .map_err(|error| Refusal::forbidden(error.to_string()))?;
    let mut violations = labels::check_known(&given);
    violations.append(labels::check_owned(&given, &computed, Some(&stored)));
    violations.into_result().map_err(|violations| Refusal::forbidden(format!("Operation not allowed. {violations}")))
}
