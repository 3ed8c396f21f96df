//! Issues certificates, and caches them for proxies that reconnect.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use background::{Backoff, CLOCK_JUMP_MIN};
use identity::x509::{Authority, CertificatePair, KeyAlgorithm, X509Error, issue_workload, renew_at};
use model::Timestamp;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tracing::{info, warn};
use xds::generators::admin::AdminCerts;
use xds::{ContentHash, IdentitySource, WorkloadIdentity};

use super::certificate_cache::CertificateCache;
use super::certificate_request::{CertificateRequest, key_hash};
use crate::credentials::TokenHash;
use crate::proxy_id::ProxyId;
use crate::settings::ActorSettings;

/// Maximum number of cached CAs. Normally there is one CA per MeshIdentity.
const CACHED_CAS_MAX: usize = 64;

/// A workload certificate.
#[derive(Debug)]
pub(crate) struct IssuedCertificate {
    /// The [`CertificateRequest::need`] for which the certificate was issued. A request with a different `need` requires a new
    /// certificate.
    pub(crate) need: ContentHash,
    /// The [`key_hash`] of the CA that signed the certificate.
    issuer: ContentHash,
    /// The identity, with certificate and key.
    pub(crate) workload: Arc<WorkloadIdentity>,
    /// The system clock and the monotonic clock at the time of signing.
    signed_at: (Timestamp, Instant),
    /// The start of the validity period, before [`identity::BACKDATE`] is subtracted.
    pub(crate) issued_at: Timestamp,
    pub(crate) renew_at: Timestamp,
    pub(crate) expires_at: Timestamp,
    /// How many certificates this process has issued for the proxy.
    pub(crate) count: u32,
}

impl IssuedCertificate {
    /// Whether the proxy can keep this certificate instead of getting the requested one.
    pub(crate) fn satisfies(&self, wanted: &CertificateRequest, now: Timestamp) -> bool {
        let is_safer =
            wanted.previous_issuers.contains(&self.issuer) && self.workload.spiffe_id == wanted.spiffe_id.as_str();
        let is_expected = wanted.keeps_deleted_identity && self.workload.mesh_identity != wanted.kri;
        (self.need == wanted.need || is_safer || is_expected)
            && (self.signed_at.0 - CLOCK_JUMP_MIN..self.renew_at).contains(&now)
    }

    /// The time that the system clock would show if it had not jumped since the certificate was signed.
    fn now_by_its_clock(&self) -> Timestamp {
        self.signed_at.0 + self.signed_at.1.elapsed()
    }
}

/// Why no certificate was issued.
#[derive(Debug, thiserror::Error)]
pub(crate) enum IssueError {
    /// The CA could not sign the certificate.
    #[error(transparent)]
    Certificate(#[from] X509Error),
    /// The signing thread has ended.
    #[error("the signing thread ended")]
    Thread,
}

#[derive(Debug)]
pub(super) struct LoadedCa {
    pub(super) signer: Authority,
    key_hash: ContentHash,
}

#[derive(Debug)]
pub(crate) struct CertificateIssuer {
    /// Limits concurrent signing to the number of cores.
    permits: Semaphore,
    cached_cas: Mutex<BTreeMap<ContentHash, Arc<LoadedCa>>>,
    kept: Mutex<CertificateCache<ProxyId, IssuedCertificate>>,
    /// The cached admin certificates, by their hosts.
    pub(super) admins: Mutex<CertificateCache<[String; 2], AdminCerts>>,
    failures: Mutex<BTreeMap<ProxyId, Backoff>>,
    backoff_base: Duration,
    backoff_max: Duration,
}

impl CertificateIssuer {
    pub(crate) fn new(settings: &ActorSettings) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        Self {
            permits: Semaphore::new(settings.issuers.unwrap_or(cores).max(1)),
            cached_cas: Mutex::default(),
            kept: Mutex::default(),
            admins: Mutex::default(),
            failures: Mutex::default(),
            backoff_base: settings.backoff_base,
            backoff_max: settings.backoff_max,
        }
    }

    /// Returns the proxy's cached certificate if it still satisfies the request, and otherwise issues a new one. If issuing
    /// fails, this method sleeps for the backoff time and returns `None`.
    ///
    /// A proxy whose token has changed gets a new key, because someone who stole the previous token may have obtained the
    /// cached key.
    pub(crate) async fn issue(
        &self,
        id: &ProxyId,
        token: TokenHash,
        wanted: CertificateRequest,
    ) -> Option<Arc<IssuedCertificate>> {
        let previous = lock(&self.kept).get(id);
        if let Some((previous_token, previous)) = &previous
            && *previous_token == token
            && previous.satisfies(&wanted, clock::now())
        {
            return Some(Arc::clone(previous));
        }
        match self.make(wanted, previous.map(|(_, previous)| previous)).await {
            Ok(issued) => {
                self.succeeded(id);
                info!(proxy = %id, spiffe_id = issued.workload.spiffe_id, expires_at = %issued.expires_at, "identity issued");
                metrics::counter!("xds_identities_issued_total").increment(1);
                lock(&self.kept).insert(id.clone(), token, &issued);
                Some(issued)
            }
            Err(error) => {
                let pause = self.failed(id);
                warn!(proxy = %id, %error, ?pause, "could not issue an identity, will retry");
                metrics::counter!("xds_generation_errors").increment(1);
                let _waiting = server::measure::GaugeGuard::new(metrics::gauge!("cert_generation_backoff"));
                tokio::time::sleep(pause).await;
                None
            }
        }
    }

