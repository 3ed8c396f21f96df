//! Issues certificates, and keeps them for proxies that reconnect.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use background::{Backoff, CLOCK_JUMP_MIN};
use identity::x509::{Authority, CertificatePair, KeyAlgorithm, X509Error, issue_workload, renew_at};
use model::Timestamp;
use tokio::sync::Semaphore;
use tracing::{info, warn};
use xds::generators::admin::AdminCerts;
use xds::{ContentHash, IdentitySource, WorkloadIdentity};

use super::certificate_request::{CertificateRequest, key_hash};
use crate::credentials::TokenHash;
use crate::proxy_id::ProxyId;
use crate::settings::ActorSettings;

/// Maximum number of cached CAs: one per MeshIdentity is expected.
const AUTHORITIES_LEN_MAX: usize = 64;

/// The certificates of disconnected proxies are dropped whenever the cache reaches a multiple of this length.
pub(super) const KEPT_SWEEP_LEN: usize = 20_000;

/// The hash of the token for which a certificate was issued, and the certificate.
type WithToken<T> = (TokenHash, Arc<T>);

/// A workload certificate.
#[derive(Debug)]
pub(crate) struct IssuedCertificate {
    /// The `need` of the request; a different one requires a new certificate.
    pub(crate) need: ContentHash,
    /// The CA that signed it, by [`key_hash`].
    issuer: ContentHash,
    /// The identity, with certificate and key.
    pub(crate) workload: Arc<WorkloadIdentity>,
    /// The system clock and the monotonic clock when it was signed.
    signed_at: (Timestamp, Instant),
    /// The start of its validity, without [`identity::BACKDATE`].
    pub(crate) issued_at: Timestamp,
    pub(crate) renew_at: Timestamp,
    pub(crate) expires_at: Timestamp,
    /// How many certificates this process has issued for the proxy.
    pub(crate) count: u32,
}

impl IssuedCertificate {
    /// Whether the proxy can keep it instead of getting the requested one.
    pub(crate) fn satisfies(&self, wanted: &CertificateRequest, now: Timestamp) -> bool {
        let is_safer =
            wanted.former_issuers.contains(&self.issuer) && self.workload.spiffe_id == wanted.spiffe_id.as_str();
        (self.need == wanted.need || is_safer) && (self.signed_at.0 - CLOCK_JUMP_MIN..self.renew_at).contains(&now)
    }

    /// What the system clock would show if it had not jumped since this was signed.
    fn now_by_its_clock(&self) -> Timestamp {
        self.signed_at.0 + self.signed_at.1.elapsed()
    }
}

/// Why no certificate was issued.
#[derive(Debug, thiserror::Error)]
pub(crate) enum IssueError {
    /// The CA could not sign it.
    #[error(transparent)]
    Certificate(#[from] X509Error),
    /// The signing thread has ended.
    #[error("the signing thread ended")]
    Thread,
}

#[derive(Debug)]
pub(super) struct LoadedAuthority {
    pub(super) signer: Authority,
    key_hash: ContentHash,
}

#[derive(Debug)]
pub(crate) struct CertificateIssuer {
    /// Limits concurrent signing to the number of cores.
    permits: Semaphore,
    authorities: Mutex<BTreeMap<ContentHash, Arc<LoadedAuthority>>>,
    kept: Mutex<BTreeMap<ProxyId, WithToken<IssuedCertificate>>>,
    /// Admin certificates by what they are made for.
    pub(super) admins: Mutex<BTreeMap<[String; 2], WithToken<AdminCerts>>>,
    failures: Mutex<BTreeMap<ProxyId, Backoff>>,
    backoff_base: Duration,
    backoff_max: Duration,
}

impl CertificateIssuer {
    pub(crate) fn new(settings: &ActorSettings) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        Self {
            permits: Semaphore::new(settings.issuers.unwrap_or(cores).max(1)),
            authorities: Mutex::default(),
            kept: Mutex::default(),
            admins: Mutex::default(),
            failures: Mutex::default(),
            backoff_base: settings.backoff_base,
            backoff_max: settings.backoff_max,
        }
    }

