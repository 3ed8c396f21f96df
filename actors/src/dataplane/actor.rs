//! The actor of a connected proxy. The actor passes requests and new mesh views to its [`xds::Session`], and sends the
//! responses.
//!
//! This file contains the actor's state and message handlers. Each part of the state is defined in its own file in `actor/`,
//! together with the actor methods that work on that part.

mod authorization;
mod busy_addresses;
mod certificates;
mod exchange;
mod generation;
mod rejections;
mod replica;
mod startup;
mod status;

use std::sync::Arc;

use actix::prelude::*;
use futures::stream::{StreamExt, once};
use server::limits::rate_limited;
use tokio_stream::wrappers::WatchStream;
use tonic::Status;
use tracing::{debug, info};
use xds::session::RequestKind;
use xds::{ExcludedPolicies, ProxyInputs, ResourceType};

use authorization::Authorization;
use certificates::{Certificates, ClockJumped};
use exchange::Exchange;
use generation::Generator;
use rejections::Rejections;
pub(crate) use replica::Delivery;
use startup::Startup;
use status::ReportedStatus;

use super::call_reports::CallReports;
use crate::admission::{Admitted, ConnectionSlot, StreamCounts, StreamToken, check_node, is_end_of_file};
use crate::context::SharedContext;
use crate::insights::StreamInsight;
use crate::publisher::PublishedView;
use crate::transport::{Outgoing, OutgoingSender, RequestReader, WireRequest, delta_request, short_status};
use crate::when_woken::WhenWoken;

/// Message: the newest view that affects this proxy.
struct NewView(Option<Arc<PublishedView>>);

/// Message: the stream must end with this status.
struct EndStream(Status);

