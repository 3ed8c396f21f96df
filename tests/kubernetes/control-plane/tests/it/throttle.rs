//! A proxy that makes the API server slow or unavailable.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::response::IntoResponse;
use futures::StreamExt;
use http::StatusCode;
use test_cluster::TestCluster;
use tokio::sync::watch;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Throttle {
    Off,
    /// Requests whose URL has this text get 429, as from API Priority and Fairness.
    Matching(&'static str),
    /// All requests are delayed. Of twelve, one gets 429, one 500, and one is executed but gets 504.
    Flaky,
}

/// Serves plain HTTP on a port. Each change of the result closes all watches.
pub(crate) async fn start(cluster: &TestCluster, port: u16, first: Throttle) -> watch::Sender<Throttle> {
    let client = cluster.client().await.unwrap();
    let count = Arc::new(AtomicUsize::new(0));
    let (sender, modes) = watch::channel(first);
    let forward = move |request: Request| async move {
        let mut modes = modes;
        let mode = *modes.borrow_and_update();
        let turn = (mode == Throttle::Flaky).then(|| count.fetch_add(1, Ordering::Relaxed) % 12);
        if turn == Some(0) || matches!(mode, Throttle::Matching(text) if request.uri().to_string().contains(text)) {
            return (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "1")], "try again later").into_response();
        }
        match turn {
            Some(4) => return StatusCode::INTERNAL_SERVER_ERROR.into_response(),
            Some(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            None => {}
        }
        let (head, body) = request.into_parts();
        let body = to_bytes(body, usize::MAX).await.unwrap_or_default().to_vec();
        let response = client.send(http::Request::from_parts(head, body.into())).await;
        let Some(response) = response.ok().filter(|_| turn != Some(8)) else {
            return StatusCode::GATEWAY_TIMEOUT.into_response();
        };
        let changed = async move { modes.changed().await };
        response.map(|body| Body::from_stream(Body::new(body).into_data_stream().take_until(changed)))
    };
    let listener = tokio::net::TcpListener::bind(("127.0.0.1", port)).await.unwrap();
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(forward)).into_future());
    sender
}
