//! Keeps the usage of namespaces and tokens. It follows the changes of the store when a write is checked.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use model::kinds::dataplane::Registration;
use model::labels::{MANAGED_BY, NAMESPACE, ORIGIN, ORIGIN_GLOBAL, Site};
use model::registry::DATAPLANE;
use model::{Key, Labels, Resource, Spec};

use super::{Quota, QuotaExceeded, QuotaUsage, Tenant};
use crate::{Op, Revision, State, StatusChange, Txn};

/// Enforces the quotas of namespaces and tokens for one store. Clones share their counts. The default limits nothing.
#[derive(Clone, Debug, Default)]
pub struct QuotaTracker {
    namespace: Quota,
    token: Quota,
    /// Whether this is a global control plane. That decides which resources are copies.
    is_global: bool,
    /// Whether its writes are not real. Then refusals are not counted.
    is_for_draft: bool,
    counted: Arc<Mutex<Counted>>,
}

#[derive(Clone, Debug, Default)]
struct Counted {
    revision: Option<Revision>,
    usage: BTreeMap<Tenant, QuotaUsage>,
}

impl QuotaTracker {
    /// A tracker with these quotas for each namespace and each token.
    pub fn new(site: &Site, namespace: Quota, token: Quota) -> Self {
        Self { namespace, token, is_global: matches!(site, Site::Global), is_for_draft: false, counted: Arc::default() }
    }

    /// A tracker for a draft of this state. It has its own counts, because the store will have other changes in these revisions.
    #[must_use]
    pub fn for_draft(&self, base: &State) -> Self {
        let counted = self.counted.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let counted = if counted.revision <= Some(base.revision()) { counted } else { Counted::default() };
        Self { is_for_draft: true, counted: Arc::new(Mutex::new(counted)), ..self.clone() }
    }

    /// Whether it limits nothing.
    pub fn is_off(&self) -> bool {
        self.namespace.is_off() && self.token.is_off()
    }

    /// Checks each resource that a transaction puts. Nothing is reserved, so concurrent writes can exceed a limit together.
    ///
    /// # Errors
    /// The first limit that is exceeded.
    pub fn check(&self, state: &State, txn: &Txn) -> Result<(), QuotaExceeded> {
        if self.is_off() {
            return Ok(());
        }
        for op in &txn.ops {
            let Op::Put(put) = op else { continue };
            let stored = state.get(&put.key).map(Arc::as_ref);
            let status = match &put.status {
                StatusChange::Keep => stored.and_then(|stored| stored.status.as_ref()),
                StatusChange::Set(status) => Some(status),
            };
            let Some(tenant) = self.tenant(&put.key, &put.labels, status) else { continue };
            let replaced = stored.filter(|stored| self.tenant_of(stored).as_ref() == Some(&tenant));
            let freed = replaced.map(QuotaUsage::for_resource).unwrap_or_default();
            let growth = QuotaUsage::for_content(&put.labels, &put.spec, status).minus(freed);
            let quota = if matches!(tenant, Tenant::Token(_)) { &self.token } else { &self.namespace };
            quota.check(&tenant, self.usage(state, &tenant), growth).inspect_err(|refusal| {
                if !self.is_for_draft {
                    refusal.record();
                }
            })?;
        }
        Ok(())
    }

    /// `None` for copies, generated resources and the kinds of administrators: a quota never blocks a revocation.
    fn tenant(&self, key: &Key, labels: &Labels, status: Option<&Spec>) -> Option<Tenant> {
        let registration = status.and_then(Spec::get::<Registration>);
        if let Some(registration) = registration.filter(|registration| !registration.token_id.is_empty()) {
            return Some(Tenant::Token(registration.token_id.clone()));
        }
        let namespace = labels.get(NAMESPACE);
        let is_copy = labels.get(ORIGIN).is_some_and(|origin| (origin == ORIGIN_GLOBAL) != self.is_global);
        let is_written = key.kind.is_policy
            || key.kind.is_destination && !labels.contains_key(MANAGED_BY)
            || key.kind == DATAPLANE && namespace.is_none();
        let tenant = || namespace.cloned().map_or_else(|| Tenant::Mesh(key.mesh.to_string()), Tenant::Namespace);
        (is_written && !is_copy).then(tenant)
    }

    fn tenant_of(&self, resource: &Resource) -> Option<Tenant> {
        self.tenant(&resource.key, &resource.meta.labels, resource.status.as_ref())
    }

    /// The usage at `state` or later. All resources are counted only if the store no longer has the changes since the last call.
    fn usage(&self, state: &State, tenant: &Tenant) -> QuotaUsage {
        let Counted { revision, usage } = &mut *self.counted.lock().unwrap_or_else(PoisonError::into_inner);
        if *revision < Some(state.revision()) {
            if let Some(batches) = revision.and_then(|revision| state.since(revision)) {
                for change in batches.flat_map(|batch| &batch.changes) {
                    change.before.iter().for_each(|before| self.update(usage, before, QuotaUsage::minus));
                    change.after.iter().for_each(|after| self.update(usage, after, QuotaUsage::plus));
                }
            } else {
                usage.clear();
                state.iter().for_each(|resource| self.update(usage, resource, QuotaUsage::plus));
            }
            *revision = Some(state.revision());
        }
        usage.get(tenant).copied().unwrap_or_default()
    }

    fn update(
        &self,
        usage: &mut BTreeMap<Tenant, QuotaUsage>,
        resource: &Resource,
        combine: fn(QuotaUsage, QuotaUsage) -> QuotaUsage,
    ) {
        let Some(tenant) = self.tenant_of(resource) else { return };
        let total = combine(usage.remove(&tenant).unwrap_or_default(), QuotaUsage::for_resource(resource));
        if total != QuotaUsage::default() {
            usage.insert(tenant, total);
        }
    }
}
