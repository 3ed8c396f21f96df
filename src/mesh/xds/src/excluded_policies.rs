//! Runs a proxy without the policies that made it reject a resource.
//!
//! A proxy that rejects a resource keeps the last good version. It would get no later change of that resource, and
//! after a restart it would have no version at all: a listener, and so a service, would be missing. So the proxy gets
//! the configuration without the policy that caused the rejection. This ends when the policy, or another input of the
//! rejected resource, changes.
//!
//! The search for the policies to leave out generates many configurations. So it is a step of its own,
//! [`ExcludedPolicies::search`], and no change waits for it: until it ends, the proxy runs without the same policies as before.
//!
//! Exclusions only affect the proxy that rejected the resource. Policies that control access are never excluded: see
//! [`may_be_left_out`].

mod search;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{Key, registry};

use crate::names::controls_access;
use crate::policies::exclusion::may_be_left_out;
use crate::proxy_config::digest::{InputsHash, digest};
use crate::proxy_config::{ProxyConfig, ResourceType};
use crate::session::Rejection;
use crate::view::MeshView;
use crate::{ProxyCache, ProxyInputs, generate};

/// Maximum number of remembered rejections of a proxy. One policy can cause many. Each round of the search
/// adds at least one. With few, it would forget its first rounds and never end. Those of resources that control access are
/// forgotten last.
const REFUSALS_MAX: usize = 256;

/// The rejections of one proxy, and the policies that it runs without.
#[derive(Clone, Debug, Default)]
pub struct ExcludedPolicies {
    /// Oldest first.
    refusals: Vec<BlamedRejection>,
    excluded: BTreeSet<Key>,
    /// The policies that were excluded until the rejected resources changed.
    former: BTreeSet<Key>,
    /// The patches that the proxy has rejected and that cannot be left out, with their versions.
    rejected_patches: BTreeMap<Key, u64>,
    /// The entries of [`Self::refusals`] that the proxy would get again with all policies.
    reasons: Vec<BlamedRejection>,
    /// Whether the proxy must still be offered all policies once more.
    may_try: bool,
    /// What other resources had to do with the rejections in the last configuration, see [`BlamedRejection::obstacles`].
    obstacles: Option<InputsHash>,
    /// Whether the proxy is offered all policies at the moment.
    is_trying: bool,
    /// What `excluded` was searched for; `None` after a new rejection.
    searched_for: Option<InputsHash>,
    /// Whether a search must be started.
    needs_search: bool,
}

/// A rejected version of a resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlamedRejection {
    /// The resource, with the proxy's error message.
    pub rejection: Rejection,
    /// The resources that caused the rejection.
    pub causes: Arc<[Key]>,
}

impl BlamedRejection {
    fn is_in(&self, config: &ProxyConfig) -> bool {
        let wanted = config.get(self.rejection.ty, &self.rejection.name);
        wanted.is_some_and(|entry| entry.version == self.rejection.version) || self.rejection.is_of_trial(config)
    }

    /// Why a valid listener can be rejected in this configuration: whether another listener has its address, and which of the
    /// clusters that the message quotes exist.
    fn obstacles(&self, config: &ProxyConfig) -> Option<(bool, Vec<&str>)> {
        let Rejection { ty, name, version, message, .. } =
            Some(&self.rejection).filter(|it| it.ty.is_part_of_listeners())?;
        let mut others = config.resources(ResourceType::Listener).iter().filter(|other| other.resource.name != *name);
        let is_taken =
            *ty == ResourceType::Listener && others.any(|other| other.version.address_mark() == version.address_mark());
        Some((
            is_taken,
            message.split('\'').filter(|quoted| config.get(ResourceType::Cluster, quoted).is_some()).collect(),
        ))
    }
}

impl ExcludedPolicies {
    /// How many rejections it remembers.
    pub fn len(&self) -> usize {
        self.refusals.len()
    }

    /// Whether the proxy rejected nothing.
    pub fn is_empty(&self) -> bool {
        self.refusals.is_empty()
    }

    /// The policies that are missing in the last configuration of the proxy.
    pub fn excluded(&self) -> &BTreeSet<Key> {
        static NONE: BTreeSet<Key> = BTreeSet::new();
        if self.is_trying { &NONE } else { &self.excluded }
    }

    /// The policies that it ran without before. They may make the next versions invalid too.
    pub fn former(&self) -> &BTreeSet<Key> {
        &self.former
    }

