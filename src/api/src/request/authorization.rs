//! The checks of rights that handlers share.

use model::kinds::mesh_rollout::MeshRollout;
use model::registry::grants_access;
use model::{Key, Spec};
use rbac::{AccessVerb, MeshFilter, Permissions};
use store::State;

use crate::request::call::Call;
use crate::response::errors::Problem;

impl Call {
    /// The meshes that the user may read as a whole.
    pub(crate) fn readable_meshes(&self) -> MeshFilter {
        self.permissions.select_meshes(&[AccessVerb::Read])
    }

    /// Checks that the user may read a resource, whether or not it exists.
    pub(crate) fn check_read(&self, key: &Key) -> Result<(), Problem> {
        Ok(self.permissions.check_stored(&AccessVerb::Read, key, &self.api.store.snapshot())?)
    }

    /// Checks that the user may replace the version in `state` with a `new` one, or delete it.
    pub(crate) fn check_write(&self, state: &State, key: &Key, new: Option<&Spec>) -> Result<(), Problem> {
        let namespace = self.api.store.namespace_of_copies();
        self.permissions.check_write(state, key, new, namespace)?;
        let rollouts = self.rollouts(state).list_writing(key).filter_map(|rollout| rollout.spec::<MeshRollout>());
        for staged in
            rollouts.flat_map(|it| &it.policies).filter(|it| it.key(&key.mesh, namespace).as_ref() == Some(key))
        {
            let decision = self.permissions.check_staged(state, &key.mesh, staged, namespace);
            decision.map_err(|denied| denied.explain("because this write would end a rollout of that version"))?;
        }
        Ok(())
    }

    /// Fails if the user has other rights in this state than the request has begun with.
    pub(crate) fn check_same_roles(&self, state: &State) -> Result<(), Problem> {
        if self.load_permissions(state) == *self.permissions {
            return Ok(());
        }
        Err(Problem::conflict("your roles have just changed: repeat the request"))
    }

    /// Checks the write of a role or binding in the state `after` its transaction. Other kinds pass.
    ///
    /// Administrators cannot remove their own role, so one remains who is known to be able to sign in.
    pub(crate) fn check_roles_after(&self, after: &State, key: &Key, title: &str) -> Result<(), Problem> {
        if !grants_access(key.kind) {
            return Ok(());
        }
        let mut violations = rbac::check_references(after, key);
        if self.permissions.sources().contains(key)
            && self.permissions.is_administrator()
            && !self.load_permissions(after).is_administrator()
        {
            violations.add(
                "subjects",
                "you would lose the role admin, and may be the last who has it: ask another administrator to do this",
            );
        }
        violations.into_result().map_err(|violations| Problem::invalid(title, violations))
    }

    fn load_permissions(&self, state: &State) -> Permissions {
        self.settings().load_permissions(&self.user, state)
    }
}
