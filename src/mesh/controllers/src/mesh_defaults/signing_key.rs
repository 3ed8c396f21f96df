//! The first key that signs the dataplane tokens of a mesh.

use identity::token::{KeyRing, latest_signing_key};
use identity::{KeyError, RsaPrivateKey};
use model::kinds::secret::Secret;
use model::registry::{MESH, SECRET};
use model::{Key, Labels, Spec};
use store::{Put, State, StatusChange};

/// Why a key cannot be stored in a Secret.
#[derive(Debug, thiserror::Error)]
pub enum SigningKeySecretError {
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error(transparent)]
    Encode(#[from] serde_json::Error),
}

/// Whether a mesh has no signing key. A key that cannot be read counts as a key, so that it is not replaced.
pub fn lacks_signing_key(state: &State, mesh: &str) -> bool {
    let secrets = state.in_mesh(SECRET, mesh).map(|secret| &**secret);
    latest_signing_key(&KeyRing::dataplane(mesh), secrets).is_err_and(|error| error.is_not_found())
}

/// The write that stores `key` as the signing key number 1 of a mesh. The caller generates the key on a blocking thread.
///
/// # Errors
/// If the key cannot be encoded.
pub fn build_signing_key(mesh: &str, key: &RsaPrivateKey) -> Result<Put, SigningKeySecretError> {
    Ok(Put {
        key: KeyRing::dataplane(mesh).secret("1"),
        labels: Labels::new(),
        spec: Spec::from_typed(Secret::new(key.to_pem()?))?,
        status: StatusChange::Keep,
        owner: Some(Key::global(MESH, mesh)),
        times: None,
    })
}
