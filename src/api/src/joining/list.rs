//! `GET /tokens/join` and `GET /members`. Both need a quorum: after a theft, an outdated list would hide the thief.

use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::json;

pub(crate) async fn list_tokens(call: Call) -> Answer {
    let state = call.acknowledged_state().await?;
    Ok(json::response(&call.api.joining.list_tokens(&state, clock::now())))
}

pub(crate) async fn list_members(call: Call) -> Answer {
    let state = call.acknowledged_state().await?;
    Ok(json::response(&join_server::list_members(&state)))
}
