//! Reports when the CAs of a zone expire.

use std::sync::Arc;

use identity::x509::{Intermediate, validity_period};
use model::kinds::mesh_trust::MeshTrust;
use model::registry::MESH_IDENTITY;
use model::{Expiry, Fault, FaultReason, Resource, Timestamp};
use store::State;

use super::intermediate_age::IntermediateAge;
use super::mesh_ca::{distributes_next, has_ca, trust_of};
use super::rotation::check_rotatable;

/// The lifetime of the CA of each MeshIdentity.
pub fn list_expiries(state: &State) -> Vec<Expiry> {
    state.list_kind(MESH_IDENTITY).filter_map(|identity| read_expiry(state, identity)).collect()
}

/// The lifetime of the published CA that issues the certificates of a MeshIdentity.
pub fn read_expiry(state: &State, identity: &Resource) -> Option<Expiry> {
    let pem = find_issuing_ca(state, identity)?;
    let (issued, expires) = validity_period(pem)?;
    let remedy = match check_rotatable(state, identity) {
        Ok(()) if Intermediate::parse(pem).is_some() => {
            "it is renewed through Vault, and kumactl check says why if that fails"
        }
        Ok(()) => "run kumactl rotate mesh-ca",
        Err(_) => "apply a MeshIdentity with another name and a new CA, and then delete this one",
    };
    Some(Expiry { key: identity.key.clone(), credential: "mesh CA", not_before: Some(issued), issued, expires, remedy })
}

/// An error for each CA from Vault that is close to its expiry. Afterwards its [`Expiry`] is one.
pub fn list_critical(state: &State, now: Timestamp) -> Vec<Fault> {
    let report = |identity: &Arc<Resource>| {
        let ca = Intermediate::parse(find_issuing_ca(state, identity)?)?;
        (IntermediateAge::at(&ca, now) >= IntermediateAge::Critical && now < ca.expires).then(|| {
            let message = format!("its CA from Vault was not renewed, and calls will fail at {:.0}", ca.expires);
            Fault::new(&identity.key, FaultReason::CaAboutToExpire, message)
        })
    };
    state.list_kind(MESH_IDENTITY).filter_map(report).collect()
}

fn find_issuing_ca<'a>(state: &'a State, identity: &Resource) -> Option<&'a str> {
    let trust = trust_of(state, identity).filter(|_| has_ca(identity))?;
    let pems: Vec<_> = trust.spec::<MeshTrust>()?.pems().collect();
    pems.into_iter().nth_back(usize::from(distributes_next(trust)))
}
