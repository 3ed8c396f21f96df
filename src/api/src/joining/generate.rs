//! `POST /tokens/join`: creates a join token.

use identity::Action;
use jiff::SignedDuration;
use join::messages::{JoinTokenRequest, JoinTokenResponse};
use join::{JoinGrant, JoinRefusal, JoinToken, TrustAnchors};
use model::names::dns_1035_label;
use model::registry::{MESH, ZONE};
use model::{Key, Timestamp, Violations};
use store::{State, Txn};

use super::addresses;
use super::members::{issuer_key, ring};
use super::records::{self, JoinTokenRecord};
use crate::history::audit::with_detail;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;
use crate::tokens::{ensure_own_key, state_with_key};

const TITLE: &str = "Could not issue a join token";

/// Members ask at most once a second, so a shorter lifetime leaves no time for a retry. It is refused.
const LIFETIME_MIN_S: u32 = 10;

const NO_ROOT: &str = "the certificate file of the server has no root CA, so members are locked out when its last \
    certificate is replaced: append the root CA to that file";

pub(crate) async fn generate(call: Call) -> Answer {
    let request: JoinTokenRequest = serde_json::from_slice(&call.body).map_err(Problem::bad_request)?;
    let grant = &request.grant;
    call.may(grant.zone().map_or(Action::GenerateDataplaneToken, Action::GenerateZoneToken))?;
    let refused = |why: JoinRefusal| Problem::invalid_because(TITLE, why.to_string());
    let state = call.acknowledged_state().await?;
    check(&request, call.settings().zone(), &state).into_result().map_err(|faults| Problem::invalid(TITLE, faults))?;
    if call.settings().is_federated_zone() {
        ensure_own_key(&call, grant.mesh()).await?;
    }
    let state = state_with_key(&call, &ring(grant)).await?;
    issuer_key(&call.api, &state, grant).map_err(refused)?;
    let server = addresses::server(&call.api).map_err(refused)?;
    let mut warnings = Vec::from_iter(grant.zone().and_then(|zone| existing_zone(&state, zone)));
    let addresses = match request.addresses.as_slice() {
        [] => addresses::by_default(&call.api, server, &mut warnings)?,
        chosen => addresses::chosen(&call, server, chosen, &mut warnings).await?,
    };
    let anchors = TrustAnchors::of(&server.certificates_pem());
    warnings.extend((!anchors.are_roots()).then(|| NO_ROOT.to_owned()));
    let expires = Timestamp::now() + SignedDuration::from_secs(request.valid_for_seconds.into());
    let token = JoinToken::generate(addresses, grant.clone(), &anchors, expires);
    let record = JoinTokenRecord {
        uses: request.uses,
        used: 0,
        expires,
        lifetime_s: request.credential_valid_for_seconds,
        follows_replicas: request.addresses.is_empty(),
    };
    let key = JoinTokenRecord::key(&token.id());
    let txn = records::put(Txn::new(), &state, key.clone(), &record).map_err(refused)?;
    call.commit(txn).await?.map_err(|error| Problem::from_commit(TITLE, &key, &error))?;
    let issued = format!("join token {} for {grant}, uses: {}, expires {expires:.0}", token.id(), record.uses);
    Ok(with_detail(json::response(&JoinTokenResponse { token: token.to_string(), warnings }), issued))
}

fn check(request: &JoinTokenRequest, own_zone: Option<&str>, state: &State) -> Violations {
    let (grant, mut faults) = (&request.grant, Violations::new());
    let (field, name) = grant.zone().map_or(("workload", grant.workload()), |zone| ("zone", zone));
    for fault in dns_1035_label(name) {
        faults.add(field, fault);
    }
    match (grant, own_zone) {
        (JoinGrant::Zone { .. }, Some(own)) => {
            faults.add("zone", format!("this is the control plane of zone {own:?}: ask the global control plane"));
        }
        (JoinGrant::Zone { .. }, None) if request.uses > 1 => {
            faults.add("uses", "must be 1 for a zone: all its replicas share that use");
        }
        (JoinGrant::Zone { .. }, None) => {}
        (_, None) => faults.add("grant", "this is a global control plane: ask that of the zone which the proxy joins"),
        (_, Some(_)) if state.get(&Key::global(MESH, grant.mesh())).is_none() => {
            faults.add("mesh", format!("this zone has no mesh {:?}: see `kumactl get meshes`", grant.mesh()));
        }
        (_, Some(_)) => {}
    }
    for (field, value, min) in [
        ("uses", request.uses, 1),
        ("validForSeconds", request.valid_for_seconds, 1),
        ("credentialValidForSeconds", request.credential_valid_for_seconds, LIFETIME_MIN_S),
    ] {
        if value < min {
            faults.add(field, format!("must be at least {min}"));
        }
    }
    faults
}

fn existing_zone(state: &State, zone: &str) -> Option<String> {
    if records::member(state, "", zone).is_some() {
        return Some(format!(
            "zone {zone:?} has already joined: to replace its control plane, run `kumactl revoke zone {zone}` first"
        ));
    }
    let exists = state.get(&Key::global(ZONE, zone)).is_some();
    exists.then(|| {
        format!("zone {zone:?} already exists: while it is offline, whoever joins with this token takes its place")
    })
}
