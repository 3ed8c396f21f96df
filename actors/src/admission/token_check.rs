//! Explains why a dataplane token is rejected. The error that ends a stream is not enough, because it uses Kuma's wording,
//! which often does not name the cause.

use std::sync::Arc;

use http::HeaderMap;
use identity::token::{KeyRing, claimed_mesh, claimed_name};
use model::Key;
use model::registry::{DATAPLANE, MESH};
use server::limits::Client;

use super::admit::admit_reporter;
use super::header_token::HeaderToken;
use crate::authentication::Authentication;
use crate::context::SharedContext;
use crate::credentials::{AdmissionError, NotGranted, PresentedToken, RegistrationError};
use crate::proxy_id::ProxyId;
use crate::token_status::Lockout;

/// The answer to a `kuma-dp` that presents its current token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenCheck {
    /// The proxy can connect with the token, and the token's expiry time was recorded. Also returned when proxies need no
    /// dataplane token.
    Accepted,
    /// The token is valid, but the proxy is not connected to this replica.
    NotConnected,
    /// The proxy cannot connect with the token, for this reason.
    Refused(String),
}

pub(crate) fn check_token(shared: &SharedContext, headers: &HeaderMap, id: &ProxyId) -> TokenCheck {
    let token = match PresentedToken::from_headers(headers, clock::now()) {
        Ok(token) => token,
        Err(error) => return TokenCheck::Refused(error.to_string()),
    };
    let Authentication::Token { .. } = token.authentication(&shared.settings) else { return TokenCheck::Accepted };
    if let Some(lockout) = find_lockout(shared, &token, id) {
        return TokenCheck::Refused(lockout.to_string());
    }
    if !shared.token_lifetimes.is_connected(id) {
        return TokenCheck::NotConnected;
    }
    if let Err(error) = admit_reporter(shared, Arc::clone(&token), id) {
        return TokenCheck::Refused(error.to_string());
    }
    shared.token_lifetimes.renew(id, &token.text);
    TokenCheck::Accepted
}

/// Checks that a token is valid for a proxy with this name. The result does not depend on the stored Dataplanes.
pub(crate) async fn check_name(
    shared: &SharedContext,
    client: &Client,
    token: &PresentedToken,
    id: &ProxyId,
) -> Result<(), AdmissionError> {
    if let Authentication::ServiceAccount(_) = token.authentication(&shared.settings) {
        let address = client.address().to_string();
        let _permit = shared.token_reviews.wait(&address).await;
        let reviewed = HeaderToken::check(shared, token).await?;
        if reviewed.account().is_some_and(|account| account.may_name(id)) {
            return Ok(());
        }
        return Err(AdmissionError::Authentication(NotGranted::Account.to_string()));
    }
    let Some(lockout) = find_lockout(shared, token, id) else { return Ok(()) };
    shared.lockouts.record(&shared.store.snapshot(), id.dataplane(), &lockout);
    Err(AdmissionError::Authentication(lockout.to_string()))
}

/// Records why a proxy was rejected (a [`Lockout`]), unless the error is transient. Nothing is recorded for service account
/// tokens, because Kubernetes manages them.
pub(crate) fn record_refusal(shared: &SharedContext, token: &PresentedToken, node: &str, error: &AdmissionError) {
    let is_transient = matches!(
        error,
        AdmissionError::Closed
            | AdmissionError::Duplicate
            | AdmissionError::ForeignStandby(_)
            | AdmissionError::ChangedStandby(_)
            | AdmissionError::Registration(RegistrationError::Contended | RegistrationError::Store(_))
    );
    let has_token = matches!(token.authentication(&shared.settings), Authentication::Token { .. });
    if has_token
        && !is_transient
        && let Ok(id) = ProxyId::parse(node)
    {
        let lockout = find_lockout(shared, token, &id).unwrap_or_else(|| Lockout::Authentic(error.to_string()));
        shared.lockouts.record(&shared.store.snapshot(), id.dataplane(), &lockout);
    }
}

/// Records a [`Lockout`] for a stream with an invalid token when the first request could not be read. This happens in a large
/// mesh, where the first request exceeds the size limit for unauthenticated clients. The node id is then unknown, so the proxy
/// is identified from the token's claims.
pub(crate) fn record_unread_refusal(shared: &SharedContext, token: &PresentedToken) {
    let Some(mesh) = claimed_mesh(&token.text) else { return };
    let state = shared.store.snapshot();
    let Err(error) = token.claims(&shared.settings, &state, &mesh) else { return };
    let key =
        claimed_name(&token.text).map_or_else(|| Key::global(MESH, &mesh), |name| Key::new(DATAPLANE, &mesh, &name));
    shared.lockouts.record(&state, key, &Lockout::for_token(&state, &KeyRing::dataplane(&mesh), &token.text, &error));
}

/// Finds a problem with the token itself, regardless of the Dataplane's contents.
fn find_lockout(shared: &SharedContext, token: &PresentedToken, id: &ProxyId) -> Option<Lockout> {
    let state = shared.store.snapshot();
    let mesh = claimed_mesh(&token.text).filter(|mesh| !mesh.is_empty()).unwrap_or_else(|| id.mesh.to_string());
    let claims = match token.claims(&shared.settings, &state, &mesh) {
        Ok(claims) => claims?,
        Err(error) => return Some(Lockout::for_token(&state, &KeyRing::dataplane(&mesh), &token.text, &error)),
    };
    let mut bound = [("mesh", &*claims.mesh, &*id.mesh), ("Dataplane", &*claims.name, &*id.name)].into_iter();
    let (what, allowed, actual) = bound.find(|(_, allowed, actual)| !allowed.is_empty() && allowed != actual)?;
    Some(Lockout::Authentic(format!("the token is for the {what} {allowed:?}, not for {actual:?}")))
}
