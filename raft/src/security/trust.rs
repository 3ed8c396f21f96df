//! The credentials by which replicas trust each other: the certificate authority (CA) of the group, and the join token.
//!
//! Every replica has the CA's private key and signs its own certificate. A certificate proves membership and contains
//! the replica's ID. The join token consists of a secret and the CA certificate, with which a new replica verifies the
//! group. Each rotation of the join secret increases its generation number. If replicas have different secrets, the
//! secret with the higher generation wins.
//!
//! A CA rotation has three steps: trust the new CA in addition to the old CA, switch to certificates from the new CA,
//! and stop trusting the old CA. Each step is completed on all replicas before the next step starts.

use std::io;
use std::num::NonZeroU32;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use aws_lc_rs::pbkdf2;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::format::raft_types::ReplicaId;
use crate::security::ca::{CaCertificate, CertificateAuthority, Fingerprint};
use crate::security::join_token::join_token;
use crate::security::pki_file::PkiFile;
use crate::security::tls::{ClientTls, TlsError, acceptor};
use crate::security::trust_state::{CaRotationStep, CaStepError, JoinSecret, OtherCa, PkiState, SECRET_BYTES};

/// The number of PBKDF2 iterations for deriving the CA and the join secret from the peers' shared secret. Never change
/// this number, because all replicas of a group must derive the same values.
const SECRET_ROUNDS: NonZeroU32 = NonZeroU32::new(600_000).unwrap();
const SECRET_SALT: &[u8] = b"kuma-cp replicas 2";

/// The CA and the join secret. Clones share them.
#[derive(Clone)]
pub(crate) struct Pki {
    state: Arc<ArcSwap<PkiState>>,
    /// Held while the state is updated and written to disk, so that an older state never overwrites a newer one.
    changing: Arc<Mutex<()>>,
}

/// The progress of a CA rotation on one replica. Sent as JSON in the replica's [`crate::ReplicaReport`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct CaStatus {
    /// Fingerprint of the CA that signs this replica's certificates. Empty if the replica has no CA because it has no
    /// listener.
    pub shown: String,
    /// Fingerprint of the new CA, if it is trusted but not used yet.
    pub next: Option<String>,
    /// Fingerprint of the old CA, if it is still trusted.
    pub former: Option<String>,
}

impl CaStatus {
    /// Whether a rotation is in progress: two CAs are trusted.
    pub fn is_rotating(&self) -> bool {
        self.next.is_some() || self.former.is_some()
    }
}

impl std::fmt::Debug for Pki {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Pki").field(&self.trust()).finish()
    }
}

impl Pki {
    fn new(state: PkiState) -> Self {
        Self { state: Arc::new(ArcSwap::from_pointee(state)), changing: Arc::default() }
    }

    fn first(current: CertificateAuthority, secret: [u8; SECRET_BYTES]) -> Self {
        Self::new(PkiState { current, other: OtherCa::None, secret: JoinSecret { generation: 0, bytes: secret } })
    }

    /// Creates a CA and a join secret.
    pub(crate) fn generate() -> Result<Self, rcgen::Error> {
        Ok(Self::first(CertificateAuthority::generate()?, rand::random()))
    }

