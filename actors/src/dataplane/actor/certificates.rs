//! Obtains and renews the certificates of a proxy. The proxy's first configuration is not sent until the certificates are
//! issued.

use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use futures::future::Either;
use model::Kri;
use model::registry::MESH_IDENTITY;
use store::State;
use xds::view::DataplaneEntry;

use super::DataplaneActor;
use crate::identities::{AdminCertificate, CertificateAction, CertificateRequest, CertificateState, IdentityNeed};
use crate::insights::mtls;
use crate::publisher::PublishedView;

/// Maximum length of an SDS secret name that is accepted from a proxy. The length is limited because the name is copied into
/// each of the proxy's clusters. The identifier (KRI) of a MeshIdentity never exceeds this limit.
const SECRET_NAME_LEN_MAX: usize = 512;

/// How long a new proxy waits for a mesh view that contains its Dataplane. No such view arrives if the Dataplane's host name
/// cannot be resolved.
const VIEW_TIMEOUT: Duration = Duration::from_secs(2);

/// The progress of a proxy toward being ready to receive configurations.
#[derive(Debug)]
enum Readiness {
    /// The certificates were not checked yet.
    New,
    /// The proxy waits for a permit to get its certificates and its first configuration.
    AwaitsPermit,
    /// The proxy does not have its first certificates yet.
    Uncertified,
    /// The proxy receives configurations. The value records the inputs of the last successful certificate check:
    /// [`PublishedView::identity_epoch`] and the Dataplane. `None` if the certificates must be checked again.
    Ready(Option<(u64, Arc<DataplaneEntry>)>),
}

/// The workload identity and the admin certificate of the proxy.
pub(super) struct Certificates {
    pub(super) identity: CertificateState,
    admin: AdminCertificate,
    readiness: Readiness,
    /// Whether the proxy already has a configuration from an earlier stream. After the store was restored, such a proxy gets no
    /// new configuration until the stored endpoints are up to date.
    is_resumed: bool,
}

impl Certificates {
    pub(super) fn new(is_resumed: bool) -> Self {
        Self {
            identity: CertificateState::default(),
            admin: AdminCertificate::default(),
            readiness: Readiness::New,
            is_resumed,
        }
    }

    /// Whether a configuration can be generated from a view without checking the certificates again. Renewal has its own timer.
    pub(super) fn are_current_for(&self, published: &PublishedView, proxy: &str) -> bool {
        let Readiness::Ready(Some((epoch, entry))) = &self.readiness else { return false };
        let own = published.view.dataplane(proxy);
        *epoch == published.identity_epoch && own.is_some_and(|own| entry.is_same_for_proxy(own))
    }

    /// Whether the proxy's first configuration is waiting for a certificate or a start permit.
    fn is_waiting(&self) -> bool {
        match self.readiness {
            Readiness::Uncertified => self.identity.waits_for_issuer() || !self.admin.is_settled(),
            Readiness::AwaitsPermit => true,
            Readiness::New | Readiness::Ready(_) => false,
        }
    }

    /// Updates the readiness after the certificates were checked. Returns whether a configuration may be generated.
    fn update_readiness(&mut self, newest: Option<&PublishedView>, proxy: &str) -> bool {
        let has_all = self.identity.may_generate() && self.admin.is_settled();
        if has_all || matches!(self.readiness, Readiness::Ready(_)) {
            let certified = newest.filter(|_| self.identity.is_complete() && self.admin.is_settled());
            let checked = certified.and_then(|it| Some((it.identity_epoch, Arc::clone(it.view.dataplane(proxy)?))));
            self.readiness = Readiness::Ready(checked);
        }
        has_all
    }
}

/// Message: the system clock has jumped. The certificate may now be not yet valid, or may expire before its renewal timer
/// fires.
pub(super) struct ClockJumped;

impl StreamHandler<ClockJumped> for DataplaneActor {
    fn handle(&mut self, _: ClockJumped, ctx: &mut Self::Context) {
        self.continue_certificates(ctx);
    }
}

impl DataplaneActor {
    /// Checks whether the proxy has the correct workload certificate, and requests a new certificate if not.
    fn renew_identity(&mut self, state: &State, ctx: &mut Context<Self>) {
        let need = IdentityNeed::determine(state, &self.slot.id, &self.shared.settings, &self.authorization.grants);
        if let IdentityNeed::Leaving { .. } = need {
            let earlier = self.shared.certificate_issuer.find_valid(&self.slot.id, self.authorization.token_hash);
            self.certificates.identity.resume(earlier);
        }
        let mut action = self.certificates.identity.step(need, clock::now());
        if let CertificateAction::Issue(wanted) = action {
            action = self.issue(wanted, ctx);
        }
        if !self.certificates.identity.may_generate() && self.certificates.identity.problem().is_some() {
            self.report_unapplied(&[]);
        }
        if let (CertificateAction::Ready, Some(due)) = (action, self.certificates.identity.due_in(clock::now())) {
            let timer = ctx.run_later(due, |actor, ctx| actor.update_certificates(ctx));
            if let Some(old) = self.certificates.identity.timer.replace(timer) {
                ctx.cancel_future(old);
            }
        }
    }

