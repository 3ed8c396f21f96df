//! Routes: what they declare, and the steps that every request takes before and after its handler.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{FromRequestParts, MatchedPath, OriginalUri, RawPathParams, Request, State};
use axum::response::Response;
use axum::routing::{MethodFilter, on};
use futures::FutureExt;
use futures::future::BoxFuture;
use http::request::Parts;
use http::{HeaderMap, Method, header};
use identity::User;
use model::{Kind, registry};
use server::http::Connection;
use server::limits::Client;

use crate::openapi::operation::RestOperation;
use crate::request::auth;
use crate::request::body::BodyKind;
use crate::request::call::{Call, PathParams, Query};
use crate::request::needs::Needs;
use crate::response::errors::{Problem, Refusal};
use crate::response::gzip;
use crate::response::text::EVENT_STREAM;
use crate::state::ApiState;
use crate::state::queues::{Reach, run_read};

/// The result of a handler.
pub(crate) type Answer = Result<Response, Problem>;

/// An async function from a [`Call`] to an [`Answer`].
pub(crate) trait Handler: Send + Sync + 'static {
    fn handle(&self, call: Call) -> BoxFuture<'static, Answer>;
}

impl<F, Fut> Handler for F
where
    F: Fn(Call) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Answer> + Send + 'static,
{
    fn handle(&self, call: Call) -> BoxFuture<'static, Answer> {
        Box::pin(self(call))
    }
}

/// A method on a path.
pub(crate) struct Route {
    pub(crate) operation: RestOperation,
    pub(crate) needs: Needs,
    pub(crate) reach: Reach,
    pub(crate) body: BodyKind,
    handler: Box<dyn Handler>,
}

impl Route {
    /// A long poll uses `POST` only because its question is too large for a URL.
    fn is_read(&self) -> bool {
        self.operation.method.is_safe() || matches!(self.reach, Reach::LongPoll)
    }
}

/// All routes. A path such as `/meshes/{mesh}` may be added once for each method.
#[derive(Default)]
pub(crate) struct Routes {
    pub(crate) all: Vec<Route>,
    /// The heading in the documentation for the routes that are added next.
    pub(crate) section: &'static str,
}

/// How the items of a response are rendered.
#[derive(Clone, Copy)]
pub(crate) enum ItemForm {
    Resource,
    /// A resource with its insight.
    Overview,
}

impl Routes {
    /// Adds a `GET` that this replica answers alone.
    pub(crate) fn get(&mut self, path: &str, needs: Needs, handler: impl Handler) -> &mut RestOperation {
        self.on(Method::GET, path, needs, BodyKind::Fields, handler)
    }

    /// Adds a `GET` that asks other replicas, zones or proxies. Only a few anonymous requests of this kind run at a time.
    pub(crate) fn get_forwarded(&mut self, path: &str, needs: Needs, handler: impl Handler) -> &mut RestOperation {
        self.push(Method::GET, path, needs, BodyKind::Fields, Reach::Forwarded, Box::new(handler))
    }

    /// Adds a `GET` of resources. It is forwarded if it has DataplaneInsights, which the replicas of their proxies complete.
    pub(crate) fn get_resources(
        &mut self,
        path: &str,
        kind: Kind,
        form: ItemForm,
        handler: impl Handler,
    ) -> &mut RestOperation {
        let with_insights = match form {
            ItemForm::Resource => registry::DATAPLANE_INSIGHT,
            ItemForm::Overview => registry::DATAPLANE,
        };
        let reach = if kind == with_insights { Reach::Forwarded } else { Reach::Local };
        self.push(Method::GET, path, Needs::Read(kind), BodyKind::Fields, reach, Box::new(handler))
    }

    /// Adds a forwarded read that mostly waits for a change. As a `POST`, it may have a large body.
    pub(crate) fn long_poll(
        &mut self,
        method: Method,
        path: &str,
        needs: Needs,
        handler: impl Handler,
    ) -> &mut RestOperation {
        let body = if method.is_safe() { BodyKind::Fields } else { BodyKind::Resource };
        self.push(method, path, needs, body, Reach::LongPoll, Box::new(handler))
    }

