//! The actor of a connected proxy. It passes requests and new views to its [`Session`], and sends the
//! responses.

mod busy_addresses;
mod certificates;
mod rejections;
mod replica;
mod responses;
mod startup;

use std::sync::Arc;
use std::time::Instant;

use actix::prelude::*;
use futures::stream::{StreamExt, once};
use model::{Timestamp, Unapplied, UnappliedReason};
use server::limits::rate_limited;
use store::Revision;
use tokio_stream::wrappers::WatchStream;
use tonic::Status;
use tracing::{debug, error, info};
use xds::session::{RequestKind, RevisionRange};
use xds::view::DataplaneEntry;
use xds::{ExcludedPolicies, MeshView, ProxyCache, ProxyConfig, ProxyInputs, ResourceType, Session};

use busy_addresses::AddressRetries;
use certificates::{ClockJumped, Readiness};
pub(crate) use replica::Delivery;
use startup::Startup;

use super::call_reports::CallReports;
use super::exchange_log::ExchangeLog;
use super::nacks::{Nacks, Queue};
use super::propagation_timer::PropagationTimer;
use super::self_check;
use crate::admission::{Admitted, ConnectionSlot, Grants, OwnDataplane, StreamToken, TokenHash, check_node};
use crate::ads::StreamCounts;
use crate::ads::request::{WireRequest, delta_request};
use crate::ads::request_reader::RequestReader;
use crate::ads::response_body::{Outgoing, OutgoingSender, short_status};
use crate::context::SharedContext;
use crate::health::is_end_of_file;
use crate::identities::{AdminCertificate, CertificateState};
use crate::insights::StreamInsight;
use crate::mesh::publisher::PublishedView;
use crate::when_woken::WhenWoken;

/// The newest view that affects this proxy.
struct Offered(Option<Arc<PublishedView>>);

/// The stream must end for this reason.
struct Ended(Status);

pub(crate) struct DataplaneActor {
    shared: Arc<SharedContext>,
    session: Session,
    delivery: Delivery,
    /// Ends the session's wait for clusters that warm.
    warming_timer: Option<SpawnHandle>,
    /// Runs while the session retains clusters or runtime keys.
    retention_timer: Option<SpawnHandle>,
    /// Whether it is in the queue for a permit to send large responses.
    awaits_write_permit: bool,
    address_retries: AddressRetries,
    out: OutgoingSender,
    inputs: ProxyInputs,
    cache: ProxyCache,
    /// Policies that the proxy runs without, because they caused a rejection.
    exclusions: ExcludedPolicies,
    /// Only a later stream with this token starts without them, and gets the same certificate.
    token_hash: TokenHash,
    newest: Option<Arc<PublishedView>>,
    /// The last configuration, and the number of its view.
    offered: Option<(u64, Arc<ProxyConfig>)>,
    /// What was last reported as not applied.
    unapplied: Option<Box<[Unapplied]>>,
    readiness: Readiness,
    startup: Startup,
    /// Whether the proxy came with the configuration of an earlier stream.
    is_resumed: bool,
    identity: CertificateState,
    admin: AdminCertificate,
    log: ExchangeLog,
    /// The newest answered revision that was reported to the publisher.
    answered: Option<u64>,
    rejections: Nacks,
    propagation_timer: PropagationTimer,
    /// What the proxy's token grants.
    grants: Grants,
    own_dataplane: OwnDataplane,
    /// The last Dataplane of a view that was found to be that of the proxy.
    checked_dataplane: Option<Arc<DataplaneEntry>>,
    /// For each queue, whether the causes of a rejection are being searched.
    is_diagnosing: [bool; Queue::ALL.len()],
    /// `None` for a zone ingress with a replica.
    call_reports: Option<CallReports>,
    counted: StreamCounts,
    /// Must be dropped last: the next stream of the proxy starts when the slot is free.
    slot: ConnectionSlot,
}

