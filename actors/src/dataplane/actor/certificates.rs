//! The certificates of a proxy. Its first configuration waits for them.

use std::sync::Arc;

use actix::prelude::*;
use model::registry::MESH_IDENTITY;
use model::{Kri, Timestamp};
use store::State;
use xds::view::DataplaneEntry;

use super::DataplaneActor;
use crate::admission::AdmissionError;
use crate::identities::{CertificateAction, IdentityNeed, has_identity};
use crate::insights::mtls;
use crate::mesh::publisher::PublishedView;

/// No identifier of a MeshIdentity is longer. The name that a proxy reports is copied into each of its clusters.
const SECRET_NAME_LEN_MAX: usize = 512;

/// The state of a proxy before and after its first configuration.
#[derive(Debug)]
pub(super) enum Readiness {
    /// Its first certificates are missing.
    Uncertified,
    /// It waits for a permit to generate its first configuration.
    AwaitsPermit,
    /// It gets configurations. Holds the identity epoch and the Dataplane for which its certificates are
    /// right; `None` when they must be checked.
    Ready(Option<(u64, Arc<DataplaneEntry>)>),
}

/// The certificate may now start in the future, or expire before the timer of its renewal.
pub(super) struct ClockJumped;

impl StreamHandler<ClockJumped> for DataplaneActor {
    fn handle(&mut self, _: ClockJumped, ctx: &mut Self::Context) {
        self.continue_certificates(ctx);
    }
}

impl DataplaneActor {
    /// Checks that the Dataplane still is that of this proxy. Another one may have registered under its name at another
    /// replica.
    fn check_dataplane(&self, state: &State) -> Result<(), AdmissionError> {
        let id = &self.slot.id;
        if let Some(dataplane) = state.get(&id.dataplane()) {
            self.grants.check_stored(state, &self.shared.settings, id, dataplane)?;
        }
        self.own_dataplane.check(state, id)
    }

    /// Whether the Dataplane in a view is that of this proxy, or there is none, and the proxy has an identity if the view gives it one.
    /// If not, a newer view is on its way.
    pub(super) fn may_use(&mut self, published: &PublishedView) -> bool {
        let (id, view) = (&self.slot.id, &published.view);
        let Some(entry) = view.dataplane(&id.name) else { return true };
        if self.identity.workload().is_none() && has_identity(view, &id.name) {
            return false;
        }
        if self.checked_dataplane.as_ref().is_some_and(|own| Arc::ptr_eq(own, entry)) {
            return true;
        }
        let (state, settings) = (self.shared.store.snapshot(), &self.shared.settings);
        let stored = published.stored(&entry.resource);
        let is_own = self.own_dataplane.is(stored) && self.grants.check_stored(&state, settings, id, stored).is_ok();
        self.checked_dataplane = is_own.then(|| Arc::clone(entry));
        is_own
    }

    /// Checks whether the proxy has the right certificate, and requests one if not.
    fn renew_identity(&mut self, state: &State, ctx: &mut Context<Self>) {
        let need = IdentityNeed::determine(state, &self.slot.id, &self.shared.settings, &self.grants);
        let action = self.identity.step(need, Timestamp::now());
        if !self.identity.may_generate() && self.identity.problem().is_some() {
            self.report_unapplied(&[]);
        }
        match action {
            CertificateAction::Ready => {
                if let Some(due) = self.identity.due_in(Timestamp::now()) {
                    let timer = ctx.run_later(due, |actor, ctx| actor.update_certificates(ctx));
                    if let Some(old) = self.identity.timer.replace(timer) {
                        ctx.cancel_future(old);
                    }
                }
            }
            CertificateAction::Issue(wanted) => {
                let issued = Arc::clone(&self.shared);
                let (id, token) = (self.slot.id.clone(), self.token_hash);
                let making = async move { issued.certificate_issuer.issue(&id, token, *wanted).await };
                ctx.spawn(making.into_actor(self).map(|result, actor, ctx| {
                    actor.identity.issued(result);
                    actor.continue_certificates(ctx);
                }));
            }
            CertificateAction::Waiting => {}
        }
    }

    /// A proxy that reconnects asks for the certificate that it has. It keeps that one if no new one can be issued.
    pub(super) fn note_secrets(&mut self, names: &[Arc<str>], ctx: &mut Context<Self>) {
        let is_own = |kri: &Kri| kri.kind == MESH_IDENTITY && kri.mesh == self.slot.id.mesh;
        let short = names.iter().filter(|name| name.len() <= SECRET_NAME_LEN_MAX);
        if short.filter_map(|name| Kri::parse(name)).find(is_own).is_some_and(|kri| self.identity.proxy_has(kri)) {
            self.continue_certificates(ctx);
        }
    }

