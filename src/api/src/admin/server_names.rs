//! `/raft/names`: the names for which the certificates of all replicas are valid.

use api_types::{ServerNames, ServerNamesChange};
use identity::x509::ServerCa;

use super::control_plane_ca::{TITLE, change, in_use};
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;
use crate::state::ApiState;

/// `GET /raft/names`: answers `{"names": ["cp.example.com"]}`.
pub(crate) async fn list_names(call: Call) -> Answer {
    Ok(json::response(&ServerNames { names: in_use(&call.api, &*call.state().await?)?.names }))
}

/// `POST /raft/names` with `{"add": [...], "remove": [...]}`: answers as `GET`.
pub(crate) async fn change_names(call: Call) -> Answer {
    let body: ServerNamesChange = call.json_body()?;
    let edit = |ca: &mut ServerCa| {
        for text in &body.remove {
            if !ServerCa::name(text).is_some_and(|name| ca.names.remove(&name)) {
                return Err(Problem::invalid_because(TITLE, format!("{text:?} is not listed by `kumactl raft names`")));
            }
        }
        insert(ca, &body.add)
    };
    Ok(json::response(&ServerNames { names: change(&call, edit).await?.names }))
}

/// Adds names to the certificates of all replicas. Returns `false` if these do not come from a CA of the group.
pub(crate) async fn add_names(call: &Call, hosts: &[String]) -> Result<bool, Problem> {
    if in_use(&call.api, &call.api.store.snapshot()).is_err() {
        return Ok(false);
    }
    change(call, |ca| insert(ca, hosts)).await.map(|_| true)
}

/// The advertised hosts of the replicas that serve with the CA of the group.
pub(crate) fn replica_hosts(api: &ApiState) -> Vec<String> {
    let Ok(ca) = in_use(api, &api.store.snapshot()) else { return Vec::new() };
    let Some(group) = &api.status.group else {
        return ca.replicas.into_values().filter_map(|replica| replica.host).collect();
    };
    group.status().replicas.iter().filter_map(|replica| ca.replicas.get(&replica.id)?.host.clone()).collect()
}

fn insert(ca: &mut ServerCa, hosts: &[String]) -> Result<(), Problem> {
    let refused = |why: String| Problem::invalid_because(TITLE, why);
    for text in hosts {
        let name = ServerCa::name(text);
        let name =
            name.ok_or_else(|| refused(format!("expected a DNS name or IP address without a port, got {text:?}")))?;
        if ca.names.insert(name)
            && let Some((id, _)) = ca.replicas.iter().find(|(_, replica)| replica.inherited)
        {
            return Err(refused(format!(
                "cannot add {text:?}: replica {id} serves a certificate from before the group had a CA. Run `kumactl rotate \
                 control-plane-ca` first"
            )));
        }
        if ca.names.len() > ServerCa::NAMES_MAX {
            let max = ServerCa::NAMES_MAX;
            return Err(refused(format!(
                "expected at most {max} names: remove some with `kumactl raft names --remove`"
            )));
        }
    }
    Ok(())
}
