//! Issues tokens for users, dataplanes and zones, and records who has asked for them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api_types::{IssuedTokenList, JoinTokenRequest, TokenSubject};
use controllers::mesh_defaults::lacks_signing_key;
use identity::token::{
    Claims, DEFAULT_VALIDITY_HOURS, DataplaneClaims, KeyRing, SigningKeyError, UserClaims, ZoneClaims, expiry, issue,
    token_id,
};
use jiff::SignedDuration;
use join_server::issued;
use model::input::{Successors, unknown_keys};
use model::kinds::duration::GoDuration;
use model::labels::{GATEWAY, LISTENER_ZONE_EGRESS, LISTENER_ZONE_INGRESS, WORKLOAD, ZONE};
use model::{Key, Violations, registry};
use rbac::{AccessVerb, Permissions, Right};
use schemars::JsonSchema;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use store::{CommitError, KindFilter, Snapshot, Txn};
use tokio::time::Instant;

use crate::request::audit::with_detail;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::resources::{mesh_defaults, sources};
use crate::response::errors::Problem;
use crate::response::{json, text};
use crate::settings::ValidityLimit;

const INVALID: &str = "Invalid request";
const TITLE: &str = "Could not issue a token";
const DISABLED: &str = "issuing tokens using the control plane is disabled.";

#[derive(Deserialize, serde::Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[derive(Default)]
pub(crate) struct DataplaneRequest {
    /// Restricts the token to the Dataplane with this name.
    name: String,
    /// The mesh of the proxy.
    mesh: String,
    /// The values that labels of the Dataplane may have.
    tags: Option<BTreeMap<String, Vec<String>>>,
    /// `dataplane`, or empty.
    r#type: String,
    /// The workload whose identity the proxy gets.
    workload: String,
    /// The lifetime of the token, such as `24h`.
    valid_for: String,
}

#[derive(Default, Deserialize, serde::Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ZoneRequest {
    /// The name of the zone.
    zone: String,
    /// `cp` for the control plane of the zone.
    scope: Option<Vec<String>>,
    /// The lifetime of the token, such as `24h`.
    valid_for: String,
}

#[derive(Default, Deserialize, serde::Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct UserRequest {
    /// The name of the user.
    name: String,
    /// The groups of the user. Administrators are in `mesh-system:admin`.
    groups: Option<Vec<String>>,
    /// The lifetime of the token, such as `24h`.
    valid_for: String,
}

