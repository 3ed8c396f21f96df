//! `GET /_access`: what the current user may do, so that a client offers nothing else.

use model::registry::SECRET;
use model::{Key, Kind};
use rbac::{AccessVerb, PUT_VERBS, Right};
use schemars::JsonSchema;
use serde::Serialize;

use crate::kinds::served;
use crate::request::auth::Credential;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::resources::writable::is_read_only;
use crate::response::json;

/// How a user has signed in.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
enum SignInMethod {
    Localhost,
    Token,
    Oidc,
    Certificate,
    Anonymous,
}

/// The permissions of a user at this control plane, in any of its meshes.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct UserAccess<'a> {
    name: &'a str,
    groups: &'a [String],
    authentication: SignInMethod,
    /// The kinds that the user may read.
    read: Vec<&'static str>,
    /// The kinds that the user can write through this API.
    write: Vec<&'static str>,
    /// The kinds that the user has the permission to write, even if this API is read-only, as on Kubernetes.
    preview: Vec<&'static str>,
    view_config_dump: bool,
    view_stats: bool,
    view_clusters: bool,
    view_settings: bool,
    manage_replicas: bool,
    reference_secrets: bool,
    issue_user_tokens: bool,
}

pub(crate) async fn access(call: Call) -> Answer {
    let permissions = &call.permissions;
    let may_view = |verb| permissions.check_any_verb(&[verb]).is_ok();
    let may_read = |kind| permissions.check_some(&Right::on(AccessVerb::Read, kind, "", "")).is_ok();
    let may_write = |kind| permissions.check_some_verb(&PUT_VERBS, &Key::new(kind, "", "")).is_ok();
    let kinds = |admits: &dyn Fn(Kind) -> bool| served().filter(|kind| admits(*kind)).map(|kind| kind.name).collect();
    Ok(json::response(&UserAccess {
        name: &call.user.name,
        groups: &call.user.groups,
        authentication: match call.credential {
            Credential::Localhost => SignInMethod::Localhost,
            Credential::Token { .. } | Credential::LocalToken => SignInMethod::Token,
            Credential::Oidc { .. } => SignInMethod::Oidc,
            Credential::Certificate { .. } => SignInMethod::Certificate,
            Credential::None => SignInMethod::Anonymous,
        },
        read: kinds(&may_read),
        write: kinds(&|kind| may_write(kind) && !is_read_only(kind, call.settings())),
        preview: kinds(&|kind| may_write(kind) && !kind.read_only),
        view_config_dump: may_view(AccessVerb::ViewConfigDump),
        view_stats: may_view(AccessVerb::ViewStats),
        view_clusters: may_view(AccessVerb::ViewClusters),
        view_settings: permissions.allows(&Right::new(AccessVerb::ViewControlPlane, "")),
        manage_replicas: permissions.is_administrator(),
        reference_secrets: may_read(SECRET),
        issue_user_tokens: permissions.allows(&Right::new(AccessVerb::GenerateUserToken, ""))
            && call.settings().issue_user_tokens,
    }))
}
