//! Routes that everybody may ask, and whose answers cost time or memory.

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use limits::{Client, LogLimit, ParsingRoom};

use crate::unread::keep;

/// A layer that runs handlers in a room, off the asynchronous threads, and counts their answers until they are read.
pub async fn for_strangers(State(room): State<&'static ParsingRoom>, request: Request, next: Next) -> Response {
    let client = request.extensions().get::<Client>().cloned().unwrap_or_default();
    match room.run_future_for(&client, next.run(request)).await {
        Ok(response) => keep(&client, response).await,
        Err(error) => {
            static PANICS: LogLimit = LogLimit::for_refusals();
            if PANICS.allows() {
                tracing::error!(%error, "a request could not be answered");
            }
            StatusCode::INTERNAL_SERVER_ERROR.into_response()
        }
    }
}
