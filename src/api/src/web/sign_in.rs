//! The routes with which the web interface and `kumactl login` sign in at the OpenID Connect provider.

use std::sync::LazyLock;

use logging::AUDIT_LOG;
use oidc::SignIn;
use oidc::messages::{
    OidcAuthorization, OidcAuthorizationRequest, OidcDeviceAuthorization, OidcGrant, OidcGrantResult, OidcRevocation,
};
use serde_json::{Map, Value};
use server::limits::{OpenCall, OpenCalls, short_reason};

use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;

/// Anonymous clients call these routes, and each call can hold a connection to the provider.
static OPEN: LazyLock<OpenCalls> = LazyLock::new(|| OpenCalls::at_most(128));
static OPEN_BY_ADDRESS: LazyLock<OpenCalls> = LazyLock::new(|| OpenCalls::at_most(32));

pub(crate) fn add(routes: &mut Routes) {
    routes
        .post("/oidc/authorize", Needs::Nothing, authorize)
        .summary("Start single sign-on in a browser")
        .body::<OidcAuthorizationRequest>()
        .returns::<OidcAuthorization>();
    routes
        .post("/oidc/device", Needs::Nothing, authorize_device)
        .summary("Start single sign-on with a device code")
        .body::<Map<String, Value>>()
        .returns::<OidcDeviceAuthorization>();
    routes
        .post("/oidc/token", Needs::Nothing, exchange)
        .summary("Exchange a code or a refresh token for an ID token")
        .body::<OidcGrant>()
        .returns::<OidcGrantResult>();
    routes
        .post("/oidc/revoke", Needs::Nothing, revoke)
        .summary("Revoke a refresh token, if the provider supports that")
        .body::<OidcRevocation>()
        .returns::<Map<String, Value>>();
}

/// The provider, and the places that the call holds until they are dropped.
fn admit(call: &Call) -> Result<(&SignIn, (OpenCall, OpenCall)), Problem> {
    let remedy = "set apiServer.authn.oidc.issuer on the control plane, or use a user token";
    let sign_in = call
        .settings()
        .oidc
        .sign_in()
        .ok_or_else(|| Problem::not_found_because("Single sign-on is not configured", remedy))?;
    let places = OPEN_BY_ADDRESS.open(&call.client.address().to_string()).zip(OPEN.open(""));
    Ok((sign_in, places.ok_or_else(|| Problem::too_many("too many clients are signing in; try again"))?))
}

async fn authorize(call: Call) -> Answer {
    let (sign_in, _places) = admit(&call)?;
    let OidcAuthorizationRequest { redirect_uri } = call.json_body()?;
    Ok(json::response(&sign_in.authorize(&redirect_uri).await?))
}

async fn authorize_device(call: Call) -> Answer {
    let (sign_in, _places) = admit(&call)?;
    Ok(json::response(&sign_in.authorize_device().await?))
}

async fn exchange(call: Call) -> Answer {
    let (sign_in, _places) = admit(&call)?;
    let grant = call.json_body()?;
    let result = sign_in.exchange(&grant).await;
    if let Ok(OidcGrantResult::Granted { tokens }) = &result
        && let Err(revoked) = join_server::issued::check_user(&call.api.store.snapshot(), &tokens.user, None)
    {
        audit(&call, Some(&tokens.user), "refused", Some(short_reason(&revoked)));
        return Err(revoked.into());
    }
    let (author, outcome) = match &result {
        Ok(OidcGrantResult::Granted { tokens }) if !matches!(grant, OidcGrant::RefreshToken { .. }) => {
            (Some(tokens.user.as_str()), "success")
        }
        Ok(result) => return Ok(json::response(result)),
        Err(oidc::SignInError::Provider(_)) => (None, "failed"),
        Err(_) => (None, "refused"),
    };
    audit(&call, author, outcome, result.as_ref().err().map(short_reason));
    Ok(json::response(&result?))
}

fn audit(call: &Call, author: Option<&str>, outcome: &str, detail: Option<String>) {
    tracing::info!(
        target: AUDIT_LOG,
        author,
        address = call.address.map(tracing::field::display),
        action = "sign-in",
        resource = &*call.template,
        result = outcome,
        detail,
        "request"
    );
}

async fn revoke(call: Call) -> Answer {
    let (sign_in, _places) = admit(&call)?;
    let OidcRevocation { refresh_token } = call.json_body()?;
    sign_in.revoke(&refresh_token).await?;
    Ok(json::response(&Map::new()))
}
