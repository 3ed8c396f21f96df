//! Checks of the providers for single sign-on.

use std::time::Duration;

use api_types::checks::Finding;
use oidc::{OidcAuthenticator, ProviderError};

api_types::declare_codes! {
    pub(super) const CODES;
    OIDC_PROVIDER_UNREACHABLE = Error "OidcProviderUnreachable":
        "an OpenID Connect provider does not answer, so its users cannot sign in",
        "check the provider, and the network from the control plane to it; user tokens of the control plane still work",
        "security/sso.md";
    OIDC_PROVIDER_MISCONFIGURED = Error "OidcProviderMisconfigured":
        "an OpenID Connect provider does not match the settings, so its users cannot sign in",
        "correct `apiServer.authn.oidc` and restart the replicas, or correct the client at the provider",
        "security/sso.md";
}

/// `timeout` is how long to wait for each provider, if less than usual.
pub(super) async fn check_providers(oidc: &OidcAuthenticator, timeout: Option<Duration>) -> Vec<Finding> {
    let report = |error: ProviderError| match error {
        ProviderError::Unreachable { .. } => Finding::new(OIDC_PROVIDER_UNREACHABLE, error.to_string()),
        ProviderError::Misconfigured { .. } => Finding::new(OIDC_PROVIDER_MISCONFIGURED, error.to_string()),
    };
    oidc.check(timeout).await.into_iter().map(report).collect()
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;
    use settings::{SettingsTree, keys};

    use super::*;

    #[tokio::test]
    async fn a_failing_oidc_provider_gets_its_code() {
        for (status, code) in
            [(StatusCode::BAD_GATEWAY, OIDC_PROVIDER_UNREACHABLE), (StatusCode::NOT_FOUND, OIDC_PROVIDER_MISCONFIGURED)]
        {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let mut tree = SettingsTree::defaults().clone();
            tree.set(keys::OIDC_ISSUER, &format!("http://{}", listener.local_addr().unwrap()));
            tree.set(keys::OIDC_CLIENT_ID, "kuma");
            tokio::spawn(axum::serve(listener, axum::Router::new().fallback(async move || status)).into_future());
            let oidc = OidcAuthenticator::from_tree(&tree).unwrap();
            tokio::select! {
                () = oidc.run() => unreachable!(),
                found = check_providers(&oidc, None) => assert_eq!(Vec::from_iter(found.iter().map(|it| it.code)), [code]),
            }
        }
    }
}