    /// Requests a workload certificate. Most certificates are issued immediately. Otherwise, all of the proxy's certificates
    /// are checked again when the requested certificate arrives.
    fn issue(&mut self, wanted: Box<CertificateRequest>, ctx: &mut Context<Self>) -> CertificateAction {
        let shared = Arc::clone(&self.shared);
        let id = self.slot.id.clone();
        let token = self.authorization.token_hash;
        let mut issuing = Box::pin(async move { shared.certificate_issuer.issue(&id, token, *wanted).await });
        let result = match futures::FutureExt::now_or_never(&mut issuing) {
            Some(Some(issued)) => return self.certificates.identity.accept(issued),
            Some(None) => Either::Left(std::future::ready(None)),
            None => Either::Right(issuing),
        };
        ctx.spawn(result.into_actor(self).map(|result, actor, ctx| {
            actor.certificates.identity.issued(result);
            actor.continue_certificates(ctx);
        }));
        CertificateAction::Waiting
    }

    /// Records which certificate a reconnecting proxy already has, based on the SDS secrets that the proxy subscribes to. The
    /// proxy can then keep using that certificate if a new one cannot be issued.
    pub(super) fn record_subscribed_secrets(&mut self, names: &[Arc<str>], ctx: &mut Context<Self>) {
        let is_own = |kri: &Kri| kri.kind == MESH_IDENTITY && kri.mesh == self.slot.id.mesh;
        let short = names.iter().filter(|name| name.len() <= SECRET_NAME_LEN_MAX);
        if short
            .filter_map(|name| Kri::parse(name))
            .find(is_own)
            .is_some_and(|kri| self.certificates.identity.record_existing_certificate(kri))
        {
            self.continue_certificates(ctx);
        }
    }

    /// Requests a certificate for the admin listener when the address of the proxy or the CA has changed.
    fn renew_admin_certificate(&mut self, state: &State, ctx: &mut Context<Self>) {
        let Some(wanted) = self.certificates.admin.step(state, &self.slot.id) else { return };
        let shared = Arc::clone(&self.shared);
        let token = self.authorization.token_hash;
        let mut issuing = Box::pin(async move { shared.certificate_issuer.issue_admin(token, wanted).await });
        if let Some(certificate) = futures::FutureExt::now_or_never(&mut issuing) {
            self.generator.inputs.admin = self.certificates.admin.issued(certificate);
            return;
        }
        ctx.spawn(issuing.into_actor(self).map(|certificate, actor, ctx| {
            actor.generator.inputs.admin = actor.certificates.admin.issued(certificate);
            actor.continue_certificates(ctx);
        }));
    }

    /// Calls [`Self::update_certificates`], unless the proxy's first configuration is waiting for a certificate or a start
    /// permit. In that case the update runs when the wait ends.
    pub(super) fn continue_certificates(&mut self, ctx: &mut Context<Self>) {
        if !self.certificates.is_waiting() {
            self.update_certificates(ctx);
        }
    }

    /// Checks the Dataplane and the certificates, then generates a configuration if the proxy has all certificates.
    pub(super) fn update_certificates(&mut self, ctx: &mut Context<Self>) {
        // Use the latest store snapshot, because it may contain a new CA that has not reached this proxy's view yet.
        let state = self.shared.store.snapshot();
        if let Err(error) = self.authorization.check_stored(&state, &self.shared.settings, &self.slot.id) {
            return self.end(error.into(), ctx);
        }
        if let Readiness::New = self.certificates.readiness {
            self.certificates.readiness = self.request_permit(ctx);
        }
        if let Readiness::AwaitsPermit = self.certificates.readiness {
            return;
        }
        self.renew_identity(&state, ctx);
        self.renew_admin_certificate(&state, ctx);
        if self.certificates.update_readiness(self.generator.newest.as_deref(), &self.slot.id.name) {
            let mtls = self
                .certificates
                .identity
                .issued_now()
                .map(|issued| mtls(issued, &self.shared.store.snapshot(), &self.slot.id.mesh));
            self.shared.insights.record_certificate(self.slot.stream, mtls);
            self.offer_newest(ctx);
        }
    }

    /// Makes sure that the proxy has a start permit, which limits how many proxies start at once. Normally the proxy keeps the
    /// permit that it got at admission. However, the proxy may have to wait for up-to-date endpoints, or for a view that
    /// contains its Dataplane. The proxy then releases the permit, and queues for a new one after the wait.
    fn request_permit(&mut self, ctx: &mut Context<Self>) -> Readiness {
        let shared = Arc::clone(&self.shared);
        let mut offers = self.slot.offers.clone();
        let name = Arc::clone(&self.slot.id.name);
        let has_dataplane = move |offer: &Option<Arc<PublishedView>>| {
            offer.as_ref().is_some_and(|it| it.view.dataplane(&name).is_some())
        };
        // After the store was restored, a running proxy knows newer endpoints than the store does, and must keep them for now.
        let keeps_endpoints = self.certificates.is_resumed && !shared.endpoints_current.is_cancelled();
        let must_wait = keeps_endpoints || !has_dataplane(&self.generator.newest);
        // An ingress replica skips the wait, because the control plane has already waited before sending views to the replica.
        if matches!(self.delivery, super::Delivery::FromReplica(_)) || !must_wait {
            return Readiness::Uncertified;
        }
        self.counted.start_permit = None;
        let permit = async move {
            if keeps_endpoints {
                shared.endpoints_current.cancelled().await;
            }
            drop(tokio::time::timeout(VIEW_TIMEOUT, offers.wait_for(has_dataplane)).await);
            shared.start_permits.clone().acquire().await
        };
        ctx.spawn(permit.into_actor(self).map(|permit, actor, ctx| {
            actor.certificates.readiness = Readiness::Uncertified;
            actor.counted.start_permit = permit;
            // When many proxies start at once, the publisher stores new views without waking the actor, so read the newest view
            // explicitly.
            actor.generator.newest.clone_from(&actor.slot.offers.borrow());
            actor.update_certificates(ctx);
        }));
        Readiness::AwaitsPermit
    }
}