    /// Adds a `POST` with a small body.
    pub(crate) fn post(&mut self, path: &str, needs: Needs, handler: impl Handler) -> &mut RestOperation {
        self.on(Method::POST, path, needs, BodyKind::Fields, handler)
    }

    /// Adds a route with any method and body.
    pub(crate) fn on(
        &mut self,
        method: Method,
        path: &str,
        needs: Needs,
        body: BodyKind,
        handler: impl Handler,
    ) -> &mut RestOperation {
        self.push(method, path, needs, body, Reach::Local, Box::new(handler))
    }

    fn push(
        &mut self,
        method: Method,
        path: &str,
        needs: Needs,
        body: BodyKind,
        reach: Reach,
        handler: Box<dyn Handler>,
    ) -> &mut RestOperation {
        let operation = RestOperation::new(method, path, self.section, needs.describe());
        &mut self.all.push_mut(Route { operation, needs, reach, body, handler }).operation
    }

    pub(crate) fn into_router(self) -> Router<Arc<ApiState>> {
        self.all.into_iter().map(Arc::new).fold(Router::new(), |router, route| {
            let RestOperation { method, path, .. } = &route.operation;
            let method = MethodFilter::try_from(method.clone()).expect("routes use standard methods");
            let route = Arc::clone(&route);
            let serve =
                async move |State(api): State<Arc<ApiState>>, request: Request| serve(api, &route, request).await;
            router.route(path, on(method, serve))
        })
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

/// Answers a request of a route.
async fn serve(api: Arc<ApiState>, route: &Route, request: Request) -> Response {
    let (mut parts, body) = request.into_parts();
    let matched = parts.extensions.get::<MatchedPath>().map(|path| template(&api, path.as_str()));
    let template = matched.unwrap_or_default();
    let client = parts.extensions.get::<Client>().cloned().unwrap_or_default();
    let pool = api.queues.pool(parts.extensions.get().unwrap_or(&User::anonymous()), &client);
    let mut response = match receive(api, route, Arc::clone(&template), &client, &mut parts, body).await {
        Ok(call) => {
            let answer = if route.is_read() {
                let forwarding =
                    call.api.queues.forwarding(route.reach, call.is_consistent()).filter(|_| call.user.is_anonymous());
                run_read(pool.clone(), forwarding, route.handler.handle(call)).await.map_err(Problem::from)
            } else {
                let answer = AssertUnwindSafe(route.handler.handle(call)).catch_unwind().await;
                answer.map_err(|_| Problem::internal("Could not answer", "the handler panicked"))
            };
            answer.flatten().unwrap_or_else(Response::from)
        }
        Err(refused) => refused,
    };
    response.extensions_mut().insert(server::measure::RouteTemplate(template));
    let response = server::http::count_response(&client, response).await;
    gzip::compress(&parts.headers, &client, pool, response).await
}

/// Checks the request and the permission of its user, and then reads the body.
async fn receive(
    api: Arc<ApiState>,
    route: &Route,
    template: Arc<str>,
    client: &Client,
    parts: &mut Parts,
    body: Body,
) -> Result<Call, Response> {
    negotiate(&parts.method, &parts.headers, route.body.media_type())?;
    let params = RawPathParams::from_request_parts(parts, &()).await.map_err(|_| Refusal::NotFound)?;
    let params: PathParams = params.iter().collect();
    let user = parts.extensions.remove::<User>().unwrap_or_else(User::anonymous);
    let read_timeout = api.settings.read_timeout;
    let permissions = Arc::new(api.settings.load_permissions(&user, &api.store.snapshot()));
    let decision = route.needs.check(&user, &permissions, &params, &api.store.snapshot());
    if let Err(denied) = decision {
        route.body.discard(&parts.headers, body, read_timeout).await;
        return Err(Problem::from(denied).into());
    }
    let body = route.body.read(client, body, read_timeout).await?;
    let scheme = if parts.extensions.get::<Connection>().is_some_and(|c| c.tls) { "https" } else { "http" };
    let asked = parts.extensions.get::<OriginalUri>().map_or(&parts.uri, |uri| &uri.0);
    let host = auth::host(asked, &parts.headers).unwrap_or_default();
    let call = Call {
        client: client.clone(),
        address: crate::request::audit::client_address(&parts.extensions),
        user,
        permissions,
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
    if !route.is_read() {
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
