//! The manifest of a resource: its document without the fields and labels that the control plane sets.

use std::borrow::Cow;

use model::kinds::mesh_rollout::explain_unstageable;
use model::labels::{self, MANAGED_BY, Site, ZONE};
use model::{Key, Kind, Labels, Resource, Scope, crd, registry};
use rbac::AccessVerb;
use schemars::JsonSchema;
use serde::Serialize;
use serde_with::skip_serializing_none;

use crate::kinds;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::resources::read::TITLE;
use crate::resources::sources;
use crate::resources::writable::is_provided_elsewhere;
use crate::response::errors::Problem;
use crate::response::json;

/// A resource, and how this user can change it.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct ManifestReport {
    /// Absent if the resource does not exist.
    stored: Option<StoredManifest>,
    /// Why the user cannot change it here, and what to do instead.
    read_only: Option<String>,
    /// Whether Kubernetes stores it, so that it is changed with `kubectl`.
    kubernetes: bool,
    /// Whether a change can be rolled out in stages.
    stageable: bool,
    /// On Kubernetes, the system namespace, if objects of this kind have a namespace.
    system_namespace: Option<String>,
}

/// An existing resource.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct StoredManifest {
    /// A body for `PUT`. It is JSON in a string, because JavaScript rounds large numbers. A new status does not change it.
    manifest: String,
    /// The value for `If-Match`.
    revision: u64,
    /// All labels, including computed ones.
    labels: Labels,
    /// The status, as JSON in a string.
    status: Option<String>,
}

/// `GET /_schema`.
pub(super) async fn schema(call: Call) -> Answer {
    let kind = kinds::served_kind(TITLE, call.query.get("type").unwrap_or_default())?;
    Ok(json::response_of(crate::openapi::schemas::build_manifest_schema(kind).to_string()))
}

/// The kind with this name, unless it holds secrets.
pub(super) fn editable_kind(name: &str) -> Result<Kind, Problem> {
    let kind = kinds::served_kind(TITLE, name)?;
    if kind.admin_only {
        return Err(Problem::invalid_field(TITLE, "type", format!("a {kind} is not shown here: use kumactl get")));
    }
    Ok(kind)
}

/// `GET /_manifest`.
pub(super) async fn read(call: Call) -> Answer {
    let param = |name| call.query.get(name).unwrap_or_default();
    let kind = editable_kind(param("type"))?;
    let settings = call.settings();
    let key = Key::new(kind, if kind.scope == Scope::Mesh { param("mesh") } else { "" }, param("name"));
    call.check_read(&key)?;
    let state = call.state().await?;
    let kubernetes = call.api.preview.objects.is_some();
    let shown = state.get(&key).map(|stored| sources::redact_for_client(&call, stored)).transpose()?;
    let no_labels = Labels::new();
    let labels = shown.as_ref().map_or(&no_labels, |shown| &shown.meta.labels);
    let may_write = match state.get(&key) {
        Some(stored) => call.check_write(&state, &key, Some(&stored.spec)).is_ok(),
        None => call.permissions.check_some_verb(&[AccessVerb::Create], &key).is_ok(),
    };
    let obstacles = [
        (kubernetes && kind == registry::DATAPLANE, "It is generated from a Pod. Change the Pod instead."),
        (settings.read_only && !kubernetes, "The API of this control plane is read-only (apiServer.readOnly)."),
        (!may_write, "You may not change this resource. Sign in as a user who may."),
        (matches!(shown, Some(Cow::Owned(_))), "It has a private key that you may not read. Edit its original file."),
    ];
    let obstacle = obstacles.into_iter().find(|(applies, _)| *applies).map(|(_, why)| why.to_owned());
    Ok(json::response(&ManifestReport {
        stored: shown.as_deref().map(StoredManifest::new).transpose().map_err(|e| Problem::internal(TITLE, e))?,
        read_only: other_owner(kind, labels, &settings.site).or(obstacle),
        kubernetes,
        stageable: explain_unstageable(kind).is_none(),
        system_namespace: (kubernetes && crd::is_namespaced(kind)).then(|| settings.system_namespace.clone()),
    }))
}

impl StoredManifest {
    fn new(resource: &Resource) -> Result<Self, serde_json::Error> {
        let status = resource.status.as_ref().filter(|_| resource.key.kind.has_status);
        Ok(Self {
            manifest: history::render_manifest(resource)?.to_string(),
            revision: resource.meta.version,
            labels: resource.meta.labels.clone(),
            status: status.map(|status| status.json().to_owned()),
        })
    }
}

/// Who writes a resource, if it is not the users of this control plane.
fn other_owner(kind: Kind, labels: &Labels, site: &Site) -> Option<String> {
    if kind.read_only {
        return Some("Only the control plane writes this kind.".to_owned());
    }
    if let Some((route, _)) = labels::gateway_route(labels) {
        return Some(format!("It is generated from the Gateway API route {route}. Change that route instead."));
    }
    if let Some(controller) = labels.get(MANAGED_BY) {
        return Some(format!("It is generated by {controller}. Change its source instead."));
    }
    let is_foreign = is_provided_elsewhere(kind, site) || !site.is_origin_of(labels);
    let owner = match site {
        Site::Global => labels.get(ZONE).map_or_else(|| "a zone".to_owned(), |zone| format!("zone {zone}")),
        Site::Zone { federated: false, .. } => return None,
        Site::Zone { name, .. } => match labels.get(ZONE) {
            Some(zone) if zone != name => return Some(format!("It belongs to zone {zone}. Change it there.")),
            _ => "the global control plane".to_owned(),
        },
    };
    is_foreign.then(|| format!("It belongs to {owner}. Change it there."))
}

#[cfg(test)]
mod tests {
    use model::labels::ORIGIN;
    use model::registry::{MESH, MESH_SERVICE, MESH_TIMEOUT};

    use super::*;

    #[test]
    fn a_copy_says_where_it_is_edited() {
        let zone = |federated| Site::Zone { name: "east".to_owned(), federated, kubernetes: false };
        for (site, kind, labels, expected) in [
            (zone(false), MESH_TIMEOUT, vec![(ORIGIN, "global")], ""),
            (zone(true), MESH_TIMEOUT, vec![(ORIGIN, "zone"), (ZONE, "east")], ""),
            (zone(true), MESH_TIMEOUT, vec![(ORIGIN, "global")], "the global control plane"),
            (zone(true), MESH_TIMEOUT, vec![(ORIGIN, "zone"), (ZONE, "west")], "zone west"),
            (zone(true), MESH, vec![], "the global control plane"),
            (Site::Global, MESH_TIMEOUT, vec![], ""),
            (Site::Global, MESH_TIMEOUT, vec![(ORIGIN, "zone"), (ZONE, "west")], "zone west"),
            (zone(false), MESH_SERVICE, vec![(MANAGED_BY, "generator")], "generated"),
        ] {
            let labels = labels.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
            let owner = other_owner(kind, &labels, &site).unwrap_or_default();
            assert!(owner.contains(expected) && owner.is_empty() == expected.is_empty(), "{labels:?}: {owner}");
        }
    }
}
