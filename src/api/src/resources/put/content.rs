//! The labels and the spec that a `PUT` stores: those of its body, and what the control plane decides or keeps.

use model::kinds::dataplane::Dataplane;
use model::kinds::mesh_rollout::{CREATED_BY_WRITE, MeshRollout, STAGES, is_automatic};
use model::kinds::mesh_service::MeshService;
use model::kinds::mesh_traffic_permission::tighten_new_entries;
use model::kinds::mesh_trust::rollout::keep_rollout_labels;
use model::{Key, Labels, Resource, Spec, labels, registry};
use store::State;

use super::request::PutRequest;
use crate::request::call::Call;
use crate::resources::{mesh_defaults, readiness};
use crate::response::errors::Problem;

pub(super) struct Content {
    pub(super) labels: Labels,
    pub(super) spec: Spec,
    /// The warnings about differences from the body or the stored resource.
    pub(super) warnings: Vec<String>,
}

impl Content {
    pub(super) fn complete(request: &PutRequest<'_>) -> Result<Self, Problem> {
        let PutRequest { call, key, body, state, stored, .. } = *request;
        let title = request.title();
        let (labels, mut warnings) = keep_labels(request);
        let spec = mesh_defaults::fill_mode(call, key, body, state).map_err(|e| Problem::internal(title, e))?;
        let (spec, readiness_warnings) = prepare(key, &spec, stored, title)?;
        warnings.extend(readiness_warnings);
        let spec = tighten_permissions(call, state, key, spec, &mut warnings);
        Ok(Self { labels, spec, warnings })
    }
}

/// Adds the stored labels that a write does not remove, and returns the labels with the warnings about them.
fn keep_labels(request: &PutRequest<'_>) -> (Labels, Vec<String>) {
    let PutRequest { key, stored, .. } = *request;
    let mut labels = request.computed_labels.clone();
    let mut warnings = keep_rollout_labels(&mut labels, stored.map(|stored| &stored.meta.labels));
    labels::keep_apply_set(&mut labels, stored.map(|stored| &stored.meta.labels));
    if key.kind == registry::MESH && stored.is_some_and(|it| it.label(STAGES).is_some()) && !labels.contains_key(STAGES)
    {
        warnings.push(format!("this removes the label {STAGES}, so the changes of this mesh are no longer staged"));
    }
    if stored.is_some_and(is_automatic) {
        labels.insert(labels::MANAGED_BY.to_owned(), CREATED_BY_WRITE.to_owned());
    }
    (labels, warnings)
}

/// Sets the fields of a spec that the control plane decides, and returns the spec with the warnings about them.
fn prepare(key: &Key, spec: &Spec, stored: Option<&Resource>, title: &str) -> Result<(Spec, Vec<String>), Problem> {
    // Until the controller had restored the identities, callers would reject all instances of the service.
    if let Some(service) = spec.get::<MeshService>().filter(|service| service.identities.is_empty())
        && let Some(MeshService { state, identities, .. }) = stored.and_then(Resource::spec::<MeshService>)
        && !identities.is_empty()
    {
        let service = MeshService { state: state.clone(), identities: identities.clone(), ..service.clone() };
        return Ok((Spec::from_typed(service).map_err(|error| Problem::internal(title, error))?, Vec::new()));
    }
    let Some(mut dataplane) = spec.get::<Dataplane>().filter(|_| key.kind == registry::DATAPLANE).cloned() else {
        return Ok((spec.clone(), Vec::new()));
    };
    let prepared = readiness::prepare(key, &mut dataplane, stored.and_then(Resource::spec));
    let warnings = prepared.map_err(|violations| Problem::invalid(title, violations))?;
    Ok((Spec::from_typed(dataplane).map_err(|error| Problem::internal(title, error))?, warnings))
}

/// Rewrites the entries of permissions that neither this resource has yet, nor the policies that it rolls out.
fn tighten_permissions(call: &Call, state: &State, key: &Key, spec: Spec, warnings: &mut Vec<String>) -> Spec {
    let staged = spec.get::<MeshRollout>().into_iter().flat_map(|rollout| &rollout.policies);
    let staged = staged.filter_map(|policy| policy.key(&key.mesh, call.rollouts(state).system_namespace));
    let stored = staged.chain([key.clone()]).filter_map(|key| state.get(&key)).map(|stored| &stored.spec);
    let Some(tightened) = tighten_new_entries(&spec, stored) else { return spec };
    warnings.extend(tightened.warnings);
    tightened.spec
}
