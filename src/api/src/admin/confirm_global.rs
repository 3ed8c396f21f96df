//! `POST /confirm-global`: lets a global control plane with another cluster ID change this zone.

use api_types::GlobalConfirmation;
use model::kinds::config::CLUSTER_ID_RECORD;
use zones::link::confirm_global;

use crate::request::audit::with_detail;
use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;

const TITLE: &str = "Could not confirm the global control plane";

pub(crate) fn add(routes: &mut Routes) {
    routes
        .post("/confirm-global", Needs::Administrator, confirm)
        .summary("In a zone, accept a global control plane that has another cluster ID")
        .description("The zone then deletes the received resources that this global control plane does not have.")
        .body::<GlobalConfirmation>()
        .returns::<GlobalConfirmation>();
}

async fn confirm(call: Call) -> Answer {
    let body: GlobalConfirmation = call.json_body()?;
    let state = call.acknowledged_state().await?;
    let txn =
        confirm_global(&state, &body.cluster_id).map_err(|error| Problem::invalid_because(TITLE, error.to_string()))?;
    if !txn.is_empty() {
        call.commit(txn).await?.map_err(|error| Problem::from_commit(TITLE, &CLUSTER_ID_RECORD.key(), &error))?;
    }
    Ok(with_detail(json::response(&body), format!("cluster ID {}", body.cluster_id)))
}
