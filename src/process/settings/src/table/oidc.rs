//! Settings of single sign-on with OpenID Connect.

use crate::setting::{StringMap, Strings, Structs};

/// The path of the section.
pub const OIDC_SECTION: &str = "apiServer.authn.oidc";

settings! {
    /// The URL of the OpenID Connect provider with which people [sign in](../../security/sso.md), exactly as in the claim `iss`.
    OIDC_ISSUER: str = "", "apiServer.authn.oidc.issuer", "API_SERVER_AUTHN_OIDC_ISSUER";
    /// The ID of the client that is registered at the provider. ID tokens must have it as an audience.
    OIDC_CLIENT_ID: str = "", "apiServer.authn.oidc.clientId", "API_SERVER_AUTHN_OIDC_CLIENT_ID";
    /// The secret of that client, if it has one. It is sent only to the provider.
    OIDC_CLIENT_SECRET: str = "", "apiServer.authn.oidc.clientSecret", "API_SERVER_AUTHN_OIDC_CLIENT_SECRET";
    /// A PEM file with the CAs of the provider. If empty, those of the system are used.
    OIDC_CA_FILE: str = "", "apiServer.authn.oidc.caFile", "API_SERVER_AUTHN_OIDC_CA_FILE";
    /// The scopes to request. Some providers list groups only with the scope `groups`.
    OIDC_SCOPES: Strings = &["openid", "email", "profile", "offline_access"], "apiServer.authn.oidc.scopes", "API_SERVER_AUTHN_OIDC_SCOPES";
    /// The claim with the name of the user. Choose one that users cannot change.
    OIDC_USERNAME_CLAIM: str = "email", "apiServer.authn.oidc.usernameClaim", "API_SERVER_AUTHN_OIDC_USERNAME_CLAIM";
    /// The prefix for the names of users. It ends with a colon.
    OIDC_USERNAME_PREFIX: str = "oidc:", "apiServer.authn.oidc.usernamePrefix", "API_SERVER_AUTHN_OIDC_USERNAME_PREFIX";
    /// The claim with the groups of the user. If empty, groups are not read.
    OIDC_GROUPS_CLAIM: str = "groups", "apiServer.authn.oidc.groupsClaim", "API_SERVER_AUTHN_OIDC_GROUPS_CLAIM";
    /// The prefix for the names of groups. It ends with a colon.
    OIDC_GROUPS_PREFIX: str = "oidc:", "apiServer.authn.oidc.groupsPrefix", "API_SERVER_AUTHN_OIDC_GROUPS_PREFIX";
    /// Claims that an ID token must have, with their values.
    OIDC_REQUIRED_CLAIMS: StringMap = &[], "apiServer.authn.oidc.requiredClaims", "API_SERVER_AUTHN_OIDC_REQUIRED_CLAIMS";
    /// Issuers of tokens for pipelines. Each has `issuer`, `audience`, `prefix` and `requiredClaims`, and may have `usernameClaim` (by default `sub`), `groupsClaim` and `caFile`.
    OIDC_PIPELINE_ISSUERS: Structs = "[]", "apiServer.authn.oidc.pipelineIssuers", "";
}
