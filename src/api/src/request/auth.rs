//! Authentication of requests, and checks of permissions.

use std::cell::RefCell;
use std::sync::Arc;

use api_types::{JoinTokenCreator, LOCAL_TOKEN_PREFIX, StoreType};
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use http::uri::Authority;
use http::{HeaderMap, Uri, header};
use identity::token::{KeyRing, UserClaims, Validator, secret_data, token_id};
use identity::{LocalRequest, User};
use join_server::issued::{self, RevokedUserError};
use model::{Key, Timestamp};
use oidc::{OidcTokenError, OidcUser};
use rbac::{AccessVerb, Permissions, Right};
use server::http::{Connection, TlsClientCertificate, TlsServerName};
use server::limits::LogLimit;
use store::{Snapshot, Txn};

use crate::request::audit::AuditLine;
use crate::request::call::Call;
use crate::response::errors::Problem;
use crate::settings::Settings;
use crate::state::ApiState;

static REFUSALS: LogLimit = LogLimit::for_refusals();

/// How a user was authenticated. It has no `Debug`, so that a token gets into no log.
#[derive(Clone, Default)]
pub(crate) enum Credential {
    #[default]
    None,
    Localhost,
    LocalToken,
    /// A user token. Its `id` is `None` if it was signed offline without one.
    Token {
        text: Arc<str>,
        id: Option<Arc<str>>,
    },
    /// A token of an OpenID Connect provider.
    Oidc {
        expires: Timestamp,
    },
    Certificate {
        expires: Timestamp,
    },
}

impl Credential {
    /// The ID of a user token.
    pub(crate) fn token_id(&self) -> Option<&str> {
        if let Self::Token { id, .. } = self { id.as_deref() } else { None }
    }

    /// Whether `kumactl revoke user` applies. Nobody can lock the local administrator out.
    fn is_revocable(&self) -> bool {
        matches!(self, Self::Token { .. } | Self::Oidc { .. } | Self::Certificate { .. })
    }

    /// Refuses a revoked user, and a token that one has issued. Returns the keys that must stay absent.
    fn check_user(&self, user: &User, state: &store::State) -> Result<Vec<Key>, RevokedUserError> {
        if self.is_revocable() { issued::check_user(state, &user.name, self.token_id()) } else { Ok(Vec::new()) }
    }
}

/// The user of a request: that of its token, otherwise the administrator if the request can only come from a trusted program on
/// this machine, otherwise the user of its client certificate, otherwise the anonymous user.
///
/// # Errors
/// When the bearer token is invalid, the certificate has expired since the handshake, or the user is revoked.
pub(crate) fn user(api: &ApiState, request: &Request) -> Result<(User, Credential), Problem> {
    let (user, credential) = identify(api, request)?;
    credential.check_user(&user, &api.store.snapshot())?;
    Ok((user, credential))
}

fn identify(api: &ApiState, request: &Request) -> Result<(User, Credential), Problem> {
    let token = read_bearer(request.headers());
    if let Some(token) = token.filter(|token| !token.starts_with(LOCAL_TOKEN_PREFIX)) {
        return identify_by_token(api, token);
    }
    let has_local_token = api.settings.local_token.as_ref().zip(token).is_some_and(|(own, token)| own.matches(token));
    let is_owner_trusted = request.extensions().get::<Connection>().is_some_and(|it| it.is_owner_trusted);
    if (has_local_token || api.settings.localhost_is_admin && is_owner_trusted)
        && let Some(admin) = identify_by_connection(request, identity::local_admin)
    {
        return Ok((admin, if has_local_token { Credential::LocalToken } else { Credential::Localhost }));
    }
    if token.is_some() {
        let detail = "a local token is valid only on the machine of its control plane, until that restarts".to_owned();
        return Err(Problem { detail, ..Problem::unauthenticated() });
    }
    let certificate =
        request.extensions().get::<TlsClientCertificate>().filter(|_| api.settings.certificates_are_users);
    match certificate
        .and_then(|der| identify_by_connection(request, |request| identity::certificate_user(request, &der.0)))
    {
        Some((_, expires)) if expires < clock::now() => Err(Problem::unauthenticated()),
        Some((user, expires)) => Ok((user, Credential::Certificate { expires })),
        None => Ok((User::anonymous(), Credential::None)),
    }
}

/// The token in the header `Authorization`; empty if that is not text.
fn read_bearer(headers: &HeaderMap) -> Option<&str> {
    headers.get(header::AUTHORIZATION)?.to_str().unwrap_or("Bearer ").strip_prefix("Bearer ")
}