    /// Derives the CA and the join secret from the shared secret `text`, so that all replicas with the same shared
    /// secret get the same credentials.
    ///
    /// Anyone who sees the CA certificate can try to brute-force the shared secret offline, so a slow hash (PBKDF2)
    /// makes each guess expensive. The hash also makes this function slow: do not call it on an async worker thread.
    pub(crate) fn from_shared_secret(text: &str) -> Result<Self, rcgen::Error> {
        let mut key = [0; 32];
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, SECRET_ROUNDS, SECRET_SALT, text.as_bytes(), &mut key);
        let derived = |purpose: &[u8]| Sha256::new().chain_update(purpose).chain_update(key).finalize();
        Ok(Self::first(
            CertificateAuthority::derived(&derived(b"authority\n").into())?,
            derived(b"join secret\n").into(),
        ))
    }

    /// The progress of a CA rotation.
    pub(crate) fn trust(&self) -> CaStatus {
        let state = self.state.load();
        let named = |fingerprint: Fingerprint| Some(fingerprint.to_string());
        let (next, former) = match &state.other {
            OtherCa::None => (None, None),
            OtherCa::Next(next) => (named(next.fingerprint()), None),
            OtherCa::Previous(previous) => (None, named(previous.fingerprint())),
        };
        CaStatus { shown: state.current.fingerprint().to_string(), next, former }
    }

    /// Builds the first step of a CA rotation, and returns the step with the new CA's fingerprint. If an earlier
    /// rotation was interrupted, its new CA is reused; otherwise a new CA is created.
    pub(crate) fn trust_step(&self) -> Result<(Fingerprint, CaRotationStep), rcgen::Error> {
        let state = self.state.load();
        let authority = match &state.other {
            OtherCa::Previous(_) => state.current.clone(),
            OtherCa::Next(next) => next.clone(),
            OtherCa::None => CertificateAuthority::successor()?,
        };
        let step = CaRotationStep::TrustNew {
            certificate: authority.root().pem().to_owned(),
            key: authority.key().to_owned(),
        };
        Ok((authority.fingerprint(), step))
    }

    /// Builds the last step of a CA rotation, which makes a replica trust only the CA that is currently in use.
    pub(crate) fn drop_old_step(&self) -> CaRotationStep {
        CaRotationStep::DropOld { authority: self.state.load().current.fingerprint() }
    }

    /// Applies a CA rotation step, and saves the new state to `file`.
    ///
    /// # Errors
    /// Fails if the step is not valid in the current state, or if the file cannot be written. The state is then
    /// unchanged.
    pub(crate) fn take_step(&self, step: &CaRotationStep, file: &PkiFile) -> Result<(), CaStepError> {
        self.change(file, |state| state.after(step))?.map_err(CaStepError::WriteTrust)
    }

    /// Fingerprints of the trusted CAs.
    pub(crate) fn trusted(&self) -> Vec<Fingerprint> {
        self.state.load().roots().into_iter().map(CaCertificate::fingerprint).collect()
    }

    pub(crate) fn generation(&self) -> u64 {
        self.state.load().secret.generation
    }

    /// Stores a join secret if its generation is higher than the current secret's generation. Returns whether the
    /// secret was stored.
    pub(crate) fn take_secret(&self, generation: u64, bytes: [u8; SECRET_BYTES], file: &PkiFile) -> io::Result<bool> {
        let newer = |state: &PkiState| {
            if generation > state.secret.generation {
                Ok(PkiState { secret: JoinSecret { generation, bytes }, ..state.clone() })
            } else {
                Err(())
            }
        };
        match self.change(file, newer) {
            Ok(written) => written.map(|()| true),
            Err(()) => Ok(false),
        }
    }

    /// Replaces the CAs and the join secret with the ones that another replica sent. `text` has the format of
    /// [`Self::to_text`]. Returns `false` if the text cannot be parsed.
    pub(crate) fn adopt(&self, text: &str, file: &PkiFile) -> io::Result<bool> {
        match self.change(file, |_| PkiState::parse(text).ok_or(())) {
            Ok(written) => written.map(|()| true),
            Err(()) => Ok(false),
        }
    }

    /// Applies `change` to the state. The new state is written to `file` before it takes effect. The outer `Result`
    /// contains the error of `change`, and the inner `Result` the error of writing the file.
    fn change<E>(
        &self,
        file: &PkiFile,
        change: impl FnOnce(&PkiState) -> Result<PkiState, E>,
    ) -> Result<io::Result<()>, E> {
        let _guard = self.changing.lock().unwrap_or_else(PoisonError::into_inner);
        let state = self.state.load();
        let changed = change(&state)?;
        if changed == **state {
            return Ok(Ok(()));
        }
        let written = file.write(&changed.to_text());
        Ok(written.map(|()| self.state.store(Arc::new(changed))))
    }

    /// The join secret and its generation.
    pub(crate) fn secret(&self) -> (u64, [u8; SECRET_BYTES]) {
        let JoinSecret { generation, bytes } = self.state.load().secret;
        (generation, bytes)
    }

    /// Loads the CAs and the join secret. Returns `None` if the file does not exist.
    pub(crate) fn load(file: &PkiFile) -> io::Result<Option<Self>> {
        file.read()?.map(|stored| Self::parse(&stored.text).ok_or_else(|| file.damaged())).transpose()
    }

    pub(crate) fn save(&self, file: &PkiFile) -> io::Result<()> {
        file.write(&self.to_text())
    }

    /// Writes the file again, unless the active key has sealed it.
    pub(crate) fn reseal(&self, file: &PkiFile) -> io::Result<()> {
        let _guard = self.changing.lock().unwrap_or_else(PoisonError::into_inner);
        let is_current = file.read()?.is_some_and(|stored| stored.key_id == Some(file.keys.active()));
        if is_current { Ok(()) } else { self.save(file) }
    }

    /// Serializes the CAs and the join secret in the text format that is sealed on disk, and sent to new replicas.
    pub(crate) fn to_text(&self) -> String {
        self.state.load().to_text()
    }

    /// Parses the output of [`Self::to_text`].
    pub(crate) fn parse(text: &str) -> Option<Self> {
        PkiState::parse(text).map(Self::new)
    }

    /// The join token. Anyone who has it can become a replica.
    pub(crate) fn token(&self) -> String {
        let state = self.state.load();
        join_token(state.current.root(), &state.secret.bytes)
    }

    /// Checks a join secret. Only hashes are compared, so the duration of the comparison reveals nothing about the
    /// secret.
    pub(crate) fn admits(&self, secret: &[u8]) -> bool {
        Sha256::digest(secret) == Sha256::digest(self.state.load().secret.bytes)
    }

    /// Builds the TLS acceptor for the replica listener, with a newly issued certificate.
    pub(crate) fn server_tls(&self, id: ReplicaId, renewal: Duration) -> Result<tokio_rustls::TlsAcceptor, TlsError> {
        let state = self.state.load();
        acceptor(&state.roots(), state.current.leaf(id, renewal)?)
    }

    /// Builds the TLS configuration for calls to other replicas, with a newly issued client certificate.
    pub(crate) fn client_tls(&self, id: ReplicaId, renewal: Duration) -> Result<ClientTls, rcgen::Error> {
        let state = self.state.load();
        Ok(ClientTls::trusting(&state.roots()).with_certificate(state.current.leaf(id, renewal)?))
    }
}

/// The join secret cannot be rotated, because its generation is already `u64::MAX`. Only an attacker would set that
/// value, to prevent the secret from being replaced.
#[derive(Debug, thiserror::Error)]
#[error(
    "the join token cannot be replaced: somebody with the keys of a replica has tampered with this group. \
     Move to a new group, as docs/operate/incidents.md describes for a stolen machine"
)]
pub(crate) struct GenerationsExhausted;

/// The generation of the next join secret.
pub(crate) fn generation_after(generation: u64) -> Result<u64, GenerationsExhausted> {
    generation.checked_add(1).ok_or(GenerationsExhausted)
}

#[cfg(test)]
mod tests;
