//! What this control plane is and which kinds it serves: `/`, `/config`, `/who-am-i`, `/policies`,
//! `/_resources`.

use api_types::{ControlPlaneIndex, CurrentUser, PolicyParts, ResourceTypes, ServedResourceType};
use model::{KdsFlags, Scope};
use schemars::JsonSchema;
use serde::Serialize;

use crate::kinds::served;
use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::resources::writable::is_read_only;
use crate::response::json;
use crate::web::page;

/// `GET /`: needs no credential.
pub(crate) async fn index(call: Call) -> Answer {
    let settings = call.settings();
    Ok(json::response(&ControlPlaneIndex {
        cluster_id: crate::cluster_id::read(&call.api.store.snapshot()),
        gui: page::url(settings).to_owned(),
        hostname: settings.hostname.clone(),
        instance_id: settings.instance_id.clone(),
        product: "Kuma".to_owned(),
        release: model::version::RELEASE.to_owned(),
        version: model::version::KUMA_VERSION.to_owned(),
    }))
}

/// `GET /config`: secrets are already masked.
pub(crate) async fn config(call: Call) -> Answer {
    Ok(json::response_of(call.settings().config.to_string()))
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Versions<'a> {
    #[serde(rename = "kumaCp")]
    control_plane: &'a str,
}

/// `GET /versions`: used by clients of older versions of Kuma.
pub(crate) async fn versions(_: Call) -> Answer {
    Ok(json::response(&Versions { control_plane: model::version::KUMA_VERSION }))
}

/// `GET /who-am-i`.
pub(crate) async fn who_am_i(call: Call) -> Answer {
    Ok(json::response(&CurrentUser { name: call.user.name.clone(), groups: call.user.groups.clone() }))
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

/// `GET /_resources`.
pub(crate) async fn resources(call: Call) -> Answer {
    let resources = served().map(|kind| ServedResourceType {
        include_in_federation: kind.kds.has(KdsFlags::GLOBAL_TO_ZONE)
            && !kind.read_only
            && kind != model::registry::MESH_ROLLOUT,
        name: kind.name.to_owned(),
        path: kind.path.to_owned(),
        plural_display_name: kind.plural.to_owned(),
        policy: kind
            .is_policy
            .then_some(PolicyParts { has_rules_target_ref: kind.has_rules, has_to_target_ref: kind.has_to }),
        read_only: is_read_only(kind, call.settings()),
        scope: match kind.scope {
            Scope::Global => "Global".to_owned(),
            Scope::Mesh => "Mesh".to_owned(),
        },
        short_name: kind.short.to_owned(),
        singular_display_name: kind.singular.to_owned(),
    });
    Ok(json::response(&ResourceTypes { resources: resources.collect() }))
}