    async fn make(
        &self,
        wanted: CertificateRequest,
        previous: Option<Arc<IssuedCertificate>>,
    ) -> Result<Arc<IssuedCertificate>, IssueError> {
        let ca = self.load_ca(wanted.ca_hash, &wanted.ca)?;
        let is_quick = ca.signer.signs_quickly() && wanted.leaf_key == KeyAlgorithm::P256;
        self.sign(is_quick, move || sign_certificate(wanted, &ca, previous.as_deref())).await
    }

    /// Runs `sign`. RSA operations take milliseconds, and run on a blocking thread. Quick operations run inline, because
    /// switching threads would cost as much as the signature.
    pub(super) async fn sign<T: Send + 'static>(
        &self,
        is_quick: bool,
        sign: impl FnOnce() -> Result<T, X509Error> + Send + 'static,
    ) -> Result<T, IssueError> {
        if is_quick {
            return Ok(sign()?);
        }
        let _permit = self.permits.acquire().await.map_err(|_| IssueError::Thread)?;
        Ok(tokio::task::spawn_blocking(sign).await.map_err(|_| IssueError::Thread)??)
    }

    /// Returns the CA that is cached under `hash`, or else parses and caches `pair`.
    pub(super) fn load_ca(&self, hash: ContentHash, pair: &CertificatePair) -> Result<Arc<LoadedCa>, X509Error> {
        let mut cached_cas = lock(&self.cached_cas);
        if let Some(known) = cached_cas.get(&hash) {
            return Ok(Arc::clone(known));
        }
        if cached_cas.len() >= CACHED_CAS_MAX {
            cached_cas.clear();
        }
        let loaded = Arc::new(LoadedCa { signer: Authority::load(pair)?, key_hash: key_hash(pair) });
        cached_cas.insert(hash, Arc::clone(&loaded));
        Ok(loaded)
    }

    /// The last certificate of a proxy with this token, unless it has expired.
    pub(crate) fn find_valid(&self, id: &ProxyId, token: TokenHash) -> Option<Arc<IssuedCertificate>> {
        let (issued_for, issued) = lock(&self.kept).get(id)?;
        (issued_for == token && issued.expires_at > clock::now()).then_some(issued)
    }

    fn succeeded(&self, id: &ProxyId) {
        lock(&self.failures).remove(id);
    }

    /// Counts a failure, and returns the back-off time.
    fn failed(&self, id: &ProxyId) -> Duration {
        let first = Backoff::new(self.backoff_base.min(self.backoff_max), self.backoff_max).with_jitter(0.8, 1.2);
        lock(&self.failures).entry(id.clone()).or_insert(first).next_pause()
    }
}

fn sign_certificate(
    wanted: CertificateRequest,
    ca: &LoadedCa,
    previous: Option<&IssuedCertificate>,
) -> Result<Arc<IssuedCertificate>, X509Error> {
    let signed_at @ (now, _) = (clock::now(), Instant::now());
    // After the system clock has jumped, it is unknown whether the old or the new time is correct. The first certificate after
    // a jump therefore gets a validity period that covers both times.
    let has_jumped = |other: &Timestamp| now.duration_since(*other).unsigned_abs() >= CLOCK_JUMP_MIN;
    let other = previous.map(IssuedCertificate::now_by_its_clock).filter(has_jumped).unwrap_or(now);
    let validity = wanted.validity.saturating_add(now.duration_since(other).abs());
    let certificate = issue_workload(&ca.signer, &wanted.spiffe_id, wanted.leaf_key, validity, now.min(other))?;
    let source = IdentitySource::Issued {
        chain_pem: certificate.pair.certificate_pem.into_bytes(),
        key_pem: certificate.pair.key_pem.into_bytes(),
    };
    let spiffe_id = wanted.spiffe_id.to_string();
    Ok(Arc::new(IssuedCertificate {
        need: wanted.need,
        issuer: ca.key_hash,
        workload: Arc::new(WorkloadIdentity { mesh_identity: wanted.kri, spiffe_id, source }),
        signed_at,
        issued_at: certificate.issued_at,
        renew_at: renew_at(wanted.validity, now),
        expires_at: certificate.expires_at,
        count: previous.map_or(0, |previous| previous.count) + 1,
    }))
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
