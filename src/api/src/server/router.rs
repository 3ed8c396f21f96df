//! The router and its layers: metrics, GUI, CORS, paths and authentication.

use std::sync::Arc;

use axum::Router;
use axum::extract::{MatchedPath, Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use http::{HeaderValue, header};
use identity::User;
use rbac::AccessVerb;
use server::limits::Client;
use server::measure::{HttpMetrics, method_label};
use tokio::time::Instant;
use tracing::field::Empty;
use tracing::{Instrument, Span};

use crate::request::audit::AuditLine;
use crate::request::auth;
use crate::request::needs::Needs;
use crate::request::routes::{Routes, base_path, template};
use crate::response::errors::{Problem, Refusal};
use crate::response::gzip;
use crate::server::cors::Cors;
use crate::server::kuma_paths;
use crate::state::ApiState;
use crate::tokens;

/// The whole REST API. The server adds a [`crate::Connection`] to the extensions of each request; without it a request
/// counts as remote and unencrypted.
pub fn router(state: impl Into<Arc<ApiState>>) -> Router {
    let api = state.into();
    let cors = Arc::new(Cors::new(&api.settings.cors_allowed_domains));
    let routes = crate::server::endpoints::table(&api.settings).into_router();
    let routes = match &*base_path(&api) {
        "" => routes,
        base => {
            // Kuma also serves this path at the root.
            let mut at_root = Routes::default();
            at_root.post("/tokens/user", Needs::Verb(AccessVerb::GenerateUserToken), tokens::user);
            at_root.into_router().nest(base, routes)
        }
    };
    let routes = routes
        .fallback(async |uri: http::Uri| not_found(uri.path()))
        .method_not_allowed_fallback(async || Response::from(Refusal::MethodNotAllowed))
        .layer(from_fn_with_state(Arc::clone(&api), authenticate))
        .with_state(Arc::clone(&api));
    Router::new().fallback_service(routes).layer(from_fn_with_state((api, cors), answer))
}

/// The answer for an unknown path. For a kind of Kuma 2.x it names the successor.
fn not_found(path: &str) -> Response {
    let segments: Vec<_> = path.split('/').skip(1).take(3).collect();
    let (["meshes", _, kind] | [kind, ..]) = segments[..] else { return Refusal::NotFound.into() };
    if model::input::kind_successor(kind).is_none() {
        return Refusal::NotFound.into();
    }
    Problem::not_found_because("Unknown resource type", format!("{kind}{}", model::input::kind_hint(kind))).into()
}

/// All that comes before and after routing. It is one layer, because each layer copies the inner ones for each request.
async fn answer(State((api, cors)): State<(Arc<ApiState>, Arc<Cors>)>, request: Request, next: Next) -> Response {
    let started = Instant::now();
    let method = method_label(request.method());
    let answer = async move {
        if auth::has_several_hosts(request.headers()) {
            Refusal::SeveralHosts.into()
        } else if auth::has_foreign_host(&api.settings, &request) {
            Refusal::ForeignHost.into()
        } else if let Some(page) = crate::web::files::serve(&api.settings, request.method(), request.uri()) {
            let (parts, _) = request.into_parts();
            let client = parts.extensions.get::<Client>().cloned().unwrap_or_default();
            gzip::compress(&parts.headers, &client, api.queues.pool(&User::anonymous(), &client), page).await
        } else {
            let span = tracing::info_span!(
                "request",
                method,
                path = request.uri().path(),
                route = Empty,
                user = Empty,
                status = Empty
            );
            let response =
                cors.answer(request, |request| kuma_paths::route(request, next)).instrument(span.clone()).await;
            tracing::debug!(parent: &span, status = response.status().as_u16(), elapsed = ?started.elapsed(), "answered");
            span.record("status", i64::from(response.status().as_u16()));
            response
        }
    };
    let mut response = HttpMetrics::API.measure(method, answer).await;
    // Proxies, zones and users have written parts of many answers. A browser must not run them as scripts.
    response.headers_mut().insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    // A cache does not know the user of a response, and would keep secrets on disk.
    response.headers_mut().entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}

/// Finds the user of a request, and audits it. The index needs no credential, so that clients can discover the server.
async fn authenticate(State(api): State<Arc<ApiState>>, mut request: Request, next: Next) -> Response {
    let route = request.extensions().get::<MatchedPath>().map(|path| template(&api, path.as_str()));
    let is_index = route.as_deref() == Some("/");
    auth::fetch_missing_key(&api, request.headers()).await;
    let found = if is_index { Ok((User::anonymous(), auth::Credential::None)) } else { auth::user(&api, &request) };
    let name = found.as_ref().ok().map(|(user, _)| user.name.as_str());
    Span::current().record("route", route.as_deref()).record("user", name);
    let path = template(&api, request.uri().path());
    let author = found.as_ref().ok().map(|(user, credential)| (user, credential.token_id()));
    let line = route.and_then(|_| AuditLine::begin(&request, &path, author));
    let (user, credential) = match found {
        Ok(found) => found,
        Err(problem) => return AuditLine::finish(line, problem.into()),
    };
    let _authenticated =
        request.extensions().get::<Client>().filter(|_| !user.is_anonymous()).map(Client::authenticated_stream);
    request.extensions_mut().insert(user);
    request.extensions_mut().insert(credential);
    AuditLine::finish(line, next.run(request).await)
}
