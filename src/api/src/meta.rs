//! What this control plane is and which kinds it serves: `/`, `/config`, `/who-am-i`, `/policies`,
//! `/_resources`.

use axum::response::Response;
use identity::Action;
use model::{KdsFlags, Kind, Scope, registry};
use schemars::JsonSchema;
use serde::Serialize;

use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::resources::writable::is_read_only;
use crate::response::errors::Problem;
use crate::response::json;
use crate::web::page;

/// Name of the `Config` resource with the id of this group of control planes.
const CLUSTER_ID: &str = "kuma-cluster-id";

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Index<'a> {
    cluster_id: String,
    gui: &'a str,
    hostname: &'a str,
    instance_id: &'a str,
    product: &'static str,
    /// The version of this project. Kuma has no such field.
    release: &'static str,
    /// The compatible version of Kuma.
    version: &'static str,
}

/// `GET /`: needs no credential.
pub(crate) async fn index(call: Call) -> Answer {
    let settings = call.settings();
    Ok(json::response(&Index {
        cluster_id: cluster_id(&call.api.store.snapshot()),
        gui: page::url(settings),
        hostname: &settings.hostname,
        instance_id: &settings.instance_id,
        product: "Kuma",
        release: model::version::RELEASE,
        version: model::version::KUMA_VERSION,
    }))
}

pub(crate) fn cluster_id_key() -> model::Key {
    model::Key::global(registry::CONFIG, CLUSTER_ID)
}

/// Empty until the first leader has written it.
pub(crate) fn cluster_id(state: &store::State) -> String {
    let spec = state.get(&cluster_id_key()).map_or("", |config| config.spec.json());
    let spec: serde_json::Value = serde_json::from_str(spec).unwrap_or_default();
    spec["config"].as_str().unwrap_or_default().to_owned()
}

/// `GET /config`: secrets are already masked.
pub(crate) async fn config(call: Call) -> Answer {
    call.may(Action::ViewControlPlaneMetadata)?;
    Ok(json::response_of(call.settings().config.to_string()))
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Versions<'a> {
    #[serde(rename = "kumaCp")]
    control_plane: &'a str,
}

/// `GET /versions`: used by clients of older releases.
pub(crate) async fn versions(_: Call) -> Answer {
    Ok(json::response(&Versions { control_plane: model::version::KUMA_VERSION }))
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct CurrentUser<'a> {
    name: &'a str,
    groups: &'a [String],
}

/// `GET /who-am-i`.
pub(crate) async fn who_am_i(call: Call) -> Answer {
    Ok(json::response(&CurrentUser { name: &call.user.name, groups: &call.user.groups }))
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct PolicyType {
    name: &'static str,
    read_only: bool,
    path: &'static str,
    singular_display_name: &'static str,
    plural_display_name: &'static str,
    is_experimental: bool,
    is_target_ref_based: bool,
    is_inbound: bool,
    is_outbound: bool,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct PolicyTypes {
    policies: Vec<PolicyType>,
}

/// `GET /policies`.
pub(crate) async fn policies(call: Call) -> Answer {
    let policies = served().filter(|kind| kind.is_policy).map(|kind| PolicyType {
        name: kind.name,
        read_only: is_read_only(kind, call.settings()),
        path: kind.path,
        singular_display_name: kind.singular,
        plural_display_name: kind.plural,
        is_experimental: false,
        is_target_ref_based: true,
        is_inbound: kind.has_rules,
        is_outbound: kind.has_to,
    });
    Ok(json::response(&PolicyTypes { policies: policies.collect() }))
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct PolicyParts {
    has_rules_target_ref: bool,
    has_to_target_ref: bool,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct ResourceType {
    include_in_federation: bool,
    name: &'static str,
    path: &'static str,
    plural_display_name: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    policy: Option<PolicyParts>,
    read_only: bool,
    scope: &'static str,
    short_name: &'static str,
    singular_display_name: &'static str,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct ResourceTypes {
    resources: Vec<ResourceType>,
}

/// `GET /_resources`.
pub(crate) async fn resources(call: Call) -> Answer {
    let resources = served().map(|kind| ResourceType {
        include_in_federation: kind.kds.has(KdsFlags::GLOBAL_TO_ZONE) && !kind.read_only,
        name: kind.name,
        path: kind.path,
        plural_display_name: kind.plural,
        policy: kind
            .is_policy
            .then_some(PolicyParts { has_rules_target_ref: kind.has_rules, has_to_target_ref: kind.has_to }),
        read_only: is_read_only(kind, call.settings()),
        scope: match kind.scope {
            Scope::Global => "Global",
            Scope::Mesh => "Mesh",
        },
        short_name: kind.short,
        singular_display_name: kind.singular,
    });
    Ok(json::response(&ResourceTypes { resources: resources.collect() }))
}

/// The kind in a field or parameter `type`.
pub(crate) fn served_kind(title: &str, name: &str) -> Result<Kind, Problem> {
    served().find(|kind| kind.name == name).ok_or_else(|| {
        Problem::invalid_field(title, "type", format!("unknown type {name:?}{}", model::input::kind_hint(name)))
    })
}

/// The kinds that the REST API serves, by name.
pub(crate) fn served() -> impl Iterator<Item = Kind> {
    let mut kinds: Vec<_> = registry::KINDS.iter().copied().filter(|kind| !kind.path.is_empty()).collect();
    kinds.sort();
    kinds.into_iter()
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct WriteResult<'a> {
    #[serde(skip_serializing_if = "<[String]>::is_empty")]
    warnings: &'a [String],
}

/// An empty object, or the warnings of a write.
pub(crate) fn done(warnings: &[String]) -> Response {
    json::response(&WriteResult { warnings })
}
