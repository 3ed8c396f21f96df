//! Runs the handlers of anonymous routes in a [`BlockingPool`].

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::RETRY_AFTER;

use crate::http::body::count_response;
use crate::limits::{BlockingPool, Client, PoolError};

/// A layer that queues requests by client address, and counts their responses until they are sent.
pub async fn run_in_pool(State(pool): State<BlockingPool>, request: Request, next: Next) -> Response {
    let client = request.extensions().get::<Client>().cloned().unwrap_or_default();
    match pool.run_future(&client.address().to_string(), next.run(request)).await {
        Ok(response) => count_response(&client, response).await,
        Err(error) => pool_error_response(&error),
    }
}

/// 429 for a full queue, 500 for a panic.
pub fn pool_error_response(error: &PoolError) -> Response {
    match error {
        PoolError::Full(full) => {
            (StatusCode::TOO_MANY_REQUESTS, [(RETRY_AFTER, "1")], full.to_string()).into_response()
        }
        PoolError::Panicked(error) => {
            tracing::error!(%error, "a request handler panicked");
            StatusCode::INTERNAL_SERVER_ERROR.into_response()
        }
    }
}
