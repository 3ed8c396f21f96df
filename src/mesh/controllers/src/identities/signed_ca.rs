//! How a CA from Vault enters the rotation. Controllers send no requests, so the crate `vault` asks [`find_demand`], and stores
//! the signed CA with [`offer`] in the Secret in which a rotation keeps its new CA.

use identity::x509::{CertificatePair, Intermediate};
use model::kinds::mesh_trust::rollout::{TrustStage, is_published};
use model::kinds::secret::Secret;
use model::{Fault, FaultReason, Key, Resource, Spec, Timestamp};
use store::{State, Txn};

use super::intermediate_age::IntermediateAge;
use super::mesh_ca::{self, MeshCaError, next_authority, next_secret, trust_of};
use super::rotation::{self, MeshRotationError};
use super::zone_trust::{authorities, find_manual_copies};
use crate::local_sources::LocalSources;

/// Whether a MeshIdentity would take a new CA from Vault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CaDemand {
    /// No: a rotation is in progress, or the status of the identity reports an error.
    Blocked,
    /// Not before its CA is overdue: this MeshTrust of its mesh is a manual copy, and calls that depend on it would fail.
    Copied(Key),
    /// It needs one: it has none from Vault, or a rotation was requested.
    Required,
    /// It has this one, which can be replaced.
    Optional(Intermediate),
}

/// The demand of a MeshIdentity that uses Vault.
///
/// # Errors
/// If its CA cannot be replaced.
pub fn find_demand(state: &State, identity: &Resource, now: Timestamp) -> Result<CaDemand, MeshRotationError> {
    rotation::check_rotatable(state, identity)?;
    rotation::check_next_secret(state, identity)?;
    if next_authority(state, identity).is_some() || mesh_ca::has_reserved_name(identity) {
        return Ok(CaDemand::Blocked);
    }
    let (current, trust) = match (mesh_ca::load(state, identity, &LocalSources::default()), trust_of(state, identity)) {
        (Err(MeshCaError::Missing), _) => return Ok(CaDemand::Required),
        (Ok(current), Some(trust)) if is_published(trust) && TrustStage::from_trust(trust).is_none() => {
            (Intermediate::parse(&current.certificate_pem), trust)
        }
        _ => return Ok(CaDemand::Blocked),
    };
    if rotation::is_due(state, trust) {
        return Ok(CaDemand::Required);
    }
    let can_wait = current.as_ref().is_none_or(|ca| IntermediateAge::at(ca, now) < IntermediateAge::Overdue);
    if can_wait
        && let Some(copy) = find_manual_copies(state, &authorities(trust)).find(|copy| copy.key.mesh == trust.key.mesh)
    {
        return Ok(CaDemand::Copied(copy.key.clone()));
    }
    Ok(current.map_or(CaDemand::Required, CaDemand::Optional))
}

/// Warns of the manual copies of its CA in other meshes. Their owners must not be able to delay its renewal.
pub fn warn_of_foreign_copies(state: &State, identity: &Resource) -> Vec<Fault> {
    const MESSAGE: &str =
        "it is a manual copy of a CA that Vault replaces regularly: calls fail unless you add each new CA";
    let cas = trust_of(state, identity).map(|trust| authorities(trust)).unwrap_or_default();
    let copies = find_manual_copies(state, &cas).filter(|copy| copy.key.mesh != identity.key.mesh);
    copies.map(|copy| Fault::new(&copy.key, FaultReason::CredentialExpiring, MESSAGE)).collect()
}

/// The transaction that hands a CA to the controller. `state` must be from before its key was generated.
///
/// # Errors
/// If it cannot be encoded.
pub fn offer(state: &State, identity: &Resource, ca: &CertificatePair) -> serde_json::Result<Txn> {
    let key = next_secret(identity);
    let spec = Spec::from_typed(Secret::new(ca.to_bundle()))?;
    let labels = rotation::secret_labels(rotation::requested(state, &key.mesh));
    Ok(Txn::new().require_as_in(state, key.clone()).put_owned(key, labels, spec, identity.key.clone()))
}