/// Whether a request to the loopback port is for another host, as it is from a web page whose name now resolves to this machine.
/// Such a page has no token.
pub(crate) fn has_foreign_host(settings: &Settings, request: &Request) -> bool {
    let is_local_port =
        |it: &Connection| settings.is_http_local && !it.tls && it.peer.ip().to_canonical().is_loopback();
    let is_own = |host: String| {
        let mut roots =
            [&settings.root_url, &settings.gui.root_url].into_iter().filter_map(|url| url.parse::<Uri>().ok());
        let name = host.parse::<Authority>().ok();
        identity::is_loopback_host(&host) || name.is_some_and(|name| roots.any(|root| root.host() == Some(name.host())))
    };
    request.extensions().get().is_some_and(is_local_port)
        && read_bearer(request.headers()).is_none()
        && !host(request.uri(), request.headers()).is_none_or(is_own)
}

/// Waits for the key of an OpenID Connect token if its provider may have a new one. Call it before [`user`].
pub(crate) async fn fetch_missing_key(api: &ApiState, headers: &HeaderMap) {
    if let Some(token) = read_bearer(headers) {
        api.settings.oidc.fetch_missing_key(token).await;
    }
}

/// The user of a token from a provider, or of one of our own.
fn identify_by_token(api: &ApiState, token: &str) -> Result<(User, Credential), Problem> {
    let as_own = || -> Result<_, Problem> {
        let user = validate_token(api, &api.store.snapshot(), token, &|_| {})?;
        let id = Some(token_id(token)).filter(|id| !id.is_empty()).map(Arc::from);
        Ok((user, Credential::Token { text: token.into(), id }))
    };
    match api.settings.oidc.authenticate(token, clock::now()) {
        Ok(OidcUser { user, expires }) => Ok((user, Credential::Oidc { expires })),
        Err(OidcTokenError::Malformed) => as_own(),
        // A user token that was signed offline may name an issuer.
        Err(error @ OidcTokenError::Issuer(_)) => as_own().map_err(|_| error.into()),
        Err(error) => {
            if REFUSALS.allows() {
                tracing::info!(error = server::limits::short_reason(&error), "OpenID Connect token refused");
            }
            Err(error.into())
        }
    }
}

/// Lets `identify` find a user by the connection of a request.
fn identify_by_connection<T>(request: &Request, identify: impl FnOnce(&LocalRequest<'_>) -> Option<T>) -> Option<T> {
    let headers = request.headers();
    let peer = request.extensions().get::<Connection>()?.peer;
    let server_name = request.extensions().get::<TlsServerName>().map(|name| &*name.0);
    let values = |name: &str| {
        let all = headers.get_all(name).iter();
        all.map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned()).collect::<Vec<_>>()
    };
    let host = host(request.uri(), headers).unwrap_or_default();
    identify(&LocalRequest { peer, host: &host, server_name, header: &values })
}

/// Returns the user of a valid token. `reads` is called with the key of each Secret that the validation reads.
fn validate_token(api: &ApiState, state: &store::State, token: &str, reads: &dyn Fn(&Key)) -> Result<User, Problem> {
    let settings = &api.settings;
    let validator = Validator {
        ring: KeyRing::User,
        public_keys: &settings.user_token_public_keys,
        use_secrets: settings.validate_user_tokens_with_secrets,
        in_memory: settings.store_type == StoreType::Memory,
    };
    let secret = |key: &Key| {
        reads(key);
        state.get(key).and_then(|secret| secret_data(secret))
    };
    match validator.validate::<UserClaims>(token, &secret, clock::now()) {
        Ok(claims) => Ok(User { name: claims.name, groups: claims.groups.unwrap_or_default() }.authenticated()),
        Err(error) => {
            if REFUSALS.allows() {
                tracing::info!(%error, "user token refused");
            }
            Err(Problem::unauthenticated())
        }
    }
}

/// The host that the client asked for: from an absolute URI or HTTP/2's `:authority`, otherwise from `Host`.
/// `None` if there are several.
pub(crate) fn host(uri: &Uri, headers: &HeaderMap) -> Option<String> {
    if has_several_hosts(headers) {
        return None;
    }
    match uri.authority() {
        Some(authority) => Some(authority.to_string()),
        None => headers.get(header::HOST)?.to_str().ok().map(str::to_owned),
    }
}

