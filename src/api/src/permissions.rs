//! `GET /_permissions`: the rights of a user, and the reason for a decision.

use api_types::{AccessGrant, PermissionDecision, PermissionReport};
use identity::User;
use model::registry::{ACCESS_ROLE, ACCESS_ROLE_BINDING};
use rbac::{AccessVerb, Permissions, Right};

use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;

const TITLE: &str = "Could not check the right";

pub(crate) fn add(routes: &mut Routes) {
    routes
        .get("/_permissions", Needs::Nothing, answer)
        .summary("List the rights of a user, and explain whether they include one")
        .description("`user` and `group` need the right to read roles and bindings. Without a mesh, name or zone, a right is for all of them.")
        .query::<String>("user", "Answers for this user instead of the current one.")
        .query::<Vec<String>>("group", "A group of that user.")
        .query::<AccessVerb>("verb", "The verb of the right.")
        .query::<String>("type", "Its kind, such as `MeshTimeout`.")
        .query::<String>("mesh", "Its mesh.")
        .query::<String>("name", "The name of the resource or proxy.")
        .query::<String>("zone", "Its zone.")
        .query::<Vec<String>>("target", "A label in the `targetRef` of the policy, as `KEY=VALUE`.")
        .returns::<PermissionReport>();
}

async fn answer(call: Call) -> Answer {
    let user = read_user(&call)?;
    let permissions = call.settings().load_permissions(&user, &*call.state().await?);
    Ok(json::response(&PermissionReport {
        name: user.name,
        groups: user.groups,
        administrator: permissions.is_administrator(),
        grants: permissions.grants().to_vec(),
        decision: read_right(&call)?.map(|right| decide(&permissions, &right)),
    }))
}

fn read_user(call: &Call) -> Result<User, Problem> {
    let name = call.query.non_empty("user");
    let groups = Vec::from_iter(call.query.all("group").map(str::to_owned));
    if name.is_none() && groups.is_empty() {
        return Ok(call.user.clone());
    }
    for kind in [ACCESS_ROLE_BINDING, ACCESS_ROLE] {
        call.permissions.check(&Right::on(AccessVerb::Read, kind, "", ""))?;
    }
    let name = name.map_or_else(|| format!("a member of {}", groups.join(", ")), str::to_owned);
    Ok(User { name, groups }.authenticated())
}

fn read_right(call: &Call) -> Result<Option<Right<'_>>, Problem> {
    let Some(verb) = call.query.get("verb").map(AccessVerb::from) else { return Ok(None) };
    if !verb.is_known() {
        return Err(Problem::invalid_field(TITLE, "verb", format!("expected one of {}", AccessVerb::TEXTS.join(", "))));
    }
    let [kind, mesh, name, zone] =
        ["type", "mesh", "name", "zone"].map(|name| call.query.get(name).unwrap_or_default());
    let labels = call
        .query
        .all("target")
        .map(|label| label.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned())));
    let target =
        labels.collect::<Option<_>>().ok_or_else(|| Problem::invalid_field(TITLE, "target", "expected KEY=VALUE"))?;
    let right = if verb.has_kind() {
        Right::on(verb, crate::kinds::served_kind(TITLE, kind)?, mesh, name)
    } else {
        Right::new(verb, mesh)
    };
    Ok(Some(Right { name, zone, target, ..right }))
}

fn decide(permissions: &Permissions, right: &Right<'_>) -> PermissionDecision {
    let name_source = |AccessGrant { source, role, .. }: &AccessGrant| match role.as_str() {
        "" => format!("the {source} allows {right}"),
        role => format!("the {source} gives the role {role}, which allows {right}"),
    };
    match permissions.check_with_implied(right) {
        Ok(()) => PermissionDecision {
            allowed: true,
            reason: permissions.find_grant(right).map(name_source).unwrap_or_default(),
        },
        Err(denied) => PermissionDecision { allowed: false, reason: denied.to_string() },
    }
}
