//! The bodies of the routes under `/oidc`. They have no `Debug`, so that no token gets into a log.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Starts a sign-in in a browser.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OidcAuthorizationRequest {
    /// Where the provider sends the browser afterwards. It must be registered there.
    pub redirect_uri: String,
}

/// The page of the provider, and the random values that the browser keeps until it returns.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OidcAuthorization {
    pub url: String,
    /// The browser must refuse a redirect with another state.
    pub state: String,
    pub nonce: String,
    pub code_verifier: String,
}

/// A sign-in that the user confirms in any browser (RFC 8628, section 3.2).
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct OidcDeviceAuthorization {
    pub device_code: String,
    pub user_code: String,
    // Google has its own name for it.
    #[serde(alias = "verification_url")]
    pub verification_uri: String,
    /// The same page with the user code filled in.
    pub verification_uri_complete: Option<String>,
    /// The lifetime of the codes, in seconds.
    pub expires_in: u32,
    /// The pause between requests for tokens, in seconds; by default 5.
    pub interval: Option<u32>,
}

/// What a client exchanges for tokens.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(tag = "type", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum OidcGrant {
    AuthorizationCode { code: String, redirect_uri: String, code_verifier: String, nonce: String },
    DeviceCode { device_code: String },
    RefreshToken { refresh_token: String },
}

/// The answer to a grant that was not refused.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(tag = "status", rename_all = "camelCase")]
pub enum OidcGrantResult {
    Granted {
        tokens: OidcTokens,
    },
    /// The user has not confirmed the device code yet.
    Pending,
    /// The same, and the client must add five seconds to its interval.
    SlowDown,
}

/// The tokens of a user who has signed in.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OidcTokens {
    /// The name of the user, with its prefix.
    pub user: String,
    /// The bearer token for this API.
    pub id_token: String,
    /// The token for the next renewal, if the provider allows one.
    pub refresh_token: Option<String>,
    /// After this time, the ID token is about to expire.
    pub renew_in_seconds: u32,
}

/// Ends a sign-in.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OidcRevocation {
    pub refresh_token: String,
}
