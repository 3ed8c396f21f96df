//! Tokens from the environment, from `kumactl login` and from the local service. They are looked up for each request, because
//! a command can outlast them.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use api_types::LOCAL_TOKEN_PREFIX;
use http::{HeaderValue, Method};
use oidc::messages::{OidcGrant, OidcGrantResult};
use serde::Serialize;

use super::{Answer, ApiError, Client, Json, Transport};
use crate::config::{ApiServer, Login, LoginLock, OIDC_AUTH_TYPE};

const TOKEN_VARIABLE: &str = "KUMACTL_TOKEN";
const FILE_VARIABLE: &str = "KUMACTL_TOKEN_FILE";
/// As in `kuma-cp.service`.
const SERVICE_TOKEN_FILE: &str = "/run/kuma-cp/admin.token";

/// Where the token of a request comes from. It takes precedence over all other credentials.
#[derive(Clone, Debug)]
pub(crate) enum TokenSource {
    Variable(HeaderValue),
    File(PathBuf),
    Login(Box<ApiServer>),
    /// The file of the service on this machine, if the user can read it and the service has this port.
    Service {
        port: u16,
    },
}

impl TokenSource {
    /// The name of the variable that overrides the configuration, if one is set.
    pub(crate) fn overriding_variable() -> Option<&'static str> {
        [TOKEN_VARIABLE, FILE_VARIABLE].into_iter().find(|name| std::env::var_os(name).is_some())
    }

    pub(super) fn find(server: &ApiServer) -> Result<Option<Self>> {
        Ok(match (std::env::var_os(TOKEN_VARIABLE), std::env::var_os(FILE_VARIABLE)) {
            (Some(_), Some(_)) => bail!("set only one of {TOKEN_VARIABLE} and {FILE_VARIABLE}"),
            (Some(path), None) if Path::new(&path).is_file() => {
                bail!("{TOKEN_VARIABLE} must be the token itself: for a file, set {FILE_VARIABLE}")
            }
            (Some(token), None) => {
                Some(Self::Variable(format_bearer(&token.to_string_lossy()).context(TOKEN_VARIABLE)?))
            }
            (None, Some(path)) => Some(Self::File(path.into())),
            (None, None) if server.auth_type == OIDC_AUTH_TYPE => Some(Self::Login(Box::new(server.clone()))),
            (None, None) => find_local_port(server).map(|port| Self::Service { port }),
        })
    }

    /// The value of the header `Authorization`.
    pub(super) async fn authorize(&self, client: &Client) -> Result<Option<HeaderValue>> {
        let header = match self {
            Self::Service { port } => match std::fs::read_to_string(SERVICE_TOKEN_FILE) {
                Ok(token) if token.starts_with(&format!("{LOCAL_TOKEN_PREFIX}{port}-")) => format_bearer(&token),
                Ok(_) | Err(_) => return Ok(None),
            },
            Self::Variable(header) => Ok(header.clone()),
            Self::File(path) => {
                let read = || format_bearer(&text_files::read(path)?);
                read().with_context(|| format!("{FILE_VARIABLE}={}", path.display()))
            }
            Self::Login(server) => {
                let login = match Login::read(server).filter(Login::is_current) {
                    Some(login) => login,
                    // As a task, it stores the new refresh token even if this request is cancelled.
                    None => tokio::spawn(renew(client.clone(), server.clone())).await??,
                };
                format_bearer(&login.id_token)
            }
        };
        header.map(Some)
    }
}

/// The port of a control plane on `localhost` for which no credential is configured.
fn find_local_port(server: &ApiServer) -> Option<u16> {
    let port = ["http://localhost:", "http://127.0.0.1:"].iter().find_map(|prefix| server.url.strip_prefix(prefix))?;
    port.parse().ok().filter(|_| server.auth_type.is_empty() && server.headers.is_empty())
}

fn format_bearer(token: &str) -> Result<HeaderValue> {
    ensure!(!token.trim().is_empty(), "the token is empty");
    let mut header = HeaderValue::try_from(format!("Bearer {}", token.trim()))
        .context("the token has characters that are not allowed in an HTTP header")?;
    header.set_sensitive(true);
    Ok(header)
}

/// Returns current tokens: those that another request has stored meanwhile, or new ones.
async fn renew(client: Client, server: Box<ApiServer>) -> Result<Login> {
    let lock = LoginLock::acquire(&server).await?;
    let login = lock.read()?.ok_or_else(|| expired("you have signed out"))?;
    if login.is_current() {
        return Ok(login);
    }
    let refresh_token = login.refresh_token.ok_or_else(|| expired("the provider has issued no refresh token"))?;
    let response = client.post_sign_in("/oidc/token", &OidcGrant::RefreshToken { refresh_token }).await;
    let response = response.map_err(|error| match error.downcast_ref::<ApiError>() {
        Some(refusal) if refusal.status == 401 => expired(refusal.explanation()).into(),
        _ => error.context("could not renew your sign-in"),
    })?;
    let OidcGrantResult::Granted { tokens } = response.decode()? else {
        bail!(expired("the provider has sent no token"))
    };
    let login = Login::from(tokens);
    lock.write(Some(login.clone()))?;
    Ok(login)
}

/// Commands treat it like a token that the control plane has refused.
fn expired(cause: &str) -> ApiError {
    let title = "Your sign-in has expired: run `kumactl login`".to_owned();
    ApiError { status: 401, title, detail: cause.to_owned(), ..ApiError::default() }
}

impl Client {
    /// Posts to a route under `/oidc` without the token of a [`TokenSource`], which may have expired.
    pub(crate) async fn post_sign_in(&self, path: &str, body: &impl Serialize) -> Result<Json> {
        let head = http::Request::builder().method(Method::POST).header("Content-Type", "application/json");
        // A redirect would repeat the body, with its refresh token, at another host.
        let mut client = self.clone();
        if let Transport::Direct { connector, .. } = &mut client.transport {
            *connector = connector.clone().without_redirects();
        }
        let response = client.transmit(head, path, Some(serde_json::to_vec(body)?.into()), self.timeout).await?;
        Answer::read(path, response).await?.json()
    }
}
