//! Moves the MeshTrusts of a zone through the stages of a new CA.
//!
//! All progress is in the labels of the MeshTrust, so another leader continues it. A stage ends when the label [`ACKNOWLEDGED`]
//! appears. Kubernetes writes one object at a time, so every step is ordered such that it can be interrupted and repeated.
//!
//! [`ACKNOWLEDGED`]: model::kinds::mesh_trust::rollout::ACKNOWLEDGED

use std::sync::Arc;

use identity::x509::{CertificatePair, CertificateSubject, Intermediate, X509Error, generate_authority};
use model::kinds::mesh_trust::rollout::{
    REQUESTED, ROTATING, ROTATION, TrustStage, is_published, predates, time_label,
};
use model::kinds::mesh_trust::{CaBundle, MeshTrust};
use model::kinds::references::{authority_secrets, takes_stored_authority};
use model::kinds::secret::Secret;
use model::registry::{MESH, MESH_IDENTITY, MESH_TRUST};
use model::transition::Transition;
use model::{Key, Labels, Resource, Spec};
use store::State;

use super::intermediate_age::IntermediateAge;
use super::mesh_ca::{self, next_authority, next_secret, trust_anchor, trust_of};
use crate::pass::Pass;

/// Why the control plane cannot replace the CA of a MeshIdentity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotRotatable {
    #[error("SPIRE issues its certificates: rotate the CA there")]
    External,
    #[error("you provide its CA: apply a MeshIdentity with another name and the new CA, and then delete this one")]
    Provided,
    #[error("meshTrustCreation is Disabled, so no proxy would trust a new CA: enable it")]
    NoTrust,
}

