//! Passes changes of MeshIdentities and MeshTrusts on to the proxies, and to the default permission.

use std::sync::Arc;

use model::defaults::security::is_default_permission;
use model::kinds::mesh_identity::SelectedProxies;
use model::kinds::references::authority_secrets;
use model::registry::MESH_TRAFFIC_PERMISSION;
use model::{Key, Resource};

use super::Fold;
use crate::view::fold::transition::MeshTransition;
use crate::view::identities::{Trust, identity_of, trusted_cas};
use crate::view::{MeshView, Touched};

impl Fold<'_> {
    pub(super) fn identity(&mut self, key: &Key, after: Option<&Arc<Resource>>) {
        let had_identities = !self.view.identities.is_empty();
        let gone = match after {
            Some(after) => self.view.identities.insert(Arc::clone(&key.name), Arc::clone(after)),
            None => self.view.identities.remove(&key.name),
        };
        if had_identities == self.view.identities.is_empty() {
            self.stale.extend(self.view.destinations.remote().cloned());
        }
        let is_same = gone.as_ref().is_some_and(|gone| {
            after.is_some_and(|after| {
                gone.spec == after.spec && gone.status == after.status && gone.meta.labels == after.meta.labels
            })
        });
        if is_same {
            return;
        }
        self.refresh_default_permission();
        self.are_egresses_stale = true;
        self.for_scopes.identities = true;
        // Whether a Secret belongs to the control plane depends on the MeshIdentities.
        for secret in gone.iter().chain(after).flat_map(|identity| authority_secrets(identity)) {
            self.secret(&secret);
        }
        // Both the previous and the new dataplanes of the identity are affected.
        for entry in self.view.dataplanes.iter() {
            let has = |view: &MeshView| {
                identity_of(&view.identities, &entry.labels).is_some_and(|identity| identity.key == *key)
            };
            if has(self.before) || has(&self.view) {
                self.touched.add(entry.name());
            }
        }
    }

    pub(super) fn trust(&mut self, key: &Key, after: Option<&Arc<Resource>>) {
        let after = after.map(Trust::read);
        let problem = after.as_ref().and_then(|trust| trust.problem.clone());
        let before = match after {
            Some(after) => self.view.trusts.insert(Arc::clone(&key.name), Arc::new(after)),
            None => self.view.trusts.remove(&key.name),
        };
        let cas = trusted_cas(&self.view.trusts);
        // Proxies report the problem with their secrets, which they make again when this is another `Arc`.
        if cas != *self.view.trusted_cas || problem != before.and_then(|trust| trust.problem.clone()) {
            self.view.trusted_cas = Arc::new(cas);
            self.touched = Touched::All;
        }
        self.view.invalid.extend(problem.map(|why| (key.clone(), why)));
    }

    /// Each proxy must acknowledge each step, so all are affected while one is in progress.
    pub(super) fn refresh_transition(&mut self) {
        let after = MeshTransition::read(&self.view);
        if after == *self.view.transition {
            return;
        }
        let before = std::mem::replace(&mut self.view.transition, Arc::new(after));
        let after = &self.view.transition;
        self.are_egresses_stale = true;
        self.for_scopes.identities = true;
        if before.is_in_progress() || after.is_in_progress() {
            self.touched = Touched::All;
        }
        for entry in self.view.dataplanes.iter() {
            if self.before.find_transition(entry) != self.view.find_transition(entry) {
                self.touched.add(entry.name());
            }
        }
    }

    /// Reads the default permission again, because it does not apply to the proxies that the identities of users select.
    pub(super) fn refresh_default_permission(&mut self) {
        let selected =
            SelectedProxies::read(&self.view.mesh, |key| self.view.resource(key)).with(self.view.identities());
        if selected == *self.view.selected_proxies {
            return;
        }
        self.view.selected_proxies = Arc::new(selected);
        let permissions = self.view.list_kind(MESH_TRAFFIC_PERMISSION).filter(|it| is_default_permission(it));
        for permission in Vec::from_iter(permissions.cloned()) {
            self.set_policy(&permission.key, Some(&permission));
        }
    }
}
