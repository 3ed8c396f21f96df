//! The answers of a zone to its global control plane about faults and propagation.

use std::sync::Arc;
use std::time::Duration;

use api_types::{PropagationTotal, UnappliedList};
use store::Revision;

use crate::error::StatusError;
use crate::faults::own::FaultCollector;
use crate::global_names::GlobalNames;
use crate::propagation::awaited::Awaited;
use crate::propagation::own::{PropagationCollector, WAIT_MAX};
use crate::propagation::replicas;
use crate::questions::filter::StatusFilter;
use crate::questions::zone_questions::ZonePropagationQuestion;

impl FaultCollector {
    /// Answers [`crate::ZoneFaultsQuestion`] and [`crate::FilteredZoneFaultsQuestion`].
    pub async fn report_faults_to_global(self: &Arc<Self>, filter: Option<StatusFilter>) -> UnappliedList {
        let mut list = self.collect_replica_faults_for(filter.as_ref()).await;
        let names = GlobalNames { state: &self.store.snapshot(), site: &self.site };
        list.all_mut().for_each(|item| *item = names.replace_item(std::mem::take(item)));
        for group in list.replicas.iter_mut().flat_map(|replica| &mut replica.credentials) {
            names.replace_origin(&mut group.resource);
        }
        list
    }
}

impl PropagationCollector {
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
        let mut total = replicas::collect(self, running, &awaited, wait, question.filter).await;
        let names = GlobalNames { state: &self.store.snapshot(), site: &self.site };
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
        for proxies in [&mut total.impact.offline, &mut total.impact.disconnected_pods, &mut total.impact.lost] {
            for mut proxy in std::mem::take(proxies) {
                names.replace_proxy(&proxy.mesh, &mut proxy.name);
                proxies.insert(proxy);
            }
        }
        Ok(total)
    }
}