/// Whether the client names more than one host.
pub(crate) fn has_several_hosts(headers: &HeaderMap) -> bool {
    headers.get_all(header::HOST).iter().nth(1).is_some()
}

/// What the user of a request to another server may do; `None` if their credential is invalid.
pub fn find_permissions(api: &ApiState, request: &Request) -> Option<Permissions> {
    let (user, _) = user(api, request).ok()?;
    Some(api.settings.load_permissions(&user, &api.store.snapshot()))
}

/// A layer for other servers that lets only administrators pass.
pub async fn administrators_only(State(api): State<Arc<ApiState>>, request: Request, next: Next) -> Response {
    fetch_missing_key(&api, request.headers()).await;
    let found = user(&api, &request);
    let author = found.as_ref().ok().map(|(user, credential)| (user, credential.token_id()));
    let line = AuditLine::begin(&request, request.uri().path(), author);
    let permissions = found.map(|(user, _)| api.settings.load_permissions(&user, &api.store.snapshot()));
    let response = match permissions.and_then(|it| Ok(it.check_administrator()?)) {
        Ok(()) => next.run(request).await,
        Err(problem) => problem.into(),
    };
    AuditLine::finish(line, response)
}

/// A layer for other servers that lets users pass who may read some Dataplanes. It adds their `Permissions` to the request.
pub async fn dataplane_readers_only(State(api): State<Arc<ApiState>>, mut request: Request, next: Next) -> Response {
    fetch_missing_key(&api, request.headers()).await;
    let permissions = user(&api, &request).and_then(|(user, _)| {
        let permissions = api.settings.load_permissions(&user, &api.store.snapshot());
        permissions.check_some(&Right::on(AccessVerb::Read, model::registry::DATAPLANE, "", ""))?;
        Ok(permissions)
    });
    match permissions {
        Ok(permissions) => {
            request.extensions_mut().insert(permissions);
            next.run(request).await
        }
        Err(problem) => problem.into(),
    }
}

impl Call {
    /// Checks the token and the roles of the user again, with every revocation that was acknowledged so far. This comes before a change, and before
    /// a secret is shown: the replica may be behind its group, and the client may have sent its body slowly.
    pub(crate) async fn confirm_token(&self) -> Result<(), Problem> {
        if !self.credential.is_revocable() && self.permissions.sources().is_empty() {
            return Ok(());
        }
        self.check_credential(&*self.acknowledged_state().await?)
    }

    /// A state with every write that the group of this replica has acknowledged.
    pub(crate) async fn acknowledged_state(&self) -> Result<Snapshot, Problem> {
        self.api.store.caught_up().await.map_err(|e| Problem::from_read(&e))
    }

    /// Sets the user as the author of a transaction. It then fails if they, their token or their role are revoked before it is applied.
    pub(crate) fn authorize(&self, txn: Txn) -> Result<Txn, Problem> {
        let state = self.api.store.snapshot();
        let read = RefCell::new(Vec::from_iter(self.permissions.sources().clone()));
        self.check_same_roles(&state)?;
        read.borrow_mut().extend(self.credential.check_user(&self.user, &state)?);
        if let Credential::Token { text, .. } = &self.credential {
            validate_token(&self.api, &state, text, &|key| read.borrow_mut().push(key.clone()))?;
        }
        Ok(read.into_inner().into_iter().fold(txn, |txn, key| txn.require_as_in(&state, key)).by(&self.user.name))
    }

    /// The user as the creator of a new token.
    pub(crate) fn describe_creator(&self, state: &store::State) -> JoinTokenCreator {
        issued::describe_creator(state, &self.user.name, self.address, self.credential.token_id().map(str::to_owned))
    }

    /// Returns an error if in this state the user is revoked, or has an invalid token, an expired certificate or other roles.
    pub(crate) fn check_credential(&self, state: &store::State) -> Result<(), Problem> {
        self.check_same_roles(state)?;
        self.credential.check_user(&self.user, state)?;
        match &self.credential {
            Credential::Token { text, .. } => validate_token(&self.api, state, text, &|_| {}).map(drop),
            Credential::Certificate { expires } if *expires < clock::now() => Err(Problem::unauthenticated()),
            Credential::Oidc { expires } if *expires <= clock::now() => Err(OidcTokenError::Expired(*expires).into()),
            Credential::Oidc { .. }
            | Credential::Certificate { .. }
            | Credential::Localhost
            | Credential::LocalToken
            | Credential::None => Ok(()),
        }
    }
}
