//! The problems of calls, from which the status of a service or proxy is partly derived.

use api_types::TrafficProblem;
use rbac::{AccessVerb, Right};
use store::State;

use crate::request::call::Call;

/// The problems in the mesh of the path. A user who may not see calls gets the same status, but only the code as its reason.
pub(super) async fn list(call: &Call, state: &State) -> Vec<TrafficProblem> {
    let mesh = call.param("mesh");
    let mut problems = call.api.inspector.traffic.list_call_problems(state, mesh).await.to_vec();
    if !call.permissions.allows(&Right::new(AccessVerb::ViewStats, mesh)) {
        problems
            .iter_mut()
            .for_each(|problem| problem.message = format!("its calls have the problem {}", problem.code));
    }
    problems
}
