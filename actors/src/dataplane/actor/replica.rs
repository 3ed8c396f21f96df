//! Delivers configurations to Envoy, directly or through an ingress replica. A zone ingress that uses a replica has two
//! dataplane actors. The actor in the control plane issues the certificates and records Envoy's ACKs and NACKs. The actor in
//! the replica talks to Envoy.

use std::sync::Arc;

use actix::prelude::*;
use model::FaultReason;
use tokio::sync::watch;
use xds::ProxyConfig;

use super::DataplaneActor;
use crate::ingress_feed::{ProgressReport, ReplicaFeed, fingerprint};
use crate::propagation::RejectedResource;
use crate::publisher::PublishedView;

/// How configurations reach Envoy.
pub(crate) enum Delivery {
    /// Envoy is connected to this control plane.
    Direct,
    /// An ingress replica is connected in place of Envoy. The session is not used.
    ToReplica(Box<ReplicaFeed>),
    /// This process is the ingress replica. Envoy's ACKs and NACKs are reported to the control plane through this channel.
    FromReplica(watch::Sender<ProgressReport>),
}

impl DataplaneActor {
    /// Passes a new configuration to the session, or to the ingress replica.
    pub(super) fn deliver(&mut self, published: &PublishedView, revision: u64, config: &Arc<ProxyConfig>) {
        match &mut self.delivery {
            Delivery::Direct => {}
            Delivery::ToReplica(feed) => {
                return feed.offer(
                    published.view.for_proxy(&self.slot.id.name),
                    revision,
                    &self.generator.inputs,
                    Some(config),
                );
            }
            Delivery::FromReplica(progress) => {
                let expected = published.expected.as_ref().and_then(|expected| expected.fingerprint);
                let differs = self.rejections.exclusions.is_empty() && expected != Some(fingerprint(config));
                progress.send_modify(|progress| progress.differs = differs);
            }
        }
        // On Kubernetes, a Service still receives calls after its MeshService is deleted, so keep removed clusters for a while.
        if published.view.settings().kubernetes {
            self.exchange.session.retain_clusters();
        }
        self.exchange.session.offer(revision, Arc::clone(config));
    }

    /// The revision of the last configuration that was offered to the session or to the ingress replica.
    pub(super) fn offered_revision(&self) -> Option<u64> {
        if let Delivery::ToReplica(feed) = &self.delivery {
            feed.offered_revision()
        } else {
            self.exchange.session.offered_revision()
        }
    }

    /// Returns the newest revision that Envoy has ACKed or NACKed, and the list of rejected resources if that list has changed.
    /// An ingress replica also forwards both to the control plane.
    pub(super) fn collect_answers(&mut self) -> (Option<u64>, Option<Arc<[RejectedResource]>>) {
        let answered = self.exchange.session.answered();
        let rejections = self.rejections.nacks.take_if_changed();
        if let Delivery::ToReplica(feed) = &mut self.delivery {
            self.shared.insights.record_lag(self.slot.stream, feed.behind_since());
            return (feed.answered(), feed.rejections.take());
        }
        if let Delivery::FromReplica(progress) = &self.delivery {
            progress.send_modify(|progress| {
                progress.is_listening = self.has_accepted_listeners();
                (progress.answered, progress.log) = (answered.unwrap_or(0), self.exchange.log);
                rejections.iter().for_each(|rejections| progress.set_rejections(rejections));
            });
        }
        (answered, rejections)
    }

    /// Records a progress report from the ingress replica.
    pub(super) fn receive_report(&mut self, json: &[u8], ctx: &mut Context<Self>) {
        let previous_problem = self.replica_problem();
        let Delivery::ToReplica(feed) = &mut self.delivery else { return };
        match feed.receive(json) {
            Ok(report) => self.exchange.log.take_counts(&report.log, clock::now()),
            Err(status) => return self.end(status, ctx),
        }
        if self.replica_problem() != previous_problem {
            self.generate();
        }
        self.send_responses(ctx);
    }

    /// Describes the problem with this proxy's ingress replica, if there is a problem.
    pub(super) fn replica_problem(&self) -> Option<(FaultReason, &'static str)> {
        let Delivery::ToReplica(feed) = &self.delivery else { return None };
        let version = self.generator.inputs.metadata.version.as_ref();
        feed.problem(version.is_none_or(|version| version.kuma_dp.version == model::version::VERSION))
    }
}
