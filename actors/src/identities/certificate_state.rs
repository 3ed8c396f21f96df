//! The certificate of one connected proxy, and whether a new one is being issued.

use std::sync::Arc;
use std::time::Duration;

use actix::SpawnHandle;
use model::{FaultReason, Kri, Timestamp};
use xds::{IdentitySource, WorkloadIdentity};

use super::IssuedCertificate;
use super::certificate_request::{CertificateRequest, IdentityNeed};

/// What to do about the certificate of a proxy.
#[derive(Debug)]
pub(crate) enum CertificateAction {
    /// Nothing: the proxy has the right certificate, or needs none.
    Ready,
    Issue(Box<CertificateRequest>),
    /// Wait: a certificate is being issued, or none can be issued now.
    Waiting,
}

#[derive(Debug, Default)]
pub(crate) struct CertificateState {
    current: Option<Arc<IssuedCertificate>>,
    /// The identity from the proxy's SPIRE agent.
    spire: Option<Arc<WorkloadIdentity>>,
    /// A placeholder for a certificate that only Envoy still has. Either the actor has dropped the certificate because it
    /// expired, or Envoy received the certificate on an earlier stream.
    kept: Option<Arc<WorkloadIdentity>>,
    /// Why no certificate can be issued.
    obstacle: Option<String>,
    /// Whether the proxy has the identity that it needs, or needs none.
    complete: bool,
    /// Whether mTLS is being turned off.
    is_leaving: bool,
    issuing: bool,
    /// Whether the last attempt to issue a certificate failed.
    has_failed: bool,
    /// Timer of the next renewal.
    pub(crate) timer: Option<SpawnHandle>,
}

impl CertificateState {
    /// The current certificate, if this control plane issued it.
    pub(crate) fn issued_now(&self) -> Option<&Arc<IssuedCertificate>> {
        self.current.as_ref()
    }

    /// The current identity.
    pub(crate) fn workload(&self) -> Option<&Arc<WorkloadIdentity>> {
        let kept = self.kept.as_ref().filter(|_| self.obstacle.is_some() || self.is_leaving);
        self.current.as_ref().map(|issued| &issued.workload).or(self.spire.as_ref()).or(kept)
    }

    /// The problem to show to the operator, if the proxy gets no certificate.
    pub(crate) fn problem(&self) -> Option<(FaultReason, String)> {
        let failure = (self.has_failed && !self.complete).then_some("signing failed, see the log of the control plane");
        let why = self.obstacle.as_deref().or(failure)?;
        Some(match self.workload() {
            Some(_) => (
                FaultReason::CertificateNotRenewed,
                format!("the proxy keeps its previous certificate, which is not renewed and may have expired: {why}"),
            ),
            None => (
                FaultReason::NoCertificate,
                format!("the proxy gets no configuration and no changed permissions until it has a certificate: {why}"),
            ),
        })
    }

    /// Records that Envoy already uses a certificate of this MeshIdentity. Returns `true` if generating a configuration was not
    /// allowed before, and is allowed now.
    pub(crate) fn record_existing_certificate(&mut self, mesh_identity: Kri) -> bool {
        if self.may_generate() || self.kept.is_some() {
            return false;
        }
        self.keep(mesh_identity);
        self.may_generate()
    }

    /// Takes over a certificate from an earlier stream of the proxy, unless it has one.
    pub(crate) fn resume(&mut self, earlier: Option<Arc<IssuedCertificate>>) {
        self.current = self.current.take().or(earlier);
    }

    fn keep(&mut self, mesh_identity: Kri) {
        let kept = WorkloadIdentity { mesh_identity, spiffe_id: String::new(), source: IdentitySource::Named };
        self.kept = Some(Arc::new(kept));
    }

    /// Whether a configuration may be generated. A proxy that lacks a required certificate gets no configuration, because the
    /// configuration would use plaintext. A proxy with an older certificate still gets configurations, so that permission
    /// changes reach it.
    pub(crate) fn may_generate(&self) -> bool {
        self.complete || self.workload().is_some()
    }

    /// Whether the proxy has the identity that it needs, or needs none.
    pub(crate) fn is_complete(&self) -> bool {
        self.complete
    }

    /// Whether a certificate is being issued, and is still needed.
    pub(crate) fn waits_for_issuer(&self) -> bool {
        self.issuing && !self.complete
    }

    /// Compares the current certificate with the needed identity, and returns what to do next.
    pub(crate) fn step(&mut self, need: IdentityNeed, now: Timestamp) -> CertificateAction {
        self.spire.take_if(|spire| match &need {
            IdentityNeed::Spire(needed) => **spire != *needed,
            IdentityNeed::Unavailable(_) | IdentityNeed::Leaving { .. } => false,
            IdentityNeed::Nothing | IdentityNeed::Certificate(_) => true,
        });
        self.obstacle = None;
        self.is_leaving = matches!(need, IdentityNeed::Leaving { .. });
        match need {
            IdentityNeed::Leaving { is_required } => {
                self.forget_expired(now);
                self.complete = !is_required || self.workload().is_some();
                self.obstacle =
                    (!self.complete).then(|| "mTLS is being turned off, and its peers still use it".to_owned());
                CertificateAction::Waiting
            }
            IdentityNeed::Spire(workload) => {
                (self.current, self.kept) = (None, None);
                self.spire.get_or_insert_with(|| Arc::new(workload));
                self.complete = true;
                CertificateAction::Ready
            }
            IdentityNeed::Nothing => {
                (self.current, self.kept) = (None, None);
                self.complete = true;
                CertificateAction::Ready
            }
            IdentityNeed::Unavailable(why) => {
                static WARNINGS: server::limits::LogLimit = server::limits::LogLimit::for_refusals();
                if WARNINGS.allows() {
                    tracing::warn!(why, "the certificate of a proxy cannot be issued");
                }
                self.forget_expired(now);
                (self.obstacle, self.complete) = (Some(why), false);
                CertificateAction::Waiting
            }
            IdentityNeed::Certificate(wanted) => {
                self.forget_expired(now);
                self.complete = self.current.as_ref().is_some_and(|issued| issued.satisfies(&wanted, now));
                if self.complete {
                    CertificateAction::Ready
                } else if std::mem::replace(&mut self.issuing, true) {
                    CertificateAction::Waiting
                } else {
                    CertificateAction::Issue(wanted)
                }
            }
        }
    }

    /// Records the result of a certificate request; `None` means that issuing failed.
    pub(crate) fn issued(&mut self, issued: Option<Arc<IssuedCertificate>>) {
        self.issuing = false;
        self.has_failed = issued.is_none();
        if issued.is_some() {
            self.current = issued;
        }
    }

    /// Records a certificate that was issued immediately after [`Self::step`] requested it. The needed identity cannot have
    /// changed in between, so the certificate is not checked again.
    pub(crate) fn accept(&mut self, issued: Arc<IssuedCertificate>) -> CertificateAction {
        self.issued(Some(issued));
        self.complete = true;
        CertificateAction::Ready
    }

    /// Time until the certificate must be renewed; `None` without a certificate.
    pub(crate) fn due_in(&self, now: Timestamp) -> Option<Duration> {
        let renew_at = self.current.as_ref()?.renew_at;
        Some(Duration::try_from(renew_at.duration_since(now)).unwrap_or(Duration::ZERO))
    }

    fn forget_expired(&mut self, now: Timestamp) {
        if let Some(expired) = self.current.take_if(|issued| issued.expires_at <= now) {
            self.keep(expired.workload.mesh_identity.clone());
        }
    }
}
