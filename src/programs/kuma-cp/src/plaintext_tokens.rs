//! Refuses tokens that have crossed the network without TLS, unless the operator has opened the port for them.
//!
//! Earlier releases took such tokens. So the rule holds only for a store that has the marker which a new one gets.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use model::kinds::config::Record;
use serde_json::json;
use server::http::{Connection, Json};
use settings::SettingsTree;
use store::Store;

/// The ends of the paths whose requests have a token in the body.
const SIGN_IN_PATHS: [&str; 2] = ["/oidc/token", "/oidc/revoke"];

/// The Config that marks a store which has never taken a token in plaintext by default.
pub(crate) const MARKER: Record<bool> = Record::fixed("kuma-tokens-need-tls");

/// The rule for one port.
#[derive(Clone)]
pub(crate) struct PlaintextGuard {
    store: Arc<dyn Store>,
    /// The setting that opens the port if the operator sets it, even to its default.
    opened_by: &'static str,
    is_opened: bool,
}

impl PlaintextGuard {
    pub(crate) fn new(store: &Arc<dyn Store>, tree: &SettingsTree, opened_by: &'static str) -> Self {
        Self { store: Arc::clone(store), opened_by, is_opened: tree.is_configured(opened_by) }
    }

    /// Applies the rule to these routes and their fallback.
    pub(crate) fn protect<S: Clone + Send + Sync + 'static>(self, routes: Router<S>) -> Router<S> {
        if self.is_opened { routes } else { routes.layer(from_fn_with_state(self, check)) }
    }
}

async fn check(State(guard): State<PlaintextGuard>, request: Request, next: Next) -> Response {
    if !exposes_token(&request) || guard.store.snapshot().get(&MARKER.key()).is_none() {
        return next.run(request).await;
    }
    let detail = format!(
        "this port takes a token from another machine only over TLS. Use the HTTPS port of the API (5682 by \
         default), and replace the token, which was sent unencrypted. To accept that, write {} into the \
         configuration, even with its default value",
        guard.opened_by
    );
    let problem =
        json!({"type": "/std-errors", "status": 403, "title": "TLS is required", "detail": detail, "details": detail});
    (StatusCode::FORBIDDEN, Json(problem)).into_response()
}

fn exposes_token(request: &Request) -> bool {
    let is_private = |it: &Connection| it.tls || it.peer.ip().to_canonical().is_loopback();
    let is_sign_in =
        request.method() == Method::POST && SIGN_IN_PATHS.iter().any(|end| request.uri().path().ends_with(end));
    (is_sign_in || request.headers().contains_key(header::AUTHORIZATION))
        && !request.extensions().get::<Connection>().is_some_and(is_private)
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use settings::keys;
    use store::{MemoryStore, Txn};
    use tower::ServiceExt;

    use super::*;

    #[tokio::test]
    async fn a_new_store_takes_tokens_from_other_machines_only_over_tls_or_where_that_is_opened() {
        let upgraded: Arc<dyn Store> = Arc::new(MemoryStore::new());
        let new: Arc<dyn Store> = Arc::new(MemoryStore::new());
        new.commit(Txn::new().put_record(&MARKER, &true).unwrap()).await.unwrap();
        for (store, tls_enabled, peer, tls, path, header, expected) in [
            (&new, None, "10.1.2.3:1", false, "/", "authorization", 403),
            (&new, None, "10.1.2.3:1", false, "/base/oidc/token", "accept", 403),
            (&new, None, "10.1.2.3:1", false, "/", "accept", 200),
            (&new, None, "10.1.2.3:1", true, "/", "authorization", 200),
            (&new, None, "[::ffff:127.0.0.1]:1", false, "/", "authorization", 200),
            (&new, Some("false"), "10.1.2.3:1", false, "/", "authorization", 200),
            (&upgraded, None, "10.1.2.3:1", false, "/", "authorization", 200),
        ] {
            let variable = |name: &str| {
                tls_enabled.filter(|_| name == "KUMA_MONITORING_ASSIGNMENT_SERVER_TLS_ENABLED").map(str::to_owned)
            };
            let (tree, _) = settings::load(None, &variable, Ok).unwrap();
            let guard = PlaintextGuard::new(store, &tree, keys::MADS_TLS_ENABLED.path());
            let router = guard.protect::<()>(Router::new().fallback(async || "served"));
            let connection = Connection { peer: peer.parse().unwrap(), tls, is_owner_trusted: false };
            let request = Request::post(path).header(header, "Bearer t").extension(connection).body(Body::empty());
            let status = router.oneshot(request.unwrap()).await.unwrap().status();
            assert_eq!(status, expected, "{tls_enabled:?} {peer} {tls} {path} {header}");
        }
    }
}
