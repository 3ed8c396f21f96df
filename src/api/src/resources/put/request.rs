//! A `PUT`, with the state in which it is checked.

use model::document::Submission;
use model::kinds::mesh_rollout::MeshRollout;
use model::kinds::references::{authority_secrets, has_own_authority};
use model::labels::{self, LabelSubject, Site};
use model::{Key, Labels, Resource, Spec, registry};
use store::State;

use crate::request::call::Call;
use crate::response::errors::Problem;

pub(super) const CREATE: &str = "Failed to create a resource";
pub(super) const UPDATE: &str = "Failed to update a resource";

pub(super) struct PutRequest<'a> {
    pub(super) call: &'a Call,
    pub(super) key: &'a Key,
    pub(super) body: &'a Submission,
    pub(super) state: &'a State,
    pub(super) site: &'a Site,
    /// The resource that the request replaces.
    pub(super) stored: Option<&'a Resource>,
    /// The labels of the body, with those that the control plane computes.
    pub(super) computed_labels: Labels,
    /// The MeshIdentity that keeps its generated authority in the Secret to which the request gives a new value.
    pub(super) signing_identity: Option<&'a Resource>,
}

impl<'a> PutRequest<'a> {
    pub(super) fn new(call: &'a Call, key: &'a Key, body: &'a Submission, state: &'a State) -> Result<Self, Problem> {
        let site = &call.settings().site;
        let stored = state.get(key).map(|stored| &**stored);
        let is_new_secret = key.kind == registry::SECRET && stored.is_none_or(|stored| stored.spec != body.spec);
        let signing_identity = is_new_secret.then(|| find_signing_identity(state, key)).flatten();
        Ok(Self {
            call,
            key,
            body,
            state,
            site,
            stored,
            computed_labels: compute_labels(key, body, site)?,
            signing_identity,
        })
    }

    /// The title of its errors.
    pub(super) fn title(&self) -> &'static str {
        if self.stored.is_some() { UPDATE } else { CREATE }
    }

    /// The rollout that `spec` starts, or starts again with another plan.
    pub(super) fn find_started<'s>(&self, spec: &'s Spec) -> Option<&'s MeshRollout> {
        let previous_plan = self.stored.and_then(Resource::spec).map(MeshRollout::hash_plan);
        spec.get::<MeshRollout>().filter(|rollout| Some(rollout.hash_plan()) != previous_plan)
    }
}

fn find_signing_identity<'a>(state: &'a State, secret: &'a Key) -> Option<&'a Resource> {
    let mut identities = state.in_mesh(registry::MESH_IDENTITY, &secret.mesh).map(|identity| &**identity);
    identities.find(|identity| has_own_authority(&identity.spec) && authority_secrets(identity).contains(secret))
}

fn compute_labels(key: &Key, body: &Submission, site: &Site) -> Result<Labels, Problem> {
    let mut own = body.labels.clone();
    own.retain(|key, _| !labels::COMPUTED.contains(&key.as_str()));
    labels::compute(&own, &LabelSubject::new(key.kind, &body.spec, &key.mesh, &key.name), site)
        .map_err(|error| Problem::invalid_because("Could not compute labels for a resource", error.to_string()))
}
