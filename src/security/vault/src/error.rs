//! Why a MeshIdentity gets no CA from Vault.

use crate::api::VaultError;
use controllers::identities::mesh_ca::MeshCaError;
use controllers::identities::rotation::MeshRotationError;
use identity::client_tls::ClientTlsError;
use identity::x509::X509Error;
use jiff::SignedDuration;
use model::kinds::mesh_trust::rollout::TRUST_ZONES;
use model::spiffe::SpiffeTemplateError;
use model::{Key, Timestamp};
use store::CommitError;

/// The messages appear in `kumactl check`.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RenewalError {
    #[error("{0}: {remedy}", remedy = choose_remedy(.0, "check the credentials in connection.server.auth, and their role in Vault"))]
    Login(VaultError),
    #[error("{0}: {remedy}", remedy = choose_remedy(.0, "check that pki.mount and pki.issuer exist in Vault"))]
    ReadIssuer(VaultError),
    #[error("{0}: {remedy}", remedy = choose_remedy(.0, "check that the Vault policy allows this request, and that the issuer may sign CAs"))]
    Sign(VaultError),
    #[error("Vault's issuer expires at {0:.0}, before a new CA would: replace it, or lower pki.intermediateExpiry")]
    IssuerExpires(Timestamp),
    #[error("Vault limits the CA to {0:#}: raise max-lease-ttl of the secrets engine, or lower pki.intermediateExpiry")]
    Lifetime(SignedDuration),
    #[error("Vault signed a CA that starts at {0:.0}: synchronize the clocks of Vault and the control plane")]
    Clock(Timestamp),
    #[error("Vault did not return the requested certificate: check that pki.mount is a PKI secrets engine")]
    Unusable,
    #[error(
        "{0} is a manual copy of the CA, and would not get the next one: delete it. If zones need it, first give the Mesh the label \
         `{TRUST_ZONES}: enabled`"
    )]
    Copied(Key),
    #[error("cannot read the service account token of the control plane ({0}): mount it, or set auth.kubernetes.token")]
    ServiceAccount(std::io::Error),
    #[error("connection is incomplete, or has an unknown type: apply the MeshIdentity again to see the field")]
    Incomplete,
    #[error("{0}: fix the certificates in connection.server")]
    Tls(#[from] ClientTlsError),
    #[error("cannot store the new CA: {0}")]
    Store(#[from] CommitError),
    #[error(transparent)]
    Source(#[from] MeshCaError),
    #[error(transparent)]
    Rotation(#[from] MeshRotationError),
    #[error(transparent)]
    TrustDomain(#[from] SpiffeTemplateError),
    #[error(transparent)]
    Key(#[from] X509Error),
    #[error(transparent)]
    Encode(#[from] serde_json::Error),
    #[error(transparent)]
    Thread(#[from] tokio::task::JoinError),
}

fn choose_remedy(error: &VaultError, if_refused: &'static str) -> &'static str {
    match error {
        VaultError::Unreachable(_) | VaultError::Malformed { .. } => {
            "check the address and tls in connection, and that Vault runs"
        }
        VaultError::Unavailable(_) => "unseal it, or check its active node",
        VaultError::Redirect => "use the address of the active node, or enable request forwarding in Vault",
        VaultError::Refused { .. } => if_refused,
    }
}