    /// The unchanged patches that the proxy has rejected, and that cannot be left out. They make later versions invalid too.
    pub fn list_rejected_patches(&self, view: &MeshView) -> Vec<Key> {
        let is_unchanged = |key: &Key, version| view.resource(key).is_some_and(|patch| patch.meta.version == version);
        self.rejected_patches
            .iter()
            .filter(|(key, version)| is_unchanged(key, **version))
            .map(|(key, _)| key.clone())
            .collect()
    }

    /// The rejections because of which they are missing.
    pub fn reasons(&self) -> &[BlamedRejection] {
        &self.reasons
    }

    /// Records a rejection and its causes. Returns `true` when the proxy needs another configuration because of it.
    pub fn refused(&mut self, rejection: &Rejection, causes: &Arc<[Key]>) -> bool {
        let was_trying = std::mem::take(&mut self.is_trying);
        let mut of_resource = self.refusals.iter().map(|known| &known.rejection);
        let is_same_resource = |known: &Rejection| (known.ty, &known.name) == (rejection.ty, &rejection.name);
        let is_known = of_resource.clone().any(|known| is_same_resource(known) && known.version == rejection.version);
        // A rejection without a cause can only show that leaving out the causes of a former one did not help.
        if is_known || (causes.is_empty() && !of_resource.any(is_same_resource)) {
            return was_trying;
        }
        if self.refusals.len() == REFUSALS_MAX {
            let of_others = self.refusals.iter().position(|known| !controls_access(&known.rejection.name));
            self.refusals.remove(of_others.unwrap_or_default());
        }
        (self.may_try, self.searched_for, self.needs_search) = (true, None, true);
        self.refusals.push(BlamedRejection { rejection: rejection.clone(), causes: Arc::clone(causes) });
        true
    }

    /// The exclusions for a new stream of the proxy. It may be another process, in which the policies work.
    #[must_use]
    pub fn on_new_stream(&self) -> Self {
        let refusals = self.refusals.clone();
        let excluded = self.excluded.clone();
        let rejected_patches = self.rejected_patches.clone();
        Self { refusals, excluded, rejected_patches, searched_for: self.searched_for, may_try: true, ..Self::default() }
    }

    /// The proxy runs its configuration. Returns `true` when it must be offered all policies once more: the cause of
    /// a rejection can be temporary, such as an address that was still in use.
    pub fn try_again(&mut self) -> bool {
        self.is_trying = !self.reasons.is_empty() && std::mem::take(&mut self.may_try);
        self.is_trying
    }

    /// Whether all policies are left out only because the machine of the proxy has refused an address.
    pub fn waits_for_addresses(&self) -> bool {
        !self.reasons.is_empty() && self.reasons.iter().all(|reason| reason.rejection.is_about_address())
    }

    /// These addresses may be free now: [`Self::try_again`] offers the policies once more.
    pub fn retry_addresses(&mut self) {
        self.may_try |= self.waits_for_addresses();
    }

    /// The proxy accepted its last configuration completely. Returns `true` when exclusions end because of that.
    pub fn accepted(&mut self) -> bool {
        let was_trying = self.is_trying;
        self.rejected_patches.clear();
        if was_trying {
            *self = Self::default();
        }
        was_trying
    }

    /// The configuration of the proxy: as [`generate`], but without the policies that caused rejections. It generates at most two.
    pub fn generate(
        &mut self,
        view: &MeshView,
        inputs: &ProxyInputs,
        cache: &mut ProxyCache,
    ) -> Option<Arc<ProxyConfig>> {
        if self.refusals.is_empty() {
            return generate(view, inputs, cache);
        }
        let whole = generate(view, inputs, &mut ProxyCache::default())?;
        if !self.refusals.iter().any(|refusal| refusal.is_in(&whole)) {
            // The rejected versions are not generated any more.
            let former = if self.excluded.is_empty() { &mut self.former } else { &mut self.excluded };
            let former = std::mem::take(former);
            *self = Self { former, rejected_patches: std::mem::take(&mut self.rejected_patches), ..Self::default() };
            return generate(view, inputs, cache);
        }
        self.record_rejected_patches(view, &whole);
        if self.is_trying {
            return generate(view, inputs, cache);
        }
        // A policy may control access since it was changed.
        self.excluded.retain(|key| view.resource(key).is_some_and(|policy| may_be_left_out(policy)));
        self.reasons = self.reasons_in(&whole);
        let obstacles = digest(self.reasons.iter().map(|reason| reason.obstacles(&whole)).collect::<Vec<_>>());
        self.may_try |= self.obstacles.replace(obstacles).is_some_and(|former| former != obstacles);
        let reduced = self.generate_reduced(view, inputs, cache)?;
        self.needs_search = self.searched_for != Some(self.search_inputs(view, &whole, &reduced));
        Some(reduced)
    }

