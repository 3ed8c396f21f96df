//! `GET /_access`: what the current user may do, so that a client offers nothing else.

use identity::Action;
use model::Kind;
use model::registry::DATAPLANE;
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

/// The permissions of a user at this control plane.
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
    let may = |action| call.may(action).is_ok();
    let kinds = |admits: &dyn Fn(Kind) -> bool| served().filter(|kind| admits(*kind)).map(|kind| kind.name).collect();
    Ok(json::response(&UserAccess {
        name: &call.user.name,
        groups: &call.user.groups,
        authentication: match call.credential {
            Credential::Localhost => SignInMethod::Localhost,
            Credential::Token(_) => SignInMethod::Token,
            Credential::Oidc { .. } => SignInMethod::Oidc,
            Credential::Certificate { .. } => SignInMethod::Certificate,
            Credential::None => SignInMethod::Anonymous,
        },
        read: kinds(&|kind| may(Action::Read(kind.into()))),
        write: kinds(&|kind| may(Action::Write(kind.into())) && !is_read_only(kind, call.settings())),
        preview: kinds(&|kind| may(Action::Write(kind.into())) && !kind.read_only),
        view_config_dump: may(Action::ViewConfigDump(DATAPLANE.into())),
        view_stats: may(Action::ViewStats(DATAPLANE.into())),
        view_clusters: may(Action::ViewClusters(DATAPLANE.into())),
        view_settings: may(Action::ViewControlPlaneMetadata),
        manage_replicas: may(Action::ManageReplicas),
        reference_secrets: may(Action::ReferenceSecret("")),
        issue_user_tokens: may(Action::GenerateUserToken) && call.settings().issue_user_tokens,
    }))
}