impl DataplaneActor {
    /// Starts the actor of an admitted stream.
    pub(crate) fn start(
        shared: &Arc<SharedContext>,
        admitted: Admitted,
        first: WireRequest,
        requests: RequestReader,
        out: OutgoingSender,
        counted: StreamCounts,
        delivery: Delivery,
    ) {
        let actor_shared = Arc::clone(shared);
        let is_replica = matches!(delivery, Delivery::ToReplica(_));
        let is_resumed = is_replica || first.has_initial_versions();
        // The actor continues the span `xds` in which its stream was admitted.
        shared.arbiters.spawn(tracing::Span::current(), move |ctx: &mut Context<Self>| {
            // First, so that a token that was revoked just now gets nothing.
            ctx.add_stream(WhenWoken::new(once(ended(Arc::clone(&actor_shared), admitted.token.clone()))));
            let requests = rate_limited(requests.into_stream(), format!("proxy {}", admitted.slot.id));
            ctx.add_stream(WhenWoken::new(once(futures::future::ready(Ok(first))).chain(requests)));
            ctx.add_stream(WhenWoken::new(WatchStream::new(admitted.slot.offers.clone()).map(Offered)));
            let clock_jumps = WatchStream::from_changes(background::watch_clock_jumps());
            ctx.add_stream(WhenWoken::new(clock_jumps.map(|()| ClockJumped)));
            metrics::gauge!("xds_streams_active").increment(1.0);
            if !admitted.slot.is_standby {
                let insight = StreamInsight::open(&actor_shared.settings, &admitted, is_resumed, Timestamp::now());
                actor_shared.insights.connected(insight);
            }
            let token_hash = admitted.token.hash();
            let exclusions = admitted.slot.publisher().exclusions(&admitted.slot.id.name, token_hash);
            Self {
                call_reports: matches!(delivery, Delivery::Direct)
                    .then(|| CallReports::open(&actor_shared, &admitted, is_resumed)),
                shared: actor_shared,
                session: Session::with_seed(Timestamp::now().as_microsecond().unsigned_abs()),
                delivery,
                warming_timer: None,
                retention_timer: None,
                awaits_write_permit: false,
                address_retries: AddressRetries::default(),
                out,
                inputs: ProxyInputs::for_delivery(&admitted.slot.id.name, admitted.metadata),
                cache: ProxyCache::default(),
                exclusions: if is_replica { ExcludedPolicies::default() } else { exclusions },
                token_hash,
                admin: AdminCertificate::default(),
                newest: None,
                offered: None,
                unapplied: None,
                readiness: Readiness::New,
                startup: Startup::Waiting,
                is_resumed,
                identity: CertificateState::default(),
                log: ExchangeLog::default(),
                answered: None,
                rejections: Nacks::default(),
                propagation_timer: PropagationTimer::default(),
                grants: admitted.grants,
                own_dataplane: admitted.dataplane,
                checked_dataplane: None,
                is_diagnosing: Default::default(),
                counted,
                slot: admitted.slot,
            }
        });
    }

    /// Ends the stream with a reason.
    fn end(&mut self, status: Status, ctx: &mut Context<Self>) {
        self.call_reports.iter_mut().for_each(CallReports::expect_end);
        let status = short_status(status);
        info!(proxy = %self.slot.id, %status, "stream ends");
        // A proxy that does not read responses sees the end of the stream without the reason.
        drop(self.out.try_send(Box::new(Outgoing::End(status))));
        ctx.stop();
    }

    /// Generates the configuration from the newest view and passes it to the session.
    fn generate(&mut self) {
        if !self.identity.may_generate() {
            return;
        }
        let Some(published) = self.newest.clone().filter(|published| self.may_use(published)) else { return };
        let started = Instant::now();
        let mut identity = self.identity.workload().cloned();
        if let Some(expected) = published.expected.clone() {
            (identity, self.inputs.admin) = (expected.identity, expected.admin);
        }
        let former_identity = std::mem::replace(&mut self.inputs.identity, identity);
        let excluded_len = self.exclusions.excluded().len();
        match self.exclusions.generate(published.view.for_proxy(&self.slot.id.name), &self.inputs, &mut self.cache) {
            Some(config) => {
                // Only now is it known whose calls it would report.
                self.call_reports.iter_mut().for_each(|reports| reports.start(&self.out));
                let former = self.offered.as_ref().map(|(_, former)| &**former);
                let is_changed = crate::metrics::record_generation(&config, former, started);
                if let Some(rebuilt) = published.rebuilt.as_ref().filter(|_| self.exclusions.is_empty()) {
                    let is_same_proxy = former_identity == self.inputs.identity;
                    self.verify(&published, rebuilt.for_proxy(&self.slot.id.name), &config, is_same_proxy);
                }
                self.propagation_timer.made(&published, started, is_changed);
                self.offered = Some((published.number, Arc::clone(&config)));
                // A revision counts as answered only with the certificate that it needs: the old CA is removed after that.
                let revision = self.offered_revision().filter(|_| self.identity.waits_for_issuer());
                let revision = revision.unwrap_or(published.revision.0);
                // Deleting a rejected policy affects the proxy, although it already runs without it.
                let is_unaltered = !is_changed && excluded_len == self.exclusions.excluded().len();
                if let Some(after) = self.offered_revision().filter(|after| is_unaltered && *after < revision) {
                    self.slot.publisher().unaltered(&self.slot, RevisionRange { after, upto: revision });
                }
                self.deliver(&published, revision, &config);
                self.report_unapplied(&config.unapplied);
            }
            None => {
                self.inputs.identity = former_identity;
                if let Delivery::ToReplica(feed) = &mut self.delivery {
                    feed.offer(&published.view, published.revision.0, &self.inputs, None);
                }
                self.close_to_callers(published.revision);
            }
        }
    }