/// Serves one xDS stream. The actor is not restarted: when it stops or panics, the stream ends and the proxy reconnects.
pub(crate) struct DataplaneActor {
    shared: Arc<SharedContext>,
    /// Whether the Dataplane still belongs to this proxy.
    authorization: Authorization,
    /// The proxy's certificates, which must be issued before a configuration is generated.
    certificates: Certificates,
    /// Turns views into configurations.
    generator: Generator,
    /// Whether configurations go to Envoy directly, or through an ingress replica.
    delivery: Delivery,
    /// The xDS requests and responses.
    exchange: Exchange,
    /// The resources that Envoy has rejected, and the policies that caused the rejections.
    rejections: Rejections,
    /// Whether the proxy can answer calls yet.
    startup: Startup,
    /// The ACKs, NACKs and faults that were already reported to the mesh's publisher.
    status: ReportedStatus,
    /// Records the traffic statistics that the proxy reports; `None` for a zone ingress that uses an ingress replica.
    call_reports: Option<CallReports>,
    counted: StreamCounts,
    /// Must be dropped last, because freeing the slot lets the proxy's next stream start.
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
            // Register the token watcher before the other actix streams, so that a proxy whose token was just revoked gets no
            // configuration.
            ctx.add_stream(WhenWoken::new(once(wait_for_end(Arc::clone(&actor_shared), admitted.token.clone()))));
            let requests = rate_limited(requests.into_stream(), format!("proxy {}", admitted.slot.id));
            ctx.add_stream(WhenWoken::new(once(futures::future::ready(Ok(first))).chain(requests)));
            ctx.add_stream(WhenWoken::new(WatchStream::new(admitted.slot.offers.clone()).map(NewView)));
            let clock_jumps = WatchStream::from_changes(background::watch_clock_jumps());
            ctx.add_stream(WhenWoken::new(clock_jumps.map(|()| ClockJumped)));
            metrics::gauge!("xds_streams_active").increment(1.0);
            if !admitted.slot.is_standby {
                let insight =
                    StreamInsight::open(&actor_shared.settings, admitted.describe_stream(is_resumed), clock::now());
                actor_shared.insights.record_connect(insight);
            }
            let token_hash = admitted.token.hash();
            let exclusions = admitted.slot.publisher().exclusions(&admitted.slot.id.name, token_hash);
            Self {
                call_reports: matches!(delivery, Delivery::Direct)
                    .then(|| CallReports::open(&actor_shared, &admitted, is_resumed)),
                shared: actor_shared,
                authorization: Authorization::new(token_hash, admitted.grants, admitted.dataplane),
                certificates: Certificates::new(is_resumed),
                generator: Generator::new(ProxyInputs::for_delivery(&admitted.slot.id.name, admitted.metadata)),
                delivery,
                exchange: Exchange::new(out),
                rejections: Rejections::new(if is_replica { ExcludedPolicies::default() } else { exclusions }),
                startup: Startup::Waiting,
                status: ReportedStatus::default(),
                counted,
                slot: admitted.slot,
            }
        });
    }

    /// Ends the stream with a reason.
    fn end(&mut self, status: Status, ctx: &mut Context<Self>) {
        self.call_reports.iter_mut().for_each(CallReports::expect_end);
        let status = short_status(status);
        info!(proxy = %self.slot.id, %status, "closing the stream of a proxy");
        // A proxy that does not read responses sees the end of the stream without the reason.
        drop(self.exchange.out.try_send(Box::new(Outgoing::End(status))));
        ctx.stop();
    }

    fn receive(&mut self, request: WireRequest, ctx: &mut Context<Self>) {
        if let Err(refusal) = check_node(&self.slot.id, &request) {
            return self.end(refusal.into(), ctx);
        }
        if let Delivery::ToReplica(_) = self.delivery {
            return self.receive_report(&request.replica_report, ctx);
        }
        if let Some(report) = request.call_report {
            return match wire::decode_bounded(call_stats::CallReport::default(), &report) {
                Ok(report) => self.receive_calls(report),
                Err(error) => self.end(error.into(), ctx),
            };
        }
        let Some(mut request) = delta_request(request) else { return };
        if let Some(reason) = &mut request.error {
            *reason = self.generator.mask_secrets(reason);
        }
        let kind = match self.exchange.receive(&request) {
            Ok(kind) => kind,
            Err(status) => return self.end(status, ctx),
        };
        if self.exchange.session.only_queues(&request) {
            return;
        }
        if request.ty == ResourceType::Secret {
            self.record_subscribed_secrets(&request.subscribe, ctx);
        }
        // A NACK adds to the list of rejected resources, and the ACK of a corrected resource removes that resource from the
        // list.
        if matches!(kind, RequestKind::Nack | RequestKind::Ack) {
            self.diagnose_rejections(ctx);
        }
        self.send_responses(ctx);
        self.retry_excluded(ctx);
    }

    fn receive_calls(&mut self, report: call_stats::CallReport) {
        let (Some(reports), Some(newest)) = (&mut self.call_reports, self.slot.publisher().newest()) else { return };
        if let Some(own) = self.authorization.checked_dataplane() {
            let outbound = report.targets.iter().filter(|calls| calls.side() == call_stats::CallSide::Outbound);
            outbound.for_each(|calls| self.exchange.session.note_calls(&calls.port));
            reports.record(&newest.view, own, report);
            reports.update_request(&self.exchange.out);
        }
    }

    fn offer_newest(&mut self, ctx: &mut Context<Self>) {
        self.generate();
        // The new configuration may have dropped a rejected resource.
        self.diagnose_rejections(ctx);
        self.send_responses(ctx);
    }
}

/// Waits until the token is no longer valid, or the control plane shuts down.
async fn wait_for_end(shared: Arc<SharedContext>, token: StreamToken) -> EndStream {
    let _tracked = token.track_expiry(&shared);
    let error = shared.draining.run_until_cancelled(token.end(&shared)).await;
    EndStream(error.map_or_else(|| Status::unavailable("the control plane is shutting down"), Status::from))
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
                // The stream broke unexpectedly. Drop the call reports now, because `end` would record the disconnect as
                // expected.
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

impl StreamHandler<NewView> for DataplaneActor {
    fn handle(&mut self, offered: NewView, ctx: &mut Self::Context) {
        let NewView(Some(published)) = offered else { return };
        let are_certificates_current = self.certificates.are_current_for(&published, &self.slot.id.name);
        let epoch = published.identity_epoch;
        let previous = self.generator.newest.replace(published);
        if are_certificates_current {
            self.offer_newest(ctx);
        } else if previous.is_some_and(|previous| previous.identity_epoch == epoch) {
            self.continue_certificates(ctx);
        } else {
            self.update_certificates(ctx);
        }
    }

    /// The stream of views ends only with the process.
    fn finished(&mut self, _: &mut Self::Context) {}
}

impl StreamHandler<EndStream> for DataplaneActor {
    fn handle(&mut self, EndStream(status): EndStream, ctx: &mut Self::Context) {
        self.end(status, ctx);
    }

    fn finished(&mut self, _: &mut Self::Context) {}
}