    /// The cached certificate of the proxy if it is still valid for the request, or a new one. After a
    /// failure it returns `None`, once the back-off time is over.
    ///
    /// With another token a proxy gets a new key: a thief of the former token may have the cached one.
    pub(crate) async fn issue(
        &self,
        id: &ProxyId,
        token: TokenHash,
        wanted: CertificateRequest,
    ) -> Option<Arc<IssuedCertificate>> {
        let former = lock(&self.kept).get(id).cloned();
        if let Some((former_token, former)) = &former
            && *former_token == token
            && former.satisfies(&wanted, Timestamp::now())
        {
            return Some(Arc::clone(former));
        }
        match self.make(wanted, former.map(|(_, former)| former)).await {
            Ok(issued) => {
                self.succeeded(id);
                info!(proxy = %id, spiffe_id = issued.workload.spiffe_id, expires_at = %issued.expires_at, "identity issued");
                metrics::counter!("xds_identities_issued_total").increment(1);
                self.keep(id, token, &issued);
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
        let authority = self.load_authority(wanted.authority_hash, &wanted.authority)?;
        let is_quick = authority.signer.signs_quickly() && wanted.leaf_key == KeyAlgorithm::P256;
        self.sign(is_quick, move || make_now(wanted, &authority, previous.as_deref())).await
    }

    /// What involves RSA takes milliseconds, and runs on another thread. For the rest, that would cost as much as the signature.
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

    /// Parses a CA, unless it is cached under this hash.
    pub(super) fn load_authority(
        &self,
        hash: ContentHash,
        pair: &CertificatePair,
    ) -> Result<Arc<LoadedAuthority>, X509Error> {
        let mut authorities = lock(&self.authorities);
        if let Some(known) = authorities.get(&hash) {
            return Ok(Arc::clone(known));
        }
        if authorities.len() >= AUTHORITIES_LEN_MAX {
            authorities.clear();
        }
        let loaded = Arc::new(LoadedAuthority { signer: Authority::load(pair)?, key_hash: key_hash(pair) });
        authorities.insert(hash, Arc::clone(&loaded));
        Ok(loaded)
    }

    fn keep(&self, id: &ProxyId, token: TokenHash, issued: &Arc<IssuedCertificate>) {
        let mut kept = lock(&self.kept);
        if kept.len().is_multiple_of(KEPT_SWEEP_LEN) && !kept.contains_key(id) {
            let now = Timestamp::now();
            kept.retain(|_, (_, issued)| issued.renew_at > now && Arc::strong_count(issued) > 1);
        }
        kept.insert(id.clone(), (token, Arc::clone(issued)));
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

fn make_now(
    wanted: CertificateRequest,
    authority: &LoadedAuthority,
    previous: Option<&IssuedCertificate>,
) -> Result<Arc<IssuedCertificate>, X509Error> {
    let signed_at @ (now, _) = (Timestamp::now(), Instant::now());
    // A jump may have corrected the clock or broken it, so the first certificate after it is valid at both times.
    let has_jumped = |other: &Timestamp| now.duration_since(*other).unsigned_abs() >= CLOCK_JUMP_MIN;
    let other = previous.map(IssuedCertificate::now_by_its_clock).filter(has_jumped).unwrap_or(now);
    let validity = wanted.validity.saturating_add(now.duration_since(other).abs());
    let certificate = issue_workload(&authority.signer, &wanted.spiffe_id, wanted.leaf_key, validity, now.min(other))?;
    let source = IdentitySource::Issued {
        chain_pem: certificate.pair.certificate_pem.into_bytes(),
        key_pem: certificate.pair.key_pem.into_bytes(),
    };
    let spiffe_id = wanted.spiffe_id.to_string();
    Ok(Arc::new(IssuedCertificate {
        need: wanted.need,
        issuer: authority.key_hash,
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
