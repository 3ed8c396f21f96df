//! Sets of resources that are applied together, after kubectl's ApplySet. A label records the set, so that the next apply finds
//! the resources whose files were removed.

use std::collections::BTreeSet;

use api_types::{ApplySet, WriteRequest};
use model::defaults::is_default_policy;
use model::labels::{APPLY_SET, MANAGED_BY, Site, value_violations};
use model::registry::{DATAPLANE, KINDS, MESH, ZONE, by_name};
use model::{Key, Kind, Resource, Violations};
use rollouts::RolloutHome;
use serde_json::Value;
use store::State;

use crate::resources::admission::TITLE;
use crate::response::errors::Problem;

/// A missing file must not take proxies, meshes or zones with it.
fn can_join(kind: Kind) -> bool {
    !kind.read_only && ![DATAPLANE, MESH, ZONE].contains(&kind)
}

pub(super) fn check_request(WriteRequest { apply, set, .. }: &WriteRequest) -> Violations {
    let mut violations = Violations::new();
    let Some(set) = set else { return violations };
    if set.name.is_empty() || !value_violations(&set.name).is_empty() {
        violations.add("set.name", "must be 1 to 63 letters and digits, with `-`, `_` or `.` between them");
    }
    for name in set.claim.iter().filter(|name| !by_name(name).is_some_and(|kind| kind.is_policy)) {
        let hint = model::input::kind_hint(name);
        violations.add("set.claim", format!("{name:.100} is no kind of policy, such as MeshTrafficPermission{hint}"));
    }
    if set.prune && apply.is_empty() {
        violations.add("apply", "is empty, so the whole set would be pruned: delete its resources by name");
    }
    violations
}

/// Makes a document a member of the set. It takes a resource from another set only if it has the label itself.
pub(super) fn add_label(
    document: &mut Value,
    kind: Kind,
    set: &ApplySet,
    stored: Option<&Resource>,
) -> Result<(), Problem> {
    let labels = &document["labels"];
    if !can_join(kind) || !(labels.is_object() || labels.is_null()) {
        return Ok(());
    }
    let owner = labels[APPLY_SET].as_str().or_else(|| stored?.label(APPLY_SET));
    if let Some(other) = owner.filter(|owner| *owner != set.name) {
        let remedy = format!(
            "check the name of the set; to move it, give its document this label with the value {:?}",
            set.name
        );
        return Err(Problem::invalid_field(
            TITLE,
            format!("labels[{APPLY_SET:?}]"),
            format!("belongs to the set {other:?}: {remedy}"),
        ));
    }
    document["labels"][APPLY_SET] = set.name.as_str().into();
    Ok(())
}

/// The members of a set that are not among `kept`. Copies and generated resources can have inherited the label.
pub(super) fn list_pruned(state: &State, site: &Site, set: &ApplySet, kept: &BTreeSet<Key>) -> Vec<Key> {
    let all = KINDS.iter().copied().filter(|kind| can_join(*kind)).flat_map(|kind| state.list_kind(kind));
    let meshes = BTreeSet::from_iter(kept.iter().map(|key| &key.mesh));
    let is_claimed = |resource: &Resource| {
        let Key { kind, mesh, .. } = &resource.key;
        set.claim.iter().any(|name| name == kind.name) && meshes.contains(mesh) && !is_default_policy(resource)
    };
    let pruned = all.filter(|resource| {
        resource.label(APPLY_SET).map_or_else(|| is_claimed(resource), |name| name == set.name)
            && !kept.contains(&resource.key)
            && site.is_origin_of(&resource.meta.labels)
            && resource.label(MANAGED_BY).is_none()
            && resource.meta.owner.as_ref().is_none_or(|owner| owner.kind == MESH)
    });
    pruned.map(|resource| resource.key.clone()).collect()
}

/// The members of a set that a rollout has yet to create.
pub(super) fn list_unwritten(home: RolloutHome<'_>, set: &ApplySet) -> BTreeSet<Key> {
    let keys = home.list_open().flat_map(|(rollout, spec)| {
        let members = spec.policies.iter().filter(|policy| policy.labels.get(APPLY_SET) == Some(&set.name));
        members.filter_map(move |policy| policy.key(&rollout.key.mesh, home.system_namespace))
    });
    keys.filter(|key| home.state.get(key).is_none()).collect()
}