/// `POST /tokens/dataplane`.
pub(crate) async fn dataplane(call: Call) -> Answer {
    let request = read::<DataplaneRequest>(&call)?;
    let mut faults = Violations::new();
    if request.mesh.is_empty() {
        faults.add("mesh", "cannot be empty");
    }
    if !matches!(request.r#type.as_str(), "" | "dataplane") {
        faults.add("type", format!("{} is not a valid proxy type", request.r#type));
    }
    // Its tokens are valid in all zones, and a zone egress gets the private keys of the external services of its zone.
    let has_tag = |tag: &str| request.tags.as_ref().is_some_and(|tags| tags.contains_key(tag));
    if call.settings().site.zone().is_none()
        && (has_tag(LISTENER_ZONE_INGRESS) || has_tag(LISTENER_ZONE_EGRESS) || has_tag(GATEWAY))
        && !has_tag(ZONE)
    {
        faults.add(
            "tags",
            format!("must have {ZONE} for a zone proxy or a gateway, or the token would be valid in all zones"),
        );
    }
    let valid_for = choose_validity(&request.valid_for, call.settings().dataplane_token_validity, &mut faults);
    refuse(faults)?;
    call.permissions.check(&Right::new(AccessVerb::GenerateDataplaneToken, &request.mesh))?;
    if has_tag(LISTENER_ZONE_EGRESS)
        || has_tag(GATEWAY)
        || names_stored_key_holder(&call, &request.mesh, &request.name, &request.workload)
    {
        sources::check_received_keys(&call, &request.mesh)?;
    }
    allowed(call.settings().issue_dataplane_tokens)?;
    // Values are a set: sorted and without duplicates.
    let tags = request.tags.unwrap_or_default().into_iter().map(|(tag, values)| {
        let values: BTreeSet<_> = values.into_iter().collect();
        (tag, values.into_iter().collect())
    });
    let claims = DataplaneClaims {
        name: request.name,
        tags: tags.collect(),
        proxy_type: request.r#type,
        workload: request.workload,
        mesh: request.mesh.clone(),
    };
    if call.settings().site.is_federated_zone() {
        ensure_own_key(&call, &request.mesh).await?;
    }
    let DataplaneClaims { mesh, name, workload, tags, .. } = claims.clone();
    issue_recorded(call, TokenSubject::Dataplane { mesh, name, workload, tags }, claims, valid_for).await
}

/// Whether a token for this name or workload can run a stored zone egress or gateway, which needs no tag.
pub(crate) fn names_stored_key_holder(call: &Call, mesh: &str, name: &str, workload: &str) -> bool {
    let state = call.api.store.snapshot();
    let mut holders =
        state.in_mesh(registry::DATAPLANE, mesh).filter(|it| sources::receives_keys(&it.meta.labels, &it.spec));
    holders
        .any(|it| [&*it.key.name, model::kri::display_name(it)].contains(&name) || it.label(WORKLOAD) == Some(workload))
}

/// Makes a key for a mesh that has none: after a restore, and in a zone. That gets only the public halves of the keys of its global
/// control plane, so it signs with a key of its own.
pub(crate) async fn ensure_own_key(call: &Call, mesh: &str) -> Result<(), Problem> {
    let state = call.api.store.consistent().await.map_err(|e| Problem::from_read(&e))?;
    let ring = KeyRing::dataplane(mesh);
    let mesh = Key::global(registry::MESH, mesh);
    if state.get(&mesh).is_none() || !lacks_signing_key(&state, &mesh.name) {
        return Ok(());
    }
    let mut put = mesh_defaults::generate_signing_key(call, &mesh.name, TITLE).await?;
    // The zone may go back to Kuma, which needs the low numbers for the private keys of its global control plane.
    if state.get(&Key::global(registry::CONFIG, model::kinds::config::IMPORTED_AT)).is_some() {
        put.key = ring.secret("1001");
    }
    let key = put.key.clone();
    let txn = Txn::new().require_present(mesh).require_absent(key.clone()).put_with(put);
    match call.api.store.commit(txn).await {
        // Another request was faster, or the mesh is gone: the signer will see.
        Ok(_) | Err(CommitError::Guard(_)) => Ok(()),
        Err(error) => Err(Problem::from_commit(TITLE, &key, &error)),
    }
}

/// `POST /tokens/zone`.
pub(crate) async fn zone(call: Call) -> Answer {
    let request = read::<ZoneRequest>(&call)?;
    check_zone_token(&call, &request.zone)?;
    let mut faults = Violations::new();
    let valid_for = choose_validity(&request.valid_for, call.settings().zone_token_validity, &mut faults);
    refuse(faults)?;
    allowed(call.settings().issue_zone_tokens)?;
    let scope = request.scope.filter(|scope| !scope.is_empty());
    let scope = scope.unwrap_or_else(|| vec![ZoneClaims::CONTROL_PLANE_SCOPE.to_owned()]);
    let claims = ZoneClaims { zone: request.zone, scope: Some(scope) };
    issue_recorded(call, TokenSubject::Zone { name: claims.zone.clone() }, claims, valid_for).await
}

/// Checks that the user may issue a token for this zone, and may read what its holder receives.
pub(crate) fn check_zone_token(call: &Call, zone: &str) -> Result<(), Problem> {
    call.permissions.check(&Right { zone, ..Right::new(AccessVerb::GenerateZoneToken, "") })?;
    let there = Permissions::clone(&call.permissions).into_zone(zone);
    let received = there.check_mesh(&AccessVerb::Read, "").and(there.check(&Right::on(
        AccessVerb::Read,
        registry::SECRET,
        "",
        "",
    )));
    Ok(received.map_err(|denied| denied.explain("because a zone receives them"))?)
}

/// `POST /tokens/user`.
pub(crate) async fn user(call: Call) -> Answer {
    let request = read::<UserRequest>(&call)?;
    let mut faults = Violations::new();
    if request.name.is_empty() {
        faults.add("name", "cannot be empty");
    }
    if let Some(prefix) = call.settings().oidc.find_user_prefix(&request.name) {
        let remedy = "choose a name without it, or let the user run `kumactl login`";
        faults.add("name", format!("has the prefix {prefix:?} of the users of an OpenID Connect provider: {remedy}"));
    }
    let valid_for = validity(&request.valid_for, &mut faults).unwrap_or(SignedDuration::ZERO);
    check_validity("validFor", "--valid-for", valid_for, call.settings().user_token_validity, &mut faults);
    if request.valid_for.is_empty() {
        faults.add("validFor", "cannot be empty");
    } else if valid_for.is_zero() {
        faults.add("validFor", "cannot be empty or nil");
    }
    refuse(faults)?;
    // Another name or group can get any role later.
    if request.name != call.user.name || !request.groups.iter().flatten().all(|group| call.user.groups.contains(group))
    {
        call.permissions
            .check_administrator()
            .map_err(|denied| denied.explain("because the token is for another user or group"))?;
    }
    allowed(call.settings().issue_user_tokens)?;
    issued::check_user(&call.api.store.snapshot(), &request.name, None)
        .map_err(|revoked| Problem::invalid_field(TITLE, "name", revoked.to_string()))?;
    let subject = TokenSubject::User { name: request.name.clone(), groups: request.groups.clone().unwrap_or_default() };
    issue_recorded(call, subject, UserClaims { name: request.name, groups: request.groups }, valid_for).await
}

/// `GET /tokens/issued`. The list needs a quorum, because an outdated one would hide the tokens of a thief.
pub(crate) async fn list(call: Call) -> Answer {
    let state = call.acknowledged_state().await?;
    Ok(json::response(&IssuedTokenList { items: issued::list_tokens(&state, clock::now()) }))
}

/// A longer token fits into the headers of no request. The limit also bounds the size of its record.
const TOKEN_LEN_MAX: usize = 32 << 10;

/// How long a request waits for a signing key.
const KEY_LIMIT: Duration = Duration::from_secs(5);

const TEN_YEARS: SignedDuration = SignedDuration::from_hours(DEFAULT_VALIDITY_HOURS);

fn read<T: DeserializeOwned + Default + serde::Serialize>(call: &Call) -> Result<T, Problem> {
    let request = call.json_body()?;
    // A misspelled restriction would give a token with more rights.
    let fields: BTreeMap<String, serde::de::IgnoredAny> = serde_json::from_slice(&call.body).unwrap_or_default();
    let given = fields.into_keys().take(model::VIOLATIONS_MAX).map(|name| (name, ())).collect();
    let unknown = unknown_keys(&given, &serde_json::json!(T::default()), Successors(&[]));
    unknown.into_result().map_err(|unknown| Problem::invalid(INVALID, unknown))?;
    Ok(request)
}

/// The validity in the text; `None` if it is empty or invalid.
fn validity(text: &str, faults: &mut Violations) -> Option<SignedDuration> {
    if text.is_empty() {
        return None;
    }
    match text.parse::<GoDuration>() {
        Ok(duration) => Some(SignedDuration::from_nanos(duration.nanos)),
        Err(error) => {
            faults.add("validFor", format!("is invalid: {error}"));
            None
        }
    }
}

/// The validity of a dataplane or zone token: that in the text, or else ten years or the limit.
fn choose_validity(text: &str, limit: ValidityLimit, faults: &mut Violations) -> SignedDuration {
    let Some(requested) = validity(text, faults) else {
        return limit.max.and_then(|max| max.try_into().ok()).map_or(TEN_YEARS, |max| TEN_YEARS.min(max));
    };
    check_validity("validFor", "--valid-for", requested, limit, faults);
    requested
}

/// Applies the limit of dataplane or zone tokens to a join token, and to the tokens that its holders get.
pub(crate) fn check_join_token_validity(call: &Call, request: &JoinTokenRequest) -> Result<(), Problem> {
    let settings = call.settings();
    let limit = request.grant.zone().map_or(settings.dataplane_token_validity, |_| settings.zone_token_validity);
    let mut faults = Violations::new();
    for (field, flag, seconds) in [
        ("validForSeconds", "--valid-for", request.valid_for_seconds),
        ("credentialValidForSeconds", "--credential-valid-for", request.credential_valid_for_seconds),
    ] {
        check_validity(field, flag, SignedDuration::from_secs(seconds.into()), limit, &mut faults);
    }
    refuse(faults)
}

/// Adds a violation if the validity in a field is above the limit. `flag` sets the field in `kumactl`.
fn check_validity(field: &str, flag: &str, requested: SignedDuration, limit: ValidityLimit, faults: &mut Violations) {
    if let Some(max) = limit.max.filter(|max| Duration::try_from(requested).is_ok_and(|requested| requested > *max)) {
        let remedy = format!("choose a shorter lifetime with {flag}, or raise the setting {}", limit.setting);
        faults.add(field, format!("must be at most {}: {remedy}", GoDuration::from(max)));
    }
}

fn refuse(faults: Violations) -> Result<(), Problem> {
    faults.into_result().map_err(|faults| Problem::invalid(INVALID, faults))
}

fn allowed(enabled: bool) -> Result<(), Problem> {
    if enabled { Ok(()) } else { Err(Problem::invalid_because(TITLE, DISABLED)) }
}

/// The newest state. A control plane that starts for the first time takes requests before it has made the keys of user and
/// zone tokens, so a missing one is waited for.
pub(crate) async fn state_with_key(call: &Call, ring: &KeyRing) -> Result<Snapshot, Problem> {
    let limit = Instant::now() + KEY_LIMIT;
    loop {
        let state = call.api.store.consistent().await.map_err(|e| Problem::from_read(&e))?;
        let has_key = || state.list_kind(registry::GLOBAL_SECRET).any(|secret| ring.has(&secret.key));
        if matches!(ring, KeyRing::Dataplane { .. }) || has_key() {
            return Ok(state);
        }
        let mut changes = call.api.store.watch(Some(state.revision()), KindFilter::Only(vec![registry::GLOBAL_SECRET]));
        if tokio::time::timeout_at(limit, changes.next()).await.is_err() {
            return Ok(state);
        }
    }
}

/// Signs a token, and returns it only when its record is stored.
async fn issue_recorded<C: Claims + Send + 'static>(
    call: Call,
    subject: TokenSubject,
    claims: C,
    valid_for: SignedDuration,
) -> Answer {
    let ring = issued::select_key_ring(&subject);
    let state = state_with_key(&call, &ring).await?;
    call.check_credential(&state)?;
    let grants = serde_json::json!(claims);
    let with_key = state.clone();
    let sign = move || {
        let key = join_server::find_signing_key(&with_key, &ring).map_err(|e| match e {
            SigningKeyError::NotFound(missing) => Problem::signing_key_missing(missing.to_string()),
            SigningKeyError::Key(error) => Problem::internal(TITLE, error),
        })?;
        issue(&claims, valid_for, &key, clock::now()).map_err(|e| Problem::internal(TITLE, e))
    };
    // RSA takes milliseconds.
    let token = tokio::task::spawn_blocking(sign).await.map_err(|e| Problem::internal(TITLE, e))??;
    if token.len() > TOKEN_LEN_MAX {
        let why = format!("the token would have more than {TOKEN_LEN_MAX} bytes: use fewer groups or tags");
        return Err(Problem::invalid_because(TITLE, why));
    }
    let recorded = issued::record_token(&state, &token, subject, call.describe_creator(&state));
    let (key, txn) = recorded.map_err(|error| Problem::internal(TITLE, error))?;
    call.commit(txn).await?.map_err(|error| Problem::from_commit(TITLE, &key, &error))?;
    let issued = format!("token {} expires {:.0}: {grants}", token_id(&token), expiry(&token).unwrap_or_default());
    Ok(with_detail(text::response(token), issued))
}
