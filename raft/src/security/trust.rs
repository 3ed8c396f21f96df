//! The credentials by which replicas trust each other: the certificate authority (CA) of the group, and the join token.
//!
//! Every replica has the key of the CA and signs its own certificate. A certificate proves membership and
//! contains the ID of the replica. The join token consists of the CA certificate, so that the new replica
//! can verify the group, and a secret. If replicas have different secrets, the one with the higher
//! generation is valid.
//!
//! The CA is replaced in three steps. Each is completed on all replicas before the next one starts: trust
//! the new CA too, use certificates of the new CA, stop trusting the old one.

use std::io;
use std::num::NonZeroU32;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use aws_lc_rs::pbkdf2;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::format::codec::CodecError;
use crate::format::raft_types::ReplicaId;
use crate::security::ca::{CaCertificate, CertificateAuthority, Fingerprint};
use crate::security::join_token::join_token;
use crate::security::tls::{ClientTls, TlsError, acceptor};
use crate::security::trust_state::{CaRotationStep, CaStepError, JoinSecret, OtherCa, PkiState, SECRET_BYTES};
use crate::storage::fs::{invalid, write_private};

/// The PBKDF2 iterations for the shared secret of the peers. All replicas of a group must use the same number: never
/// change it.
const SECRET_ROUNDS: NonZeroU32 = NonZeroU32::new(600_000).unwrap();
const SECRET_SALT: &[u8] = b"kuma-cp replicas 2";

/// The CA and the join secret. Clones share them.
#[derive(Clone)]
pub(crate) struct Pki {
    state: Arc<ArcSwap<PkiState>>,
    /// Locked while the file is written, so that an older state never replaces a newer one.
    changing: Arc<Mutex<()>>,
}

/// The progress of a CA rotation on one replica. Part of [`crate::ReplicaReport`] as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct CaStatus {
    /// Fingerprint of the CA in use; empty without a replica listener.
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

    /// Derives CA and join secret from a text, so that all replicas with the same text agree.
    ///
    /// Anyone who sees the CA certificate can try to guess the text offline. A slow hash makes each guess expensive.
    /// This call is just as slow, so it must not run on an async thread.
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

    /// Builds the first step of a rotation, and returns it with the fingerprint of the new CA. The step reuses the new
    /// CA of an interrupted rotation, or else creates one.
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

    /// The last step: trust only the CA in use.
    pub(crate) fn drop_old_step(&self) -> CaRotationStep {
        CaRotationStep::DropOld { authority: self.state.load().current.fingerprint() }
    }

    /// Applies a rotation step and writes the file.
    ///
    /// # Errors
    /// If the step does not fit the current state, or the file cannot be written. Nothing is changed then.
    pub(crate) fn take_step(&self, step: &CaRotationStep, file: &Path) -> Result<(), CaStepError> {
        self.change(file, |state| state.after(step))?.map_err(CaStepError::WriteTrust)
    }

    /// Fingerprints of the trusted CAs.
    pub(crate) fn trusted(&self) -> Vec<Fingerprint> {
        self.state.load().roots().into_iter().map(CaCertificate::fingerprint).collect()
    }

    pub(crate) fn generation(&self) -> u64 {
        self.state.load().secret.generation
    }

    /// Stores a join secret if its generation is higher than the current one. Returns whether it was stored.
    pub(crate) fn take_secret(&self, generation: u64, bytes: [u8; SECRET_BYTES], file: &Path) -> io::Result<bool> {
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

    /// Replaces the state with that of another replica, in the format of [`Self::to_text`]. Returns `false` if the text
    /// cannot be parsed.
    pub(crate) fn adopt(&self, text: &str, file: &Path) -> io::Result<bool> {
        match self.change(file, |_| PkiState::parse(text).ok_or(())) {
            Ok(written) => written.map(|()| true),
            Err(()) => Ok(false),
        }
    }

    /// Applies `change` to the state. The file is written before the new state is used. The outer error is that of
    /// `change`, the inner one that of the disk.
    fn change<E>(
        &self,
        file: &Path,
        change: impl FnOnce(&PkiState) -> Result<PkiState, E>,
    ) -> Result<io::Result<()>, E> {
        let _guard = self.changing.lock().unwrap_or_else(PoisonError::into_inner);
        let state = self.state.load();
        let changed = change(&state)?;
        if changed == **state {
            return Ok(Ok(()));
        }
        let written = write_private(file, changed.to_text().as_bytes());
        Ok(written.map(|()| self.state.store(Arc::new(changed))))
    }

    /// The join secret and its generation.
    pub(crate) fn secret(&self) -> (u64, [u8; SECRET_BYTES]) {
        let JoinSecret { generation, bytes } = self.state.load().secret;
        (generation, bytes)
    }

    /// Reads the file; `None` if it does not exist.
    pub(crate) fn load(path: &Path) -> io::Result<Option<Self>> {
        match std::fs::read_to_string(path) {
            Ok(text) => Self::parse(&text)
                .map(Some)
                .ok_or_else(|| invalid(CodecError::Corrupted(format!("{} is damaged", path.display())))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(crate) fn save(&self, path: &Path) -> io::Result<()> {
        write_private(path, self.to_text().as_bytes())
    }

    /// The content of the file.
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

    /// Checks a join secret. Only hashes are compared, so the timing reveals nothing about the secret.
    pub(crate) fn admits(&self, secret: &[u8]) -> bool {
        Sha256::digest(secret) == Sha256::digest(self.state.load().secret.bytes)
    }

    /// TLS for the listener.
    pub(crate) fn server_tls(&self, id: ReplicaId, renewal: Duration) -> Result<tokio_rustls::TlsAcceptor, TlsError> {
        let state = self.state.load();
        acceptor(&state.roots(), state.current.leaf(id, renewal)?)
    }

    /// TLS for calls to other replicas.
    pub(crate) fn client_tls(&self, id: ReplicaId, renewal: Duration) -> Result<ClientTls, rcgen::Error> {
        let state = self.state.load();
        Ok(ClientTls::trusting(&state.roots()).with_certificate(state.current.leaf(id, renewal)?))
    }
}

/// The join secret already has the highest possible generation. Only an attacker would set that, to prevent the secret
/// from being replaced.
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
