//! The second view that a mesh has during a rollout. It differs only in the policies of the rollout, and gets all other changes
//! at the same time as the first one. So endpoints, certificates and other policies are never staged.

use std::sync::Arc;

use model::kinds::mesh_rollout::{StageMembers, find_active, find_stop, list_changes};
use model::registry::MESH_ROLLOUT;
use model::{Change, Resource};

use super::{MeshView, Touched, fold};

/// The rollout that is in effect in this zone.
#[derive(Clone, Debug)]
pub struct StagedView {
    /// The MeshRollout as it was when its proxies last changed. They must acknowledge its version.
    pub rollout: Arc<Resource>,
    pub members: Arc<StageMembers>,
    /// The stored and the new version of each of its policies.
    pub changes: Arc<[Change]>,
    /// The view with these changes.
    pub view: Arc<MeshView>,
}

impl MeshView {
    pub fn staged(&self) -> Option<&StagedView> {
        self.staged.as_ref()
    }

    /// The rollout whose policies the proxy of this Dataplane gets.
    pub fn staged_for(&self, proxy: &str) -> Option<&StagedView> {
        self.staged().filter(|staged| staged.members.contains(proxy))
    }

    /// The view from which the configuration of this proxy is generated.
    pub fn for_proxy<'a>(self: &'a Arc<Self>, proxy: &str) -> &'a Arc<Self> {
        self.staged_for(proxy).map_or(self, |staged| &staged.view)
    }
}

/// Updates the staged view of `after`, which is `before` with these changes. Returns the further proxies that are affected.
pub(super) fn update(before: &MeshView, after: &mut MeshView, changes: &[Change]) -> Touched {
    after.staged = None;
    let mut touched = Touched::None;
    let mut follow = |previous: &StagedView| {
        let is_other =
            |it: &&Change| it.key.kind != MESH_ROLLOUT && previous.changes.iter().all(|own| own.key != it.key);
        let view;
        (view, touched) = fold::fold(&previous.view, &Vec::from_iter(changes.iter().filter(is_other).cloned()));
        Arc::new(view)
    };
    if !changes.iter().any(|change| change.key.kind == MESH_ROLLOUT || change.key.kind.is_policy) {
        after.staged = before.staged().map(|previous| StagedView { view: follow(previous), ..previous.clone() });
        return touched;
    }
    after.staged = find_rollout(after).map(|(rollout, members, changes)| {
        let has_same_policies = |previous: &&StagedView| {
            let [old, new] = [&previous.changes[..], &changes].map(|all| all.iter().map(|it| (&it.key, &it.after)));
            previous.rollout.key == rollout.key && old.eq(new)
        };
        let view = match before.staged().filter(has_same_policies) {
            Some(previous) if *previous.members == *members => {
                return StagedView { view: follow(previous), changes: changes.into(), ..previous.clone() };
            }
            Some(previous) => follow(previous),
            None => {
                let rollouts = after.list_kind(MESH_ROLLOUT);
                let removed = rollouts.map(|it| Change { key: it.key.clone(), before: None, after: None });
                Arc::new(fold::fold(after, &Vec::from_iter(removed.chain(changes.iter().cloned()))).0)
            }
        };
        StagedView { rollout: Arc::clone(rollout), members: Arc::new(members.clone()), changes: changes.into(), view }
    });
    let [old, new] = [before, after].map(|view| view.staged().map(|it| &it.members));
    if old.map(Arc::as_ptr) != new.map(Arc::as_ptr) {
        for members in old.into_iter().chain(new) {
            let names = members.proxies.iter().map(|name| name.as_str().into());
            touched = touched.or(if members.all { Touched::All } else { Touched::Some(names.collect()) });
        }
    }
    touched
}

/// The oldest rollout with proxies in this zone, unless the zone has stopped it. A direct write to one of its policies ends it here at once, before its
/// controller notices.
fn find_rollout(view: &MeshView) -> Option<(&Arc<Resource>, &StageMembers, Vec<Change>)> {
    let usable = view.list_kind(MESH_ROLLOUT).filter_map(|rollout| {
        let (spec, status) =
            find_active(rollout).filter(|_| find_stop(rollout, view.list_kind(MESH_ROLLOUT)).is_none())?;
        let spec = spec.for_current_stage(status);
        let members = status.members.get(&*view.settings.zone)?;
        let namespace = rollout.key.name.rsplit('.').next().filter(|_| view.settings.kubernetes && !rollout.is_local());
        let policies = spec.policies.iter().zip(&status.policies);
        Some((rollout, members, list_changes(&view.mesh, policies, namespace, |key| view.resource(key)).ok()?))
    });
    usable.min_by_key(|(rollout, ..)| rollout.meta.creation_time)
}