/// Why a step of a rotation failed.
#[derive(Debug, thiserror::Error)]
pub enum MeshRotationError {
    #[error(transparent)]
    NotRotatable(#[from] NotRotatable),
    #[error("the Secret {0} has the name that the new CA needs: delete it")]
    SecretExists(Arc<str>),
    #[error(transparent)]
    Generate(#[from] X509Error),
    #[error(transparent)]
    Encode(#[from] serde_json::Error),
}

/// Checks that the CA of a MeshIdentity with a provider can be replaced.
///
/// # Errors
/// The reason, with its remedy.
pub fn check_rotatable(state: &State, identity: &Resource) -> Result<(), NotRotatable> {
    let provider = mesh_ca::provider(identity).filter(|it| it.has_ca()).ok_or(NotRotatable::External)?;
    let is_of_global = |key: &Key| state.get(key).is_some_and(|secret| !secret.is_local());
    if !provider.generates_key()
        || takes_stored_authority(identity) && authority_secrets(identity).iter().any(is_of_global)
    {
        return Err(NotRotatable::Provided);
    }
    if provider.publishes_trust() { Ok(()) } else { Err(NotRotatable::NoTrust) }
}

/// The last rotation that was requested for a mesh, in all zones or in this one; 0 if there is none.
pub(super) fn requested(state: &State, mesh: &str) -> i64 {
    let in_all_zones = state.get(&Key::global(MESH, mesh)).map_or(0, |mesh| time_label(mesh, ROTATION));
    published(state, mesh).map(|trust| time_label(trust, REQUESTED)).fold(in_all_zones, i64::max)
}

/// Ends an acknowledged stage, and starts a rotation that is due. `current_pem` is the CA of the identity.
pub(super) fn advance(
    pass: &mut Pass,
    identity: &Resource,
    current_pem: &str,
    zone: &str,
) -> Result<(), MeshRotationError> {
    let trust = |pass: &Pass| trust_of(pass.state(), identity).filter(|trust| is_published(trust)).cloned();
    match trust(pass) {
        Some(trust) if TrustStage::pending(&trust).is_none() => end_stage(pass, identity, &trust, current_pem)?,
        Some(trust) if mesh_ca::distributes_next(&trust) => discard_aged(pass, &trust)?,
        _ => {}
    }
    let next = match mesh_ca::vault_in(identity, zone) {
        Some(_) => NextCa::Signed(find_offer(pass, identity).filter(|it| it.certificate_pem != current_pem)),
        None => NextCa::Generated,
    };
    let has_offer = matches!(next, NextCa::Signed(Some(_)));
    if let Some(trust) = trust(pass).filter(|trust| TrustStage::from_trust(trust).is_none())
        && (has_offer || is_due(pass.state(), &trust) || is_moving(pass.state(), identity, &trust, zone))
    {
        start(pass, identity, &trust, next)?;
    }
    let needs_next = has_offer || trust(pass).is_some_and(|trust| mesh_ca::distributes_next(&trust));
    if !needs_next {
        delete_next(pass, identity);
    }
    Ok(())
}

/// Where a rotation gets its new CA.
enum NextCa {
    Generated,
    /// From Vault; `None` until it has signed one.
    Signed(Option<CertificatePair>),
}

/// The CA that Vault has signed for an identity. A key from before the last request for a rotation may be among the stolen ones.
pub(super) fn find_offer(pass: &Pass, identity: &Resource) -> Option<CertificatePair> {
    let state = pass.state();
    let secret = state.get(&next_secret(identity))?;
    let ca = next_authority(state, identity)?;
    let age = IntermediateAge::from_pem(&ca.certificate_pem, pass.system_time())?;
    (age == IntermediateAge::Fresh && !predates(secret, requested(state, &identity.key.mesh))).then_some(ca)
}

pub(super) fn delete_next(pass: &mut Pass, identity: &Resource) {
    if next_authority(pass.state(), identity).is_some() {
        pass.delete(&next_secret(identity));
    }
}

/// Cancels a rotation whose first stage has taken so long that the new CA is about to expire. It then starts again.
fn discard_aged(pass: &mut Pass, trust: &Resource) -> serde_json::Result<()> {
    let Some(spec) = trust.spec::<MeshTrust>().filter(|spec| spec.ca_bundles.len() > 1) else { return Ok(()) };
    let Some(next) = spec.pems().last().and_then(Intermediate::parse) else { return Ok(()) };
    if IntermediateAge::at(&next, pass.system_time()) >= IntermediateAge::Critical {
        let mut labels = trust.meta.labels.clone();
        let mut spec = spec.clone();
        spec.ca_bundles.pop();
        TrustStage::clear(&mut labels);
        pass.put(trust.key.clone(), labels, Spec::from_typed(spec)?, None);
    }
    Ok(())
}

/// Whether an identity was changed from a generated CA to Vault or back, and its MeshTrust in `zone` lacks the new CA.
pub fn is_moving(state: &State, identity: &Resource, trust: &Resource, zone: &str) -> bool {
    let newest = trust.spec::<MeshTrust>().and_then(|spec| spec.pems().last());
    newest.and_then(Intermediate::parse).is_some() != mesh_ca::vault_in(identity, zone).is_some()
        && check_rotatable(state, identity).is_ok()
}

pub(super) fn check_next_secret(state: &State, identity: &Resource) -> Result<(), MeshRotationError> {
    match state.get(&next_secret(identity)) {
        Some(secret) if !secret.is_owned_by(&identity.key) => {
            Err(MeshRotationError::SecretExists(Arc::clone(&secret.key.name)))
        }
        _ => Ok(()),
    }
}

/// Whether a requested rotation has to start. It is repeated if a MeshIdentity was deleted during it, because that CA is still trusted.
pub(super) fn is_due(state: &State, trust: &Resource) -> bool {
    let mesh = &trust.key.mesh;
    let is_outdated = |trust: &Resource| predates(trust, requested(state, mesh));
    let is_idle = || published(state, mesh).all(|trust| TrustStage::from_trust(trust).is_none());
    TrustStage::from_trust(trust).is_none()
        && (is_outdated(trust) || orphans(state, mesh).iter().any(|orphan| is_outdated(orphan)) && is_idle())
}

fn start(pass: &mut Pass, identity: &Resource, trust: &Resource, next: NextCa) -> Result<(), MeshRotationError> {
    let Some(spec) = trust.spec::<MeshTrust>() else { return Ok(()) };
    let requested = requested(pass.state(), &trust.key.mesh);
    let mut labels = trust.meta.labels.clone();
    let rotation = requested.to_string();
    if check_rotatable(pass.state(), identity).is_err() {
        // The API reports this. The request must not take effect later, when the identity is changed.
        if labels.insert(ROTATION.to_owned(), rotation.clone()) != Some(rotation) {
            pass.put(trust.key.clone(), labels, trust.spec.clone(), None);
        }
        return Ok(());
    }
    labels.insert(ROTATING.to_owned(), rotation);
    let is_new =
        |key: &Key| pass.state().get(key).is_some_and(|it| it.is_owned_by(&identity.key) && !predates(it, requested));
    // The MeshTrust was deleted with its labels, but the CA is already replaced.
    if predates(trust, requested) && authority_secrets(identity).iter().all(is_new) {
        TrustStage::Issuing.start(&mut labels);
        pass.put(trust.key.clone(), labels, trust.spec.clone(), None);
        return Ok(());
    }
    let next = match next {
        NextCa::Signed(None) => return Ok(()),
        NextCa::Signed(Some(next)) => next,
        NextCa::Generated => {
            check_next_secret(pass.state(), identity)?;
            let next = generate_authority(CertificateSubject::TrustDomain(&spec.trust_domain), pass.system_time())?;
            let secret = Spec::from_typed(Secret::new(next.to_bundle()))?;
            pass.put(next_secret(identity), Labels::new(), secret, Some(identity.key.clone()));
            next
        }
    };
    let mut spec = spec.clone();
    spec.ca_bundles.push(CaBundle::pem(trust_anchor(&next.certificate_pem, &spec)));
    TrustStage::Distributing.start(&mut labels);
    pass.put(trust.key.clone(), labels, Spec::from_typed(spec)?, None);
    Ok(())
}

fn end_stage(
    pass: &mut Pass,
    identity: &Resource,
    trust: &Resource,
    current_pem: &str,
) -> Result<(), MeshRotationError> {
    let (Some(stage), Some(spec)) = (TrustStage::from_trust(trust), trust.spec::<MeshTrust>()) else { return Ok(()) };
    let mut labels = trust.meta.labels.clone();
    let mut spec = spec.clone();
    let anchor = trust_anchor(current_pem, &spec);
    match stage {
        TrustStage::Distributing => match next_authority(pass.state(), identity) {
            Some(next) if mesh_ca::distributes_next(trust) && check_rotatable(pass.state(), identity).is_ok() => {
                store_authority(pass, identity, &next, time_label(trust, ROTATING))?;
                TrustStage::Issuing.start(&mut labels);
            }
            _ => TrustStage::clear(&mut labels),
        },
        TrustStage::Issuing => {
            // Until its own identity issues, a proxy can have the certificate of a deleted one.
            let is_behind = |other: &Arc<Resource>| {
                other.key != trust.key
                    && TrustStage::from_trust(other).is_some_and(|stage| stage < TrustStage::Removing)
            };
            // An automatic renewal leaves the CAs of other identities alone.
            let orphans = orphans(pass.state(), &trust.key.mesh);
            let rotation = time_label(trust, ROTATING);
            let is_requested = predates(trust, rotation) || orphans.iter().any(|orphan| predates(orphan, rotation));
            if is_requested && !orphans.is_empty() && is_changing_identities(pass.state(), &trust.key.mesh) {
                return Ok(());
            }
            if is_requested && !published(pass.state(), &trust.key.mesh).any(is_behind) {
                orphans.iter().for_each(|orphan| pass.delete(&orphan.key));
            }
            spec.ca_bundles = vec![CaBundle::pem(anchor)];
            TrustStage::Removing.start(&mut labels);
        }
        // Somebody has applied an earlier version of the MeshTrust.
        TrustStage::Removing if spec.pems().ne([&*anchor]) => TrustStage::Issuing.start(&mut labels),
        TrustStage::Removing => {
            labels.extend(trust.label(ROTATING).map(|rotation| (ROTATION.to_owned(), rotation.to_owned())));
            TrustStage::clear(&mut labels);
        }
    }
    pass.put(trust.key.clone(), labels, Spec::from_typed(spec)?, None);
    Ok(())
}

/// Whether proxies may still keep the certificates of a deleted MeshIdentity for their late callers.
fn is_changing_identities(state: &State, mesh: &str) -> bool {
    state.record(&Transition::record(mesh, false)).is_some_and(|it| it.find_difference().identities)
}

/// Writes the generated CA of an identity to its Secrets, with the rotation that it is from, or 0.
pub(super) fn store_authority(
    pass: &mut Pass,
    identity: &Resource,
    pair: &CertificatePair,
    rotation: i64,
) -> serde_json::Result<()> {
    let labels = secret_labels(rotation);
    for (secret, value) in authority_secrets(identity).into_iter().zip([&pair.certificate_pem, &pair.key_pem]) {
        pass.put(secret, labels.clone(), Spec::from_typed(Secret::new(value.as_bytes()))?, Some(identity.key.clone()));
    }
    Ok(())
}

/// The label also marks a key as generated, if it has replaced the content of a Secret that a user stored.
pub(super) fn secret_labels(rotation: i64) -> Labels {
    Labels::from([(ROTATION.to_owned(), rotation.to_string())])
}

/// Ends the stages of deleted MeshIdentities. If no identity is left, a rotation only has to delete their MeshTrusts.
pub(super) fn clean_orphans(pass: &mut Pass, mesh: &str) {
    let has_identity = pass.state().in_mesh(MESH_IDENTITY, mesh).any(|identity| mesh_ca::has_provider(identity));
    // While mTLS is being turned off, proxies still use their certificates.
    let transition = pass.state().record(&Transition::record(mesh, false));
    let is_in_use =
        has_identity || transition.is_some_and(|it| it.list_terms().any(|terms| !terms.identities.is_empty()));
    for orphan in orphans(pass.state(), mesh) {
        if !is_in_use && predates(&orphan, requested(pass.state(), mesh)) {
            pass.delete(&orphan.key);
        } else if TrustStage::from_trust(&orphan).is_some() {
            let mut labels = orphan.meta.labels.clone();
            TrustStage::clear(&mut labels);
            pass.put(orphan.key.clone(), labels, orphan.spec.clone(), None);
        }
    }
}

/// The MeshTrusts that were created for MeshIdentities: in a zone its own, on a global control plane those of all zones.
pub fn published<'a>(state: &'a State, mesh: &'a str) -> impl Iterator<Item = &'a Arc<Resource>> {
    state.in_mesh(MESH_TRUST, mesh).filter(|trust| is_published(trust))
}

/// The published MeshTrusts whose MeshIdentity was deleted, or has no CA any more.
fn orphans(state: &State, mesh: &str) -> Vec<Arc<Resource>> {
    let identity = |trust: &Resource| state.get(&Key::new(MESH_IDENTITY, mesh, &trust.key.name));
    published(state, mesh).filter(|trust| identity(trust).is_none_or(|it| !mesh_ca::has_ca(it))).cloned().collect()
}
