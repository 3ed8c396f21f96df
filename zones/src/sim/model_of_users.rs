//! The reference model: records the resources that users wrote, and derives what each store must contain. The model knows
//! nothing about revisions, links or the names of copies.

use std::collections::{BTreeMap, BTreeSet};

use model::labels::{DISPLAY_NAME, ZONE};
use model::registry::{MESH, MESH_EXTERNAL_SERVICE, MESH_SERVICE, MESH_TIMEOUT, MESH_ZONE_ADDRESS, SECRET};
use model::{Kind, Resource};
use store::State;

/// The kinds that users write in the simulation. Meshes are written only on the global control plane. MeshServices and
/// MeshZoneAddresses are written in one zone and sent to the other zones, the addresses only while that zone is enabled.
/// MeshTimeouts and MeshExternalServices are written on both sides. A Secret is sent to
/// the zones when a MeshExternalService refers to it.
pub(super) const KINDS: [Kind; 6] =
    [MESH, MESH_SERVICE, MESH_ZONE_ADDRESS, MESH_TIMEOUT, MESH_EXTERNAL_SERVICE, SECRET];

/// A resource as a user sees it: the zone in which it was written (`None` for the global control plane), its kind and its name.
pub(super) type Written = (Option<usize>, Kind, String);

/// All resources that users wrote, each with the JSON of its spec.
#[derive(Clone, Debug, Default)]
pub(super) struct Model {
    pub(super) written: BTreeMap<Written, String>,
    pub(super) disabled: BTreeSet<usize>,
}

impl Model {
    /// Undoes the edits on `side` by restoring its part of the model from `earlier`. `side` is a zone, or `None` for the global
    /// control plane.
    pub(super) fn go_back(&mut self, side: Option<usize>, earlier: Self) {
        self.written.retain(|(author, ..), _| *author != side);
        self.written.extend(earlier.written.into_iter().filter(|((author, ..), _)| *author == side));
        if side.is_none() {
            self.disabled = earlier.disabled;
        }
    }

    /// The resources that the store of the global control plane must contain.
    pub(super) fn expected_in_global(&self) -> BTreeMap<Written, String> {
        self.written.clone()
    }

    /// Whether an external service of the global control plane refers to a Secret.
    fn refers(&self, secret: &str) -> bool {
        let reference = format!(r#""name":"{secret}""#);
        self.written.iter().any(|((author, kind, _), spec)| {
            *kind == MESH_EXTERNAL_SERVICE && author.is_none() && spec.contains(&reference)
        })
    }

    /// The resources that the store of a zone must contain.
    pub(super) fn expected_in_zone(&self, zone: usize) -> BTreeMap<Written, String> {
        let is_there = |(author, kind, name): &Written| match author {
            None => *kind != SECRET || self.refers(name),
            Some(author) if *author == zone => true,
            Some(author) => *kind == MESH_SERVICE || *kind == MESH_ZONE_ADDRESS && !self.disabled.contains(author),
        };
        self.written.iter().filter(|(written, _)| is_there(written)).map(|(w, s)| (w.clone(), s.clone())).collect()
    }
}

/// Reads the content of a store as a user sees it. `own` is the zone that the store belongs to; `None` for the global control
/// plane.
pub(super) fn seen(state: &State, zones: &[&str], own: Option<usize>) -> BTreeMap<Written, String> {
    let author = |resource: &Resource| match resource.label(ZONE) {
        Some(name) => zones.iter().position(|zone| *zone == name),
        None if resource.label("kuma.io/origin") == Some("zone") => own,
        None => None,
    };
    let name = |resource: &Resource| resource.label(DISPLAY_NAME).unwrap_or(&resource.key.name).to_owned();
    let of_kinds = KINDS.into_iter().flat_map(|kind| state.list_kind(kind));
    of_kinds.map(|r| ((author(r), r.key.kind, name(r)), r.spec.json().to_owned())).collect()
}
