//! Routes: how a handler receives its request and sends its response.

use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{FromRequestParts, MatchedPath, OriginalUri, RawPathParams, Request, State};
use axum::response::Response;
use axum::routing::{MethodFilter, on};
use futures::FutureExt;
use http::request::Parts;
use http::{HeaderMap, Method, header};
use identity::User;
use server::http::Connection;
use server::limits::Client;

use crate::openapi::operation::RestOperation;
use crate::request::auth;
use crate::request::body::{self, Takes};
use crate::request::call::{Call, Query};
use crate::request::queues::run_read;
use crate::response::errors::{Problem, Refusal};
use crate::response::text::EVENT_STREAM;
use crate::settings::ApiState;

/// The result of a handler.
pub(crate) type Answer = Result<Response, Problem>;

/// All routes. A path such as `/meshes/{mesh}` may be added once for each method.
#[derive(Default)]
pub(crate) struct Routes {
    router: Router<Arc<ApiState>>,
    pub(crate) operations: Vec<RestOperation>,
    /// The heading in the documentation for the routes that are added next.
    pub(crate) section: &'static str,
}

impl Routes {
    pub(crate) fn on<F, Fut>(
        &mut self,
        method: MethodFilter,
        path: &str,
        takes: Takes,
        handler: F,
    ) -> &mut RestOperation
    where
        F: Fn(Call) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Answer> + Send + 'static,
    {
        let handler = Arc::new(handler);
        let answer = async move |State(api): State<Arc<ApiState>>, request: Request| {
            answer(api, takes, request, &*handler).await
        };
        self.router = std::mem::take(&mut self.router).route(path, on(method, answer));
        let mut writes = [Method::PUT, Method::POST, Method::DELETE].into_iter();
        let method = writes.find(|write| MethodFilter::try_from(write.clone()).is_ok_and(|filter| filter == method));
        self.operations.push_mut(RestOperation::new(method.unwrap_or_default(), path, self.section))
    }

    pub(crate) fn get<F, Fut>(&mut self, path: &str, handler: F) -> &mut RestOperation
    where
        F: Fn(Call) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Answer> + Send + 'static,
    {
        self.on(MethodFilter::GET, path, Takes::Fields, handler)
    }

    /// Adds a `POST` with a small body.
    pub(crate) fn post<F, Fut>(&mut self, path: &str, handler: F) -> &mut RestOperation
    where
        F: Fn(Call) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Answer> + Send + 'static,
    {
        self.on(MethodFilter::POST, path, Takes::Fields, handler)
    }

    pub(crate) fn into_router(self) -> Router<Arc<ApiState>> {
        self.router
    }
}

/// The base path with a leading and without a trailing slash; empty for `/`.
pub(crate) fn base_path(api: &ApiState) -> String {
    match api.settings.base_path.trim_matches('/') {
        "" => String::new(),
        path => format!("/{path}"),
    }
}

/// The path of a route without the base path.
pub(crate) fn template(api: &ApiState, matched: &str) -> Arc<str> {
    match matched.strip_prefix(&*base_path(api)).unwrap_or(matched) {
        "" => "/".into(),
        path => path.into(),
    }
}

/// Runs the handler of a route.
async fn answer<F, Fut>(api: Arc<ApiState>, takes: Takes, request: Request, handler: &F) -> Response
where
    F: Fn(Call) -> Fut,
    Fut: Future<Output = Answer> + Send + 'static,
{
    let (mut parts, body) = request.into_parts();
    let matched = parts.extensions.get::<MatchedPath>().map(|path| template(&api, path.as_str()));
    let template = matched.unwrap_or_default();
    let client = parts.extensions.get::<Client>().cloned().unwrap_or_default();
    let mut response = match receive(api, takes, Arc::clone(&template), &client, &mut parts, body).await {
        Ok(call) => {
            let answer = if parts.method.is_safe() {
                let pool = call.api.queues.pool(&call.user, &client);
                let forwarding =
                    call.api.queues.forwarding(&template, call.is_consistent()).filter(|_| call.user.is_anonymous());
                run_read(pool, forwarding, handler(call)).await.map_err(Problem::from)
            } else {
                let answer = AssertUnwindSafe(handler(call)).catch_unwind().await;
                answer.map_err(|_| Problem::internal("Could not answer", "the handler panicked"))
            };
            answer.flatten().unwrap_or_else(Response::from)
        }
        Err(refused) => refused,
    };
    response.extensions_mut().insert(server::measure::RouteTemplate(template));
    server::http::count_response(&client, response).await
}

/// Checks the request and reads its body.
async fn receive(
    api: Arc<ApiState>,
    takes: Takes,
    template: Arc<str>,
    client: &Client,
    parts: &mut Parts,
    body: Body,
) -> Result<Call, Response> {
    negotiate(&parts.method, &parts.headers, takes.media_type())?;
    let params = RawPathParams::from_request_parts(parts, &()).await.map_err(|_| Refusal::NotFound)?;
    let params = params.iter().map(|(name, value)| (name.into(), value.to_owned())).collect();
    let user = parts.extensions.remove::<User>().unwrap_or_else(User::anonymous);
    let read_timeout = api.settings.read_timeout;
    if let Err(denied) = takes.check(&api.settings.access, &user) {
        body::discard(&parts.headers, body, read_timeout).await;
        return Err(denied.into());
    }
    let body = takes.read(client, body, read_timeout).await?;
    let scheme = if parts.extensions.get::<Connection>().is_some_and(|c| c.tls) { "https" } else { "http" };
    let asked = parts.extensions.get::<OriginalUri>().map_or(&parts.uri, |uri| &uri.0);
    let host = auth::host(asked, &parts.headers).unwrap_or_default();
    let call = Call {
        client: client.clone(),
        address: crate::history::audit::client_address(&parts.extensions),
        user,
        credential: parts.extensions.get().cloned().unwrap_or_default(),
        drain: parts.extensions.get().cloned().unwrap_or_default(),
        template,
        params,
        path: asked.path().to_owned(),
        query: Query::parse(asked.query())?,
        origin: format!("{scheme}://{host}"),
        body,
        if_match: parts.headers.get(header::IF_MATCH).cloned(),
        api,
    };
    if !parts.method.is_safe() {
        call.confirm_token().await?;
    }
    Ok(call)
}

/// Checks the headers `Accept` and `Content-Type`.
fn negotiate(method: &Method, headers: &HeaderMap, media_type: &str) -> Result<(), Refusal> {
    let sends = matches!(*method, Method::PUT | Method::POST | Method::PATCH);
    if sends {
        let content_type = headers.get(header::CONTENT_TYPE).and_then(|v| v.to_str().ok()).unwrap_or_default();
        let essence = content_type.split(';').next().unwrap_or_default().trim();
        if !essence.eq_ignore_ascii_case(media_type) {
            return Err(Refusal::UnsupportedMediaType);
        }
    }
    let mut accepts = headers.get_all(header::ACCEPT).iter().filter_map(|v| v.to_str().ok()).peekable();
    let fits = |media: &str| {
        matches!(media.split(';').next().unwrap_or_default().trim(), "application/json" | EVENT_STREAM | "*/*")
    };
    if accepts.peek().is_some() && !accepts.any(|value| value.split(',').any(fits)) {
        let unsized_body = sends && !headers.contains_key(header::CONTENT_LENGTH);
        return Err(if unsized_body { Refusal::UnsupportedMediaType } else { Refusal::NotAcceptable });
    }
    Ok(())
}
