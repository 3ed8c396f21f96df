//! Checks dataplane tokens.

use std::sync::Arc;

use identity::token::{JoinedMember, PublicKeyEntry, validity};
use store::State;

use super::error::AdmissionError;
use super::grants::{Claimant, Grants, NotGranted, Proof, TokenProof};
use super::presented_token::PresentedToken;
use super::service_account::{ReviewedAccount, TokenReviewer};
use crate::settings::ActorSettings;

/// How proxies authenticate.
#[derive(Clone, Debug)]
pub enum Authentication {
    /// Not at all: every Dataplane is accepted.
    None,
    /// With a dataplane token.
    Token {
        /// Keys from the configuration; they are tried before stored keys.
        public_keys: Vec<PublicKeyEntry>,
        /// Whether signing keys stored in the mesh are tried as well.
        use_secrets: bool,
        /// Whether the store is lost when the process ends. It only adds a hint to error messages.
        in_memory: bool,
    },
    /// With a service account token of their Pod, which the cluster checks.
    ServiceAccount(Arc<dyn TokenReviewer>),
}

/// What a proxy presents.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Credential<'a> {
    pub(crate) token: &'a PresentedToken,
    /// Who it belongs to, where the cluster was asked.
    pub(crate) account: Option<&'a ReviewedAccount>,
}

/// Checks that the credential belongs to the Dataplane, and that it grants the identity and the roles of the Dataplane.
/// Returns what it grants.
pub(super) fn check_claimant(
    settings: &ActorSettings,
    state: &State,
    credential: &Credential<'_>,
    claimant: Claimant<'_>,
) -> Result<Grants, AdmissionError> {
    let proof = prove(settings, state, credential, claimant)?;
    let grants = Grants::new(proof, settings, claimant);
    grants.check(state, settings, claimant).map_err(|error| AdmissionError::Authentication(error.to_string()))?;
    Ok(grants)
}

/// Checks that the credential is valid. Whether it belongs to the Dataplane is up to [`Grants`].
fn prove(
    settings: &ActorSettings,
    state: &State,
    credential: &Credential<'_>,
    claimant: Claimant<'_>,
) -> Result<Proof, AdmissionError> {
    if let Authentication::ServiceAccount(_) = settings.authentication {
        let account = credential.account.ok_or(NotGranted::Account);
        let account = account.map_err(|error| AdmissionError::Authentication(error.to_string()))?;
        return Ok(Proof::Account(account.clone(), claimant.created));
    }
    let claims = credential.token.claims(settings, state, &claimant.id.mesh);
    let claims = claims.map_err(|error| AdmissionError::Authentication(error.to_string()))?;
    let is_of_member = JoinedMember::key_of_token(&credential.token.id()).is_some();
    let issued = validity(&credential.token.text).map(|(issued, _)| issued);
    Ok(claims.map_or(Proof::Unneeded, |claims| Proof::Token(TokenProof { claims, is_of_member, issued })))
}
