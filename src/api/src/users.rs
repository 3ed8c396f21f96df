//! Revokes users, lists them, and lets them in again.

use std::collections::BTreeSet;

use api_types::{
    HistoryAction, HistoryEntry, NamedResource, ReinstateUserRequest, RevokeUserRequest, RevokedUser, RevokedUserList,
    UserRevocation,
};
use history::HistoryFilter;
use join_server::issued;
use model::Kind;
use model::kinds::access_role::{AccessRoleBinding, AccessSubjectType};
use model::registry::{ACCESS_ROLE_BINDING, MESH_IDENTITY, MESH_TRUST, grants_access};
use rollouts::RevokedAuthor;
use serde_json::{Map, Value};
use store::{ConflictRetries, ReadMode, Snapshot, State, Txn};

use crate::request::audit::with_detail;
use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::joining::REVOKE_TITLE;
use crate::response::json;

const INCOMPLETE_TITLE: &str = "The user is locked out, but their tokens and rollouts may remain: repeat the command";
const REINSTATE_TITLE: &str = "Could not reinstate the user";

/// How often the tokens and rollouts are ended while others write the same resources. Then the user gets the conflict.
const ATTEMPTS_MAX: usize = 5;

pub(crate) fn add(routes: &mut Routes) {
    routes
        .post("/users/revoke", Needs::Administrator, revoke)
        .summary("End the access of a user")
        .description("Refuses the user, revokes their user tokens and join tokens, and aborts their rollouts.")
        .body::<RevokeUserRequest>()
        .returns::<UserRevocation>();
    routes
        .get("/users/revoked", Needs::Administrator, list)
        .summary("List the revoked users")
        .returns::<RevokedUserList>();
    routes
        .post("/users/reinstate", Needs::Administrator, reinstate)
        .summary("Let a revoked user sign in again")
        .description("Their revoked tokens stay revoked.")
        .body::<ReinstateUserRequest>()
        .returns::<Map<String, Value>>();
}

/// The user is locked out first, with a write that they cannot make fail. After that they can add no token and no rollout.
async fn revoke(call: Call) -> Answer {
    let request: RevokeUserRequest = call.json_body()?;
    let state = read_consistent(&call).await?;
    check_name(&call, &state, &request)?;
    let (preview, _) = plan_cleanup(&call, &state, &request)?;
    if request.dry_run {
        return Ok(with_detail(json::response(&preview), format!("dry run for user {}", request.name)));
    }
    let user = RevokedUser { name: request.name.clone(), revoked_by: call.user.name.clone(), time: clock::now() };
    let lockout = issued::plan_lockout(&state, &user).map_err(|error| Problem::internal(REVOKE_TITLE, error))?;
    commit(&call, lockout, REVOKE_TITLE).await?;
    let report = clean_up(&call, &request).await;
    let report = report.map_err(|problem| Problem { title: INCOMPLETE_TITLE.to_owned(), ..problem })?;
    let detail = format!(
        "user {}, {} token(s), {} join token(s), {} rollout(s)",
        request.name,
        report.revoked_tokens.len(),
        report.revoked_join_tokens.len(),
        report.aborted_rollouts.len()
    );
    Ok(with_detail(json::response(&report), detail))
}

/// Refuses a name that would lock the administrator out, or that is probably mistyped.
fn check_name(call: &Call, state: &State, request: &RevokeUserRequest) -> Result<(), Problem> {
    let name = &request.name;
    let refuse = |why: String| Err(Problem::invalid_field(REVOKE_TITLE, "name", why));
    if name.is_empty() {
        return refuse("cannot be empty".to_owned());
    }
    if name == identity::user::ADMIN {
        return refuse("is the built-in administrator: revoke single tokens, or replace their signing key".to_owned());
    }
    if call.describe_creator(state).list_users().any(|user| user == name) {
        let remedy = "sign in as another administrator, or run `sudo kumactl` on the machine of the control plane";
        return refuse(format!("is you or has issued your token, so you would lock yourself out: {remedy}"));
    }
    let known = list_known_users(call, state);
    if request.force || known.contains(name) {
        return Ok(());
    }
    let with_prefix = known.iter().map(String::as_str).find(|it| it.split_once(':').is_some_and(|(_, it)| it == name));
    let nearest = with_prefix.or_else(|| model::input::nearest(name, known.iter().map(String::as_str)));
    refuse(format!(
        "no token, binding or change has the user {name:?}{}: check the name and the prefix of its provider, or add --force",
        model::input::did_you_mean(nearest)
    ))
}