    /// Only a search that has found nothing to leave out shows that no other policy is the cause.
    fn record_rejected_patches(&mut self, view: &MeshView, whole: &ProxyConfig) {
        if self.searched_for.is_none() || !self.excluded.is_empty() {
            return;
        }
        let causes = self.refusals.iter().filter(|refusal| refusal.is_in(whole)).flat_map(|it| it.causes.iter());
        let patches = causes.filter(|key| key.kind == registry::MESH_PROXY_PATCH).filter_map(|key| view.resource(key));
        let kept = patches.filter(|patch| !may_be_left_out(patch));
        self.rejected_patches.extend(kept.map(|patch| (patch.key.clone(), patch.meta.version)));
    }

    /// The rejections of the configuration with all policies, for which some are left out. A policy that only turned out to be
    /// invalid in a later version of the same resource is among their causes.
    fn reasons_in(&self, whole: &ProxyConfig) -> Vec<BlamedRejection> {
        let reason = |BlamedRejection { rejection, causes }: &BlamedRejection| {
            let is_of_resource = |other: &&BlamedRejection| {
                (other.rejection.ty, &other.rejection.name) == (rejection.ty, &rejection.name)
            };
            let of_all_versions = self.refusals.iter().filter(is_of_resource).flat_map(|other| other.causes.iter());
            let further: BTreeSet<_> =
                of_all_versions.filter(|key| self.excluded.contains(key) && !causes.contains(key)).collect();
            let own = causes.iter().filter(|key| !key.kind.is_policy || self.excluded.contains(key));
            BlamedRejection { rejection: rejection.clone(), causes: own.chain(further).cloned().collect() }
        };
        let is_reason = |refusal: &&BlamedRejection| {
            refusal.is_in(whole) && refusal.causes.iter().any(|cause| self.excluded.contains(cause))
        };
        self.refusals.iter().filter(is_reason).map(reason).collect()
    }

    fn generate_reduced(
        &self,
        view: &MeshView,
        inputs: &ProxyInputs,
        cache: &mut ProxyCache,
    ) -> Option<Arc<ProxyConfig>> {
        if self.excluded.is_empty() {
            return generate(view, inputs, cache);
        }
        generate(&view.without(&self.excluded), inputs, cache)
    }

    /// The result of a search holds while the excluded policies are unchanged, and both configurations have the same rejected versions.
    fn search_inputs(&self, view: &MeshView, whole: &ProxyConfig, reduced: &ProxyConfig) -> InputsHash {
        let refused = self.refusals.iter().map(|refusal| (refusal.is_in(whole), refusal.is_in(reduced)));
        let versions = self.excluded.iter().map(|key| view.resource(key).map(|policy| policy.meta.version));
        digest((refused.collect::<Vec<_>>(), versions.collect::<Vec<_>>()))
    }

    /// Whether other policies may have to be left out, and no search for them was started.
    pub fn needs_search(&self) -> bool {
        self.needs_search
    }

    /// A copy for [`Self::search`] on another thread.
    #[must_use]
    pub fn start_search(&mut self) -> Self {
        self.needs_search = false;
        self.clone()
    }

    /// Finds the policies to leave out, unless the last result still holds. It can take seconds.
    pub fn search(&mut self, view: &MeshView, inputs: &ProxyInputs) {
        let Some(whole) = generate(view, inputs, &mut ProxyCache::default()) else { return };
        let current = |own: &Self| {
            let reduced = own.generate_reduced(view, inputs, &mut ProxyCache::default())?;
            Some(own.search_inputs(view, &whole, &reduced))
        };
        if !self.is_empty() && (self.searched_for.is_none() || self.searched_for != current(self)) {
            self.excluded = search::excluded(&self.refusals, view, inputs, &whole);
            self.searched_for = current(self);
        }
    }

    /// Takes the result from the copy, unless it is for other rejections. Returns `true` when the proxy needs another configuration.
    pub fn end_search(&mut self, searched: Self) -> bool {
        if self.refusals != searched.refusals {
            self.needs_search = !self.is_empty();
            return false;
        }
        let is_new = (self.searched_for, &self.excluded) != (searched.searched_for, &searched.excluded);
        (self.searched_for, self.excluded) = (searched.searched_for, searched.excluded);
        // The next configuration shows whether the view has changed meanwhile.
        self.needs_search &= !is_new;
        is_new
    }
}

#[cfg(test)]
mod tests;
