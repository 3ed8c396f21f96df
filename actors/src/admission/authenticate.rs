//! Checks dataplane tokens.

use identity::token::{JoinedMember, validity};
use model::Timestamp;
use store::State;

use crate::authentication::{Authentication, ReviewedAccount};
use crate::credentials::{AdmissionError, Claimant, Grants, NotGranted, PresentedToken, Proof, TokenProof};
use crate::settings::ActorSettings;

/// The credential that a proxy presents.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Credential<'a> {
    pub(crate) token: &'a PresentedToken,
    /// The service account of the token, if Kubernetes has reviewed it.
    pub(crate) account: Option<&'a ReviewedAccount>,
}

/// Checks that the credential belongs to the Dataplane, and that it grants the identity and the roles of the Dataplane.
/// Returns the grants.
pub(super) fn check_claimant(
    settings: &ActorSettings,
    state: &State,
    credential: &Credential<'_>,
    claimant: Claimant<'_>,
) -> Result<Grants, AdmissionError> {
    let proof = prove(settings, state, credential, &claimant.id.mesh, claimant.created)?;
    let grants = Grants::new(proof, settings, claimant);
    grants.check(state, settings, claimant).map_err(|error| AdmissionError::Authentication(error.to_string()))?;
    Ok(grants)
}

/// Checks only that the credential is valid in the mesh. [`Grants`] checks whether the credential belongs to the
/// Dataplane. `created` is the creation time of a stored Dataplane.
pub(super) fn prove(
    settings: &ActorSettings,
    state: &State,
    credential: &Credential<'_>,
    mesh: &str,
    created: Option<Timestamp>,
) -> Result<Proof, AdmissionError> {
    if let Authentication::ServiceAccount(_) = credential.token.authentication(settings) {
        let account = credential.account.ok_or(NotGranted::Account);
        let account = account.map_err(|error| AdmissionError::Authentication(error.to_string()))?;
        return Ok(Proof::Account(account.clone(), created));
    }
    let claims = credential.token.claims(settings, state, mesh);
    let claims = claims.map_err(|error| AdmissionError::Authentication(error.to_string()))?;
    let is_from_joining = JoinedMember::key_of_token(&credential.token.id()).is_some();
    // The signature that was verified above also covers the copy of the member's record.
    let member = is_from_joining.then(|| JoinedMember::read_claim(&credential.token.text)).flatten();
    let join_labels = member.iter().flat_map(|member| member.grant.labels().keys()).cloned().collect();
    let issued = validity(&credential.token.text).map(|(issued, _)| issued);
    Ok(claims
        .map_or(Proof::Unneeded, |claims| Proof::Token(TokenProof { claims, is_from_joining, join_labels, issued })))
}