    /// Requests a certificate for the admin listener when the address of the proxy or the CA has changed.
    fn renew_admin_certificate(&mut self, state: &State, ctx: &mut Context<Self>) {
        let Some(wanted) = self.admin.step(state, &self.slot.id) else { return };
        let (shared, token) = (Arc::clone(&self.shared), self.token_hash);
        let making = async move { shared.certificate_issuer.issue_admin(token, wanted).await };
        ctx.spawn(making.into_actor(self).map(|certificate, actor, ctx| {
            actor.inputs.admin = actor.admin.issued(certificate);
            actor.continue_certificates(ctx);
        }));
    }

    /// Whether a configuration can be generated from a view without a look at the certificates. Their renewal
    /// has its own timer.
    pub(super) fn is_ready_for(&self, published: &PublishedView) -> bool {
        let Readiness::Ready(Some((epoch, entry))) = &self.readiness else { return false };
        let own = published.view.dataplane(&self.slot.id.name);
        *epoch == published.identity_epoch && own.is_some_and(|own| Arc::ptr_eq(entry, own))
    }

    /// The newest identity epoch and Dataplane, if the proxy has the right certificates for them.
    fn certified_for(&self) -> Option<(u64, Arc<DataplaneEntry>)> {
        let published = self.newest.as_ref().filter(|_| self.identity.is_complete() && self.admin.is_settled())?;
        let entry = published.view.dataplane(&self.slot.id.name)?;
        Some((published.identity_epoch, Arc::clone(entry)))
    }

    /// The same as [`Self::update_certificates`], unless the first configuration still waits for a certificate or a permit.
    /// All is checked when that arrives.
    pub(super) fn continue_certificates(&mut self, ctx: &mut Context<Self>) {
        let is_waiting = match self.readiness {
            Readiness::Uncertified => self.identity.waits_for_issuer() || !self.admin.is_settled(),
            Readiness::AwaitsPermit => true,
            Readiness::Ready(_) => false,
        };
        if !is_waiting {
            self.update_certificates(ctx);
        }
    }

    /// Checks the certificates, then generates a configuration if all of them are there.
    pub(super) fn update_certificates(&mut self, ctx: &mut Context<Self>) {
        // The newest state is used: it may have a new CA that is not yet in a view of this proxy.
        let state = self.shared.store.snapshot();
        if let Err(error) = self.check_dataplane(&state) {
            return self.end(error.into(), ctx);
        }
        self.renew_identity(&state, ctx);
        self.renew_admin_certificate(&state, ctx);
        let certified_for = self.certified_for();
        if let Readiness::Ready(known) = &mut self.readiness {
            *known = certified_for;
        }
        if !self.identity.may_generate() || !self.admin.is_settled() {
            return;
        }
        match self.readiness {
            Readiness::Uncertified => self.request_permit(ctx),
            Readiness::AwaitsPermit => {}
            Readiness::Ready(_) => {
                let mtls = self.identity.issued_now().map(|issued| mtls(issued, &self.shared, &self.slot.id.mesh));
                self.shared.insights.identity(self.slot.stream, mtls);
                self.offer_newest(ctx);
            }
        }
    }

    /// Waits for a permit, so that only a few proxies generate their first configuration at a time, and none while many register.
    fn request_permit(&mut self, ctx: &mut Context<Self>) {
        self.readiness = Readiness::AwaitsPermit;
        let burst = Arc::clone(&self.slot.publisher().registrations);
        let permits = Arc::clone(&self.shared.first_configurations);
        // After a restore, a running proxy has newer endpoints than the store. An ingress replica gets them from its group.
        let keeps_endpoints = self.is_resumed && !matches!(self.delivery, super::Delivery::FromReplica(_));
        let endpoints_current = keeps_endpoints.then(|| self.shared.endpoints_current.clone());
        let permit = async move {
            if let Some(current) = endpoints_current {
                current.cancelled().await;
            }
            burst.ended().await;
            permits.acquire_owned().await
        };
        ctx.spawn(permit.into_actor(self).map(|permit, actor, ctx| {
            actor.readiness = Readiness::Ready(None);
            actor.update_certificates(ctx);
            // The permit is released when the configuration has been sent.
            drop(permit);
        }));
    }
}