    /// Without its Dataplane a proxy gets no changes, also none of permissions. So one with an identity stops taking connections.
    /// Its callers have lost its endpoints anyway.
    fn close_to_callers(&mut self, revision: Revision) {
        debug!(proxy = %self.slot.id, "the Dataplane of the proxy does not exist");
        let closes = self.inputs.identity.is_some();
        match self.offered.as_mut().filter(|_| closes) {
            Some((_, config)) => {
                *config = Arc::new(config.closed_to_callers());
                let closed = Arc::clone(config);
                self.session.offer(revision.0, closed);
            }
            None => self.session.pass(revision.0),
        }
        let message = "the Dataplane was deleted, or its host name is not resolved: the proxy gets no changes";
        self.report_unapplied(&[Unapplied::new(&self.slot.id.dataplane(), UnappliedReason::NoDataplane, message)]);
    }

    /// Reports what is not applied, why it gets no certificate, and the memory warning.
    fn report_unapplied(&mut self, unapplied: &[Unapplied]) {
        let key = self.slot.id.dataplane();
        let of_certificate = self.identity.problem().map(|(reason, message)| Unapplied::new(&key, reason, message));
        let of_memory = self.offered.as_ref().and_then(|(_, config)| config.memory_warning(&self.inputs.metadata));
        let of_memory = of_memory.map(|message| Unapplied::new(&key, UnappliedReason::HighMemoryUse, message));
        if let Some(new) =
            of_memory.as_ref().filter(|new| !self.unapplied.as_ref().is_some_and(|old| old.contains(new)))
        {
            tracing::warn!(proxy = %self.slot.id, "{}", new.message);
        }
        let of_replica = self.replica_problem().map(|why| Unapplied::new(&key, UnappliedReason::ReplicaDegraded, why));
        let all = || unapplied.iter().chain(&of_replica).chain(&of_certificate).chain(&of_memory);
        if !self.unapplied.as_ref().is_some_and(|reported| reported.iter().eq(all())) {
            let unapplied: Box<[_]> = all().cloned().collect();
            self.slot.publisher().unapplied(&self.slot, &unapplied);
            self.unapplied = Some(unapplied);
        }
    }

    /// Compares an incremental configuration with one generated from scratch, and reports differences.
    fn verify(&self, published: &PublishedView, rebuilt: &MeshView, config: &ProxyConfig, is_same_proxy: bool) {
        let anew = self_check::with_rebuilt(config, rebuilt, &self.inputs);
        let former = self.offered.as_ref().filter(|_| is_same_proxy);
        let untouched = self_check::with_former(config, former, published, &self.slot.id.name);
        for difference in [anew, untouched].into_iter().flatten() {
            self.shared.found_difference(difference.of);
            error!(proxy = %self.slot.id, of = difference.of, resource = difference.resource, "the incremental configuration is wrong");
        }
    }

    /// Reports the answered revision to the publisher, and message counts to the insight.
    fn report(&mut self) {
        self.shared.insights.exchanged(self.slot.stream, self.log);
        let (answered, rejections) = self.collect_answers();
        if answered == self.answered && rejections.is_none() {
            return;
        }
        self.answered = answered;
        self.slot.publisher().answered(&self.slot, answered.map(Revision), rejections);
        if let Some(revision) = answered {
            self.counted.start_permit = None;
            self.propagation_timer.answered(revision, &self.shared.commit_latency);
        }
    }

