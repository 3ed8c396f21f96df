//! Generates the configuration of the proxy from the newest view, and offers it for delivery.

use std::sync::Arc;

use model::{Fault, FaultReason};
use store::Revision;
use tokio::time::Instant;
use tracing::{debug, error};
use xds::session::RevisionRange;
use xds::{ProxyCache, ProxyConfig, ProxyInputs};

use super::{DataplaneActor, Delivery};
use crate::context::SharedContext;
use crate::dataplane::self_check;
use crate::identities::has_identity;
use crate::proxy_id::ProxyId;
use crate::publisher::PublishedView;

/// The inputs and the last result of configuration generation.
pub(super) struct Generator {
    /// The newest view that affects this proxy.
    pub(super) newest: Option<Arc<PublishedView>>,
    /// The metadata and the certificates of the proxy.
    pub(super) inputs: ProxyInputs,
    cache: ProxyCache,
    /// The sequence number of the last view that was used, and the configuration generated from that view.
    offered: Option<(u64, Arc<ProxyConfig>)>,
}

impl Generator {
    pub(super) fn new(inputs: ProxyInputs) -> Self {
        Self { newest: None, inputs, cache: ProxyCache::default(), offered: None }
    }

    /// A warning if the last configuration needs too much of Envoy's memory.
    pub(super) fn memory_warning(&self) -> Option<String> {
        self.offered.as_ref().and_then(|(_, config)| config.memory_warning(&self.inputs.metadata))
    }

    /// Masks the values of Secrets in an error message from Envoy, because every user can read such messages.
    pub(super) fn mask_secrets(&self, message: &str) -> String {
        let redactor = self.newest.as_ref().map(|published| self.inputs.redactor(&published.view));
        redactor.unwrap_or_default().mask_text(message)
    }

    /// Replaces the last configuration with a copy that accepts no inbound calls, and returns the copy. `None` if the proxy has
    /// no identity or no configuration.
    fn close_to_callers(&mut self) -> Option<Arc<ProxyConfig>> {
        let (_, config) = self.offered.as_mut().filter(|_| self.inputs.identity.is_some())?;
        *config = Arc::new(config.closed_to_callers());
        Some(Arc::clone(config))
    }

    /// If view verification is enabled, compares an incrementally generated configuration with a configuration generated from
    /// scratch, and logs the differences.
    fn verify(
        &self,
        shared: &SharedContext,
        id: &ProxyId,
        published: &PublishedView,
        config: &ProxyConfig,
        has_same_identity: bool,
    ) {
        let Some(rebuilt) = &published.rebuilt else { return };
        let from_scratch = self_check::compare_with_rebuilt(config, rebuilt.for_proxy(&id.name), &self.inputs);
        let previous = self.offered.as_ref().filter(|_| has_same_identity);
        let untouched = self_check::compare_with_previous(config, previous, published, &id.name);
        for difference in [from_scratch, untouched].into_iter().flatten() {
            shared.count_difference(difference.of);
            error!(proxy = %id, of = difference.of, resource = difference.resource, "the incremental configuration is wrong");
        }
    }
}

impl DataplaneActor {
    /// Generates the configuration from the newest view, and passes it to the session or to the ingress replica.
    pub(super) fn generate(&mut self) {
        if !self.certificates.identity.may_generate() {
            return;
        }
        let Some(published) = self.generator.newest.clone().filter(|published| self.may_use(published)) else { return };
        let started = Instant::now();
        let generator = &mut self.generator;
        let exclusions = &mut self.rejections.exclusions;
        let mut identity = self.certificates.identity.workload().cloned();
        if let Some(expected) = published.expected.clone() {
            identity = expected.identity;
            generator.inputs.admin = expected.admin;
        }
        let previous_identity = std::mem::replace(&mut generator.inputs.identity, identity);
        let excluded_len = exclusions.excluded().len();
        let view = published.view.for_proxy(&self.slot.id.name);
        let Some(config) = exclusions.generate(view, &generator.inputs, &mut generator.cache) else {
            generator.inputs.identity = previous_identity;
            if let Delivery::ToReplica(feed) = &mut self.delivery {
                feed.offer(&published.view, published.revision.0, &generator.inputs, None);
            }
            return self.handle_missing_dataplane(published.revision);
        };
        // Call reports are attributed to the Dataplane, so the proxy is asked for reports only once its Dataplane is in the
        // view.
        self.call_reports.iter_mut().for_each(|reports| reports.start(&self.exchange.out));
        let previous = generator.offered.as_ref().map(|(_, previous)| &**previous);
        let is_changed = crate::metrics::record_generation(&config, previous, started);
        if published.rebuilt.is_some() && exclusions.is_empty() {
            let has_same_identity = previous_identity == generator.inputs.identity;
            generator.verify(&self.shared, &self.slot.id, &published, &config, has_same_identity);
        }
        self.status.propagation_timer.record_generation(&published, started, is_changed);
        generator.offered = Some((published.number, Arc::clone(&config)));
        // Deleting an excluded policy counts as a change for the proxy, even though the generated configuration stays the same.
        let is_unaltered = !is_changed && excluded_len == exclusions.excluded().len();
        // Keep the previous revision number while the proxy waits for its new certificate. A CA rotation removes the old CA
        // once all proxies have ACKed the new revision. An early ACK could therefore remove the CA of a certificate still in
        // use.
        let revision = self.offered_revision().filter(|_| self.certificates.identity.waits_for_issuer());
        let revision = revision.unwrap_or(published.revision.0);
        if let Some(after) = self.offered_revision().filter(|after| is_unaltered && *after < revision) {
            self.slot.publisher().record_unaltered(
                &self.slot.id.name,
                self.slot.stream,
                RevisionRange { after, upto: revision },
            );
        }
        self.deliver(&published, revision, &config);
        self.report_unapplied(&config.unapplied);
    }

    /// Whether a configuration may be generated from a view. Returns `false` if the Dataplane in the view belongs to another
    /// proxy, or if the view assigns the proxy an identity for which the proxy has no certificate. In both cases a newer view
    /// will follow.
    fn may_use(&mut self, published: &PublishedView) -> bool {
        let id = &self.slot.id;
        let Some(entry) = published.view.dataplane(&id.name) else { return true };
        if self.certificates.identity.workload().is_none() && has_identity(&published.view, &id.name) {
            return false;
        }
        self.authorization.check_in_view(&self.shared, id, published, entry)
    }

    /// Handles a proxy whose Dataplane is missing from the view. Such a proxy gets no more updates, so it would keep enforcing
    /// outdated traffic permissions. If the proxy has a workload identity, it is therefore told to stop accepting connections.
    /// Callers have already lost the proxy as an endpoint.
    fn handle_missing_dataplane(&mut self, revision: Revision) {
        debug!(proxy = %self.slot.id, "the Dataplane of the proxy does not exist");
        match self.generator.close_to_callers() {
            Some(closed) => self.exchange.session.offer(revision.0, closed),
            None => self.exchange.session.pass(revision.0),
        }
        let message = "the Dataplane was deleted, or its host name is not resolved: the proxy gets no changes";
        self.report_unapplied(&[Fault::new(&self.slot.id.dataplane(), FaultReason::NoDataplane, message)]);
    }
}
