//! The answers of a zone to its global control plane about faults and propagation.

use std::time::Duration;

use api_types::{NamedResource, PropagationTotal, UnappliedList, UnappliedStatus};
use model::{Key, Resource, registry};
use store::{Revision, State};

use crate::propagation::own::{Awaited, WAIT_MAX};
use crate::propagation::replicas;
use crate::questions::filter::StatusFilter;
use crate::questions::zone_questions::ZonePropagationQuestion;
use crate::service::{StatusError, StatusService};

impl StatusService {
    /// The name that a resource of this zone has at the global control plane.
    pub fn name_at_global(&self, resource: &Resource) -> String {
        zones::flow::name_at_global(resource, self.site.zone().unwrap_or_default())
    }

    /// Answers [`crate::ZoneFaultsQuestion`] and [`crate::FilteredZoneFaultsQuestion`].
    pub async fn report_faults_to_global(&self, filter: Option<StatusFilter>) -> UnappliedList {
        let mut list = self.collect_replica_faults_for(filter.as_ref()).await;
        let names = GlobalNames { state: &self.store.snapshot(), status: self };
        list.all_mut().for_each(|item| *item = names.replace_item(std::mem::take(item)));
        for group in list.replicas.iter_mut().flat_map(|replica| &mut replica.credentials) {
            names.replace_origin(&mut group.resource);
        }
        list
    }

    /// Answers a question with a revision of this zone's store.
    ///
    /// # Errors
    /// If this control plane serves no proxies.
    pub async fn report_propagation_to_global(
        &self,
        question: ZonePropagationQuestion,
    ) -> Result<PropagationTotal, StatusError> {
        let running = self.running.as_ref().ok_or(StatusError::NoProxies)?;
        let awaited = if question.newest { Awaited::Newest } else { Awaited::Revision(Revision(question.revision)) };
        let wait = Duration::from_millis(question.wait_ms).min(WAIT_MAX);
        let mut total = replicas::collect(self, &**running, &awaited, wait, question.filter).await;
        let names = GlobalNames { state: &self.store.snapshot(), status: self };
        for proxies in &mut total.propagation.acknowledged_by {
            for name in proxies.altered.iter_mut().chain(&mut proxies.undetermined) {
                names.replace_proxy(&proxies.mesh, name);
            }
        }
        for proxy in &mut total.propagation.pending {
            names.replace_proxy(&proxy.mesh, &mut proxy.name);
        }
        for proxy in &mut total.propagation.rejected {
            names.replace_proxy(&proxy.mesh, &mut proxy.name);
            proxy.origins.iter_mut().for_each(|origin| names.replace_origin(origin));
        }
        for items in [&mut total.impact.unapplied, &mut total.impact.warnings] {
            *items = std::mem::take(items).into_iter().map(|item| names.replace_item(item)).collect();
        }
        for proxies in [&mut total.impact.offline, &mut total.impact.disconnected_pods] {
            for mut proxy in std::mem::take(proxies) {
                names.replace_proxy(&proxy.mesh, &mut proxy.name);
                proxies.insert(proxy);
            }
        }
        Ok(total)
    }
}

/// Replaces names of the zone by those at the global control plane. Resources that were deleted meanwhile keep theirs.
pub struct GlobalNames<'a> {
    pub state: &'a State,
    pub status: &'a StatusService,
}

impl GlobalNames<'_> {
    /// Replaces the names of the proxy and of the origins.
    pub fn replace_item(&self, mut item: UnappliedStatus) -> UnappliedStatus {
        self.replace_proxy(&item.mesh, &mut item.dataplane);
        item.origins.iter_mut().for_each(|origin| self.replace_origin(origin));
        item
    }

    /// The key in this zone of a resource of the global control plane, also if it was deleted recently.
    pub(crate) fn find_copy(&self, key: &Key) -> Option<Key> {
        let changes = self.state.recent_batches().flat_map(|batch| batch.changes.iter());
        let former = changes.filter(|it| it.key.kind == key.kind && it.key.mesh == key.mesh).flat_map(|it| &it.before);
        let mut all = self.state.in_mesh(key.kind, &key.mesh).chain(former);
        all.find(|it| self.status.name_at_global(it) == *key.name).map(|it| it.key.clone())
    }

    fn replace_proxy(&self, mesh: &str, name: &mut String) {
        self.replace(&Key::new(registry::DATAPLANE, mesh, name), name);
    }

    fn replace_origin(&self, origin: &mut NamedResource) {
        if let Some(kind) = registry::by_name(&origin.kind) {
            self.replace(&Key::new(kind, &origin.mesh, &origin.name), &mut origin.name);
        }
    }

    fn replace(&self, key: &Key, name: &mut String) {
        if let Some(resource) = self.state.get(key).filter(|_| key.kind != registry::ZONE) {
            *name = self.status.name_at_global(resource);
        }
    }
}