fn list_known_users(call: &Call, state: &State) -> BTreeSet<String> {
    let mut users = join_server::list_known_users(state, clock::now());
    users.extend(list_writes(call, state).into_iter().filter_map(|write| write.author));
    let bindings = state.list_kind(ACCESS_ROLE_BINDING).filter_map(|binding| binding.spec::<AccessRoleBinding>());
    let subjects = bindings.flat_map(|binding| &binding.subjects).filter(|it| it.kind == AccessSubjectType::User);
    users.extend(subjects.map(|subject| subject.name.clone()));
    users
}

fn list_writes(call: &Call, state: &State) -> Vec<HistoryEntry> {
    let all = HistoryFilter { with_secrets: true, count: usize::MAX, ..HistoryFilter::default() };
    call.api.inspector.history.page(state, &all).items
}

/// Ends the tokens and rollouts of a user who is locked out.
async fn clean_up(call: &Call, request: &RevokeUserRequest) -> Result<UserRevocation, Problem> {
    let plan = |state: &State| plan_cleanup(call, state, request);
    Ok(call.update(INCOMPLETE_TITLE, ReadMode::Consistent, ConflictRetries::attempts(ATTEMPTS_MAX), plan).await?.value)
}

/// The response, and the transaction that ends the tokens and rollouts in it.
fn plan_cleanup(call: &Call, state: &State, request: &RevokeUserRequest) -> Result<(UserRevocation, Txn), Problem> {
    let now = clock::now();
    let site = &call.settings().site;
    let (report, mut txn) = join_server::plan_user_revocation(state, request, site, now)?;
    let tokens = issued::list_tokens_of_user(state, &request.name, now).into_iter().map(|token| token.id);
    let author = RevokedAuthor { name: &request.name, tokens: tokens.collect() };
    let aborts = call.rollouts(state).plan_aborts(&call.api.inspector.history, &author, now);
    let aborts = aborts.map_err(|error| Problem::internal(REVOKE_TITLE, error))?;
    let report = UserRevocation {
        aborted_rollouts: aborts.ops.iter().map(|op| op.key().into()).collect(),
        resources_to_review: list_resources_to_review(call, state, &author),
        zones: call.api.status.peers.zone_names(state),
        has_global_control_plane: site.is_federated_zone(),
        ..report
    };
    txn.guards.extend(aborts.guards);
    txn.ops.extend(aborts.ops);
    Ok((report, txn))
}

/// The stored resources with which their author could have kept access under another name, or with a key of their own.
fn list_resources_to_review(call: &Call, state: &State, author: &RevokedAuthor<'_>) -> Vec<NamedResource> {
    let can_give_access =
        |kind: Kind| kind.admin_only || grants_access(kind) || [MESH_IDENTITY, MESH_TRUST].contains(&kind);
    let writes = list_writes(call, state).into_iter();
    let own = writes.filter(|write| write.action != HistoryAction::Deleted && author.has_written(write));
    let keys = BTreeSet::from_iter(own.filter_map(|write| write.resource.key()));
    keys.iter().filter(|key| can_give_access(key.kind) && state.get(key).is_some()).map(Into::into).collect()
}

async fn list(call: Call) -> Answer {
    let state = call.acknowledged_state().await?;
    Ok(json::response(&RevokedUserList { items: issued::list_revoked_users(&state) }))
}

async fn reinstate(call: Call) -> Answer {
    let ReinstateUserRequest { name } = call.json_body()?;
    let state = read_consistent(&call).await?;
    let txn = issued::plan_reinstatement(&state, &name).ok_or_else(|| {
        let revoked = issued::list_revoked_users(&state);
        let hint = model::input::hint(&name, None, revoked.iter().map(|user| user.name.as_str()));
        let why = format!("the user {name:?} is not revoked{hint}: see `kumactl get revoked-users`");
        Problem::not_found_because(REINSTATE_TITLE, why)
    })?;
    commit(&call, txn, REINSTATE_TITLE).await?;
    Ok(with_detail(json::response(&Map::new()), format!("user {name}")))
}

async fn read_consistent(call: &Call) -> Result<Snapshot, Problem> {
    call.api.store.consistent().await.map_err(|error| Problem::from_read(&error))
}

/// Commits a transaction, unless it is empty.
async fn commit(call: &Call, txn: Txn, title: &str) -> Result<(), Problem> {
    let Some(key) = txn.ops.first().map(|op| op.key().clone()) else { return Ok(()) };
    call.commit(txn).await?.map(drop).map_err(|error| Problem::from_commit(title, &key, &error))
}