    fn receive(&mut self, request: WireRequest, ctx: &mut Context<Self>) {
        if let Err(refusal) = check_node(&self.slot.id, &request) {
            return self.end(refusal.into(), ctx);
        }
        if let Delivery::ToReplica(_) = self.delivery {
            return self.receive_report(&request.replica_report, ctx);
        }
        if let Some(report) = request.call_report {
            return match wire::decode_bounded(traffic::CallReport::default(), &report) {
                Ok(report) => self.receive_calls(report),
                Err(error) => self.end(error.into(), ctx),
            };
        }
        let Some(mut request) = delta_request(request) else { return };
        // Envoy's error message can quote a Secret, and everybody can read the message.
        if let Some(reason) = &mut request.error {
            let redactor = self.newest.as_ref().map(|published| self.inputs.redactor(&published.view));
            *reason = redactor.unwrap_or_default().mask_text(reason);
        }
        let heard = match self.session.request(&request) {
            Ok(heard) => heard,
            Err(reason) => return self.end(Status::resource_exhausted(reason.to_string()), ctx),
        };
        self.log.heard(request.ty, heard, Timestamp::now());
        let requests = match heard {
            RequestKind::Ack => &crate::metrics::ACKS,
            RequestKind::Nack => &crate::metrics::NACKS,
            RequestKind::Subscription | RequestKind::Stale => &crate::metrics::OTHER_REQUESTS,
        };
        requests.for_type(request.ty).increment(1);
        if self.session.only_queues(&request) {
            return;
        }
        if request.ty == ResourceType::Secret {
            self.note_secrets(&request.subscribe, ctx);
        }
        // A NACK adds to the list; an ACK of a fixed resource removes from it.
        if matches!(heard, RequestKind::Nack | RequestKind::Ack) {
            self.diagnose_rejections(ctx);
        }
        self.pump(ctx);
        self.retry_excluded(ctx);
    }

    fn receive_calls(&mut self, report: traffic::CallReport) {
        let (Some(reports), Some(newest)) = (&mut self.call_reports, self.slot.publisher().newest()) else { return };
        if let Some(own) = &self.checked_dataplane {
            reports.record(&newest.view, own, report);
            reports.update_request(&self.out);
        }
    }

    fn offer_newest(&mut self, ctx: &mut Context<Self>) {
        self.generate();
        // The new configuration may have dropped a rejected resource.
        self.diagnose_rejections(ctx);
        self.pump(ctx);
    }
}

/// Waits until the token no longer counts, or the control plane shuts down.
async fn ended(shared: Arc<SharedContext>, token: StreamToken) -> Ended {
    let _tracked = token.track_expiry(&shared);
    let error = shared.draining.run_until_cancelled(token.end(&shared)).await;
    Ended(error.map_or_else(|| Status::unavailable("the control plane is shutting down"), Status::from))
}

impl Actor for DataplaneActor {
    type Context = Context<Self>;
}

impl Drop for DataplaneActor {
    fn drop(&mut self) {
        metrics::gauge!("xds_streams_active").decrement(1.0);
        if std::thread::panicking() {
            metrics::counter!("actor_panics_total", "actor" => "dataplane").increment(1);
        }
        debug!(proxy = %self.slot.id, stream = self.slot.stream, "disconnected");
    }
}

impl StreamHandler<Result<WireRequest, Status>> for DataplaneActor {
    fn handle(&mut self, request: Result<WireRequest, Status>, ctx: &mut Self::Context) {
        match request {
            Ok(request) => self.receive(request, ctx),
            Err(status) => {
                self.slot.departure.is_closed_by_peer = is_end_of_file(&status);
                // The stream broke, so this end is not expected.
                self.call_reports = None;
                self.end(status, ctx);
            }
        }
    }

    fn finished(&mut self, ctx: &mut Self::Context) {
        self.slot.departure.is_closed_by_peer |= ctx.state().alive();
        ctx.stop();
    }
}

impl StreamHandler<Offered> for DataplaneActor {
    fn handle(&mut self, offered: Offered, ctx: &mut Self::Context) {
        let Offered(Some(published)) = offered else { return };
        let is_ready = self.is_ready_for(&published);
        let epoch = published.identity_epoch;
        let former = self.newest.replace(published);
        if is_ready {
            self.offer_newest(ctx);
        } else if former.is_some_and(|former| former.identity_epoch == epoch) {
            self.continue_certificates(ctx);
        } else {
            self.update_certificates(ctx);
        }
    }

    /// The stream of views ends only with the process.
    fn finished(&mut self, _: &mut Self::Context) {}
}

impl StreamHandler<Ended> for DataplaneActor {
    fn handle(&mut self, Ended(status): Ended, ctx: &mut Self::Context) {
        self.end(status, ctx);
    }

    fn finished(&mut self, _: &mut Self::Context) {}
}
