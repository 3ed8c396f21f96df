//! How a CA from Vault enters the rotation. Controllers send no requests, so the crate `vault-ca` asks [`find_demand`], and stores
//! the signed CA with [`offer`] in the Secret in which a rotation keeps its new CA.

use identity::x509::{CertificatePair, Intermediate};
use model::kinds::mesh_trust::rollout::TrustStage;
use model::kinds::secret::Secret;
use model::{Resource, Spec};
use store::{State, Txn};

use super::local_sources::LocalSources;
use super::mesh_ca::{self, MeshCaError, next_authority, next_secret, trust_of};
use super::rotation::{self, MeshRotationError};

/// Whether a MeshIdentity would take a new CA from Vault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CaDemand {
    /// No: a rotation is in progress, or the status of the identity reports an error.
    Blocked,
    /// It needs one: it has none from Vault, or a rotation was requested.
    Required,
    /// It has this one, which can be replaced.
    Optional(Intermediate),
}

/// The demand of a MeshIdentity that uses Vault.
///
/// # Errors
/// If its CA cannot be replaced.
pub fn find_demand(state: &State, identity: &Resource) -> Result<CaDemand, MeshRotationError> {
    rotation::check_rotatable(state, identity)?;
    rotation::check_next_secret(state, identity)?;
    if next_authority(state, identity).is_some() || mesh_ca::has_reserved_name(identity) {
        return Ok(CaDemand::Blocked);
    }
    Ok(match (mesh_ca::load(state, identity, &LocalSources::default()), trust_of(state, identity)) {
        (Err(MeshCaError::Missing), _) => CaDemand::Required,
        (Ok(_), Some(trust)) if rotation::is_due(state, trust) => CaDemand::Required,
        (Ok(current), Some(trust)) if TrustStage::from_trust(trust).is_none() => {
            Intermediate::parse(&current.certificate_pem).map_or(CaDemand::Required, CaDemand::Optional)
        }
        _ => CaDemand::Blocked,
    })
}

/// The transaction that hands a CA to the controller. `state` must be from before its key was generated.
///
/// # Errors
/// If it cannot be encoded.
pub fn offer(state: &State, identity: &Resource, ca: &CertificatePair) -> serde_json::Result<Txn> {
    let (key, spec) = (next_secret(identity), Spec::from_typed(Secret::new(ca.to_bundle()))?);
    let labels = rotation::secret_labels(rotation::requested(state, &key.mesh));
    Ok(Txn::new().require_as_in(state, key.clone()).put_owned(key, labels, spec, identity.key.clone()))
}
