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
use http_server::Connection;
use identity::User;
use limits::{Client, ParsingRoom, Shares, SharesByKey};
use tokio::sync::Semaphore;

use crate::request::auth;
use crate::request::body::{self, Takes};
use crate::request::call::{Call, Query};
use crate::response::errors::{Problem, Refusal};
use crate::settings::ApiState;

/// Where reads are answered. Their cost grows with the mesh, and must not delay proxies and replicas. Users do not wait for
/// strangers.
static READS_OF_USERS: ParsingRoom = ParsingRoom::new();
static READS_OF_STRANGERS: ParsingRoom = ParsingRoom::new();

/// Reads of strangers that wait for other replicas, zones or proxies. They leave most of the calls to these for users.
static RELAYED_FOR_STRANGERS: Shares<8> = Shares::for_addresses(8);
/// The same for each user by name, and for all users. They leave calls for administrators.
static RELAYED_FOR_USER: SharesByKey<String, 16> = SharesByKey::new();
static RELAYED_FOR_USERS: Semaphore = Semaphore::const_new(48);

fn is_relayed(call: &Call) -> bool {
    let ends = ["/propagation", "/_vitals", "faults", "/_config", "/dataplanes/{name}/{type}"];
    ends.iter().any(|end| call.template.ends_with(end)) || call.query.get("consistent").is_some()
}

/// Runs such a read to its end, also if the client disconnects: whoever was asked goes on working, so the read must keep its
/// share. `None` if it panicked.
async fn relay(client: Client, user: User, read: impl Future<Output = Answer> + Send + 'static) -> Option<Answer> {
    let (room, of_user, of_stranger) = if user.is_authenticated() {
        // The semaphores are never closed.
        let own = RELAYED_FOR_USER.of(&user.name).acquire_owned().await.ok();
        (&READS_OF_USERS, Some((own, RELAYED_FOR_USERS.acquire().await.ok())), None)
    } else {
        (&READS_OF_STRANGERS, None, Some(RELAYED_FOR_STRANGERS.take(&client, 1).await))
    };
    let to_its_end = async move {
        let _share = (of_user, of_stranger);
        room.run_future_for(&client, read).await
    };
    tokio::spawn(to_its_end).await.ok()?.ok()
}

/// The result of a handler.
pub(crate) type Answer = Result<Response, Problem>;

/// All routes. A path such as `/meshes/{mesh}` may be added once for each method.
#[derive(Default)]
pub(crate) struct Routes(Router<Arc<ApiState>>);

impl Routes {
    pub(crate) fn on<F, Fut>(&mut self, method: MethodFilter, path: &str, takes: Takes, handler: F)
    where
        F: Fn(Call) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Answer> + Send + 'static,
    {
        let handler = Arc::new(handler);
        let answer = async move |State(api): State<Arc<ApiState>>, request: Request| {
            answer(api, takes, request, &*handler).await
        };
        self.0 = std::mem::take(&mut self.0).route(path, on(method, answer));
    }

    pub(crate) fn get<F, Fut>(&mut self, path: &str, handler: F)
    where
        F: Fn(Call) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Answer> + Send + 'static,
    {
        self.on(MethodFilter::GET, path, Takes::Fields, handler);
    }

    /// Adds a `POST` with a small body.
    pub(crate) fn post<F, Fut>(&mut self, path: &str, handler: F)
    where
        F: Fn(Call) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Answer> + Send + 'static,
    {
        self.on(MethodFilter::POST, path, Takes::Fields, handler);
    }

    pub(crate) fn into_router(self) -> Router<Arc<ApiState>> {
        self.0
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

/// The path of the matched route without the base path: the label `handler` in metrics.
#[derive(Clone)]
pub(crate) struct Template(pub(crate) Arc<str>);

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
                if is_relayed(&call) && !call.api.settings.access.admin_resources.admits(&call.user) {
                    relay(client.clone(), call.user.clone(), handler(call)).await
                } else if call.user.is_authenticated() {
                    READS_OF_USERS.run_future_for(&client, handler(call)).await.ok()
                } else {
                    READS_OF_STRANGERS.run_future_for(&client, handler(call)).await.ok()
                }
            } else {
                AssertUnwindSafe(handler(call)).catch_unwind().await.ok()
            };
            let answer = answer.unwrap_or_else(|| Err(Problem::internal("Could not answer", "the handler panicked")));
            answer.unwrap_or_else(Response::from)
        }
        Err(refused) => refused,
    };
    response.extensions_mut().insert(Template(template));
    if client.is_administrator() { response } else { http_server::keep(&client, response).await }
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
        user,
        token: parts.extensions.get().cloned(),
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
    let fits = |media: &str| matches!(media.split(';').next().unwrap_or_default().trim(), "application/json" | "*/*");
    if accepts.peek().is_some() && !accepts.any(|value| value.split(',').any(fits)) {
        let unsized_body = sends && !headers.contains_key(header::CONTENT_LENGTH);
        return Err(if unsized_body { Refusal::UnsupportedMediaType } else { Refusal::NotAcceptable });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_stranger_who_disconnects_cancels_no_relayed_read() {
        let ((began, has_begun), (answer, answered), (ended, has_ended)) =
            (oneshot::channel(), oneshot::channel(), oneshot::channel());
        let read = async move {
            began.send(()).unwrap();
            answered.await.unwrap();
            ended.send(()).unwrap();
            Ok(Response::default())
        };
        let connection = tokio::spawn(relay(Client::default(), User::anonymous(), read));
        has_begun.await.unwrap();
        connection.abort();
        assert!(connection.await.is_err());
        answer.send(()).expect("the read still waits");
        has_ended.await.unwrap();
    }

    #[tokio::test]
    async fn one_user_leaves_relayed_reads_for_others() {
        let user = |name: &str| User { name: name.to_owned(), groups: vec![identity::user::AUTHENTICATED.to_owned()] };
        let (began, mut has_begun) = tokio::sync::mpsc::unbounded_channel();
        for name in std::iter::repeat_n("eve", 600).chain(["bob"]) {
            let began = began.clone();
            tokio::spawn(relay(Client::default(), user(name), async move {
                began.send(name).unwrap();
                std::future::pending().await
            }));
        }
        let mut names = Vec::new();
        while names.len() < 17 {
            names.extend(has_begun.recv().await);
        }
        assert!(names.contains(&"bob") && has_begun.is_empty());
    }
}
