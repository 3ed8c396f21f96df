//! The inspect endpoints: what is computed about proxies, policies and services.

mod admin_pages;
mod config;
mod dataplane_view;
mod hostnames;
pub(crate) mod insights;
mod layout;
mod policies;
pub(crate) mod proxies;
mod rules;
mod summary;

use model::{Kind, registry};

use crate::kinds;
use crate::openapi::operation::Payload;
use crate::request::needs::Needs;
use crate::request::routes::Routes;

/// Adds the inspect endpoints.
pub(crate) fn add(routes: &mut Routes) {
    const DATAPLANE: &str = "/meshes/{mesh}/dataplanes/{name}";
    let dataplane_path = |rest: &str| format!("{DATAPLANE}/{rest}");
    routes
        .get(&dataplane_path("_rules"), Needs::ReadMesh, rules::rules)
        .summary("List all rules that apply to a proxy")
        .returns::<rules::AllRules<'_>>();
    routes
        .get(&dataplane_path("_policies"), Needs::ReadMesh, policies::list_for_proxy)
        .summary("Get the merged policies for a whole proxy")
        .returns::<policies::MergedPolicies>();
    routes
        .get(&dataplane_path("_inbounds/{inbound}/_policies"), Needs::ReadMesh, policies::list_for_inbound)
        .summary("Get the policy rules of an inbound")
        .returns::<policies::InboundPolicies<'_>>();
    routes
        .get(&dataplane_path("_outbounds/{outbound}/_policies"), Needs::ReadMesh, policies::list_for_outbound)
        .summary("Get the merged policies of an outbound")
        .returns::<policies::MergedPolicies>();
    routes
        .get(&dataplane_path("_outbounds/{outbound}/_routes"), Needs::ReadMesh, policies::routes)
        .summary("List the routes of an outbound")
        .returns::<policies::OutboundRoutes>();
    routes
        .get(
            &dataplane_path("_outbounds/{outbound}/_routes/{route}/_policies"),
            Needs::ReadMesh,
            policies::list_for_route,
        )
        .summary("Get the merged policies of a route")
        .returns::<policies::MergedPolicies>();
    routes
        .get(&dataplane_path("_layout"), Needs::ReadMesh, layout::layout)
        .summary("List the inbounds and outbounds of a proxy")
        .returns::<layout::DataplaneLayout<'_>>();
    // This shows the same as `xds` of a running proxy, so it needs the same permission.
    routes
        .get_forwarded(&dataplane_path("_config"), Needs::ViewConfigDump, config::config)
        .summary("Generate the Envoy configuration that a proxy should run")
        .query::<bool>("shadow", "Also applies policies with the label `kuma.io/effect: shadow`.")
        .query::<String>("include", "`diff` adds the changes that these policies make.")
        .responds(Payload::Json(config::schema));
    routes
        .get(&dataplane_path("policies"), Needs::ReadMesh, proxies::policies_of)
        .summary("List the policies that select a proxy")
        .returns::<proxies::SelectingPolicies>();
    routes
        .get_forwarded(&dataplane_path("_connections"), Needs::ViewStats, admin_pages::count_connections)
        .summary("Count the open inbound connections of a running Envoy")
        .returns::<api_types::InboundConnections>();
    routes
        .get_forwarded(&dataplane_path("{type}"), Needs::ViewEnvoyPage, admin_pages::ask)
        .summary("Get the configuration, statistics or clusters of a running Envoy")
        .description("`type` is `xds`, `stats` or `clusters`. The response is that of Envoy's admin API.")
        .query::<String>("format", "`json` returns statistics and clusters as JSON instead of text.")
        .query::<bool>("include_eds", "Includes endpoints in `xds`.")
        .query::<bool>("usedonly", "`false` includes statistics that were never updated.")
        .returns::<serde_json::Value>()
        .responds(Payload::Text);
    routes
        .get("/meshes/{mesh}/{service_kind}/{name}/_hostnames", Needs::ReadMesh, hostnames::hostnames)
        .summary("List the DNS names of a service")
        .returns::<hostnames::ServiceHostnames>();
    // Otherwise the router would match the path of Envoy's admin pages.
    routes.get(&dataplane_path("_hostnames"), Needs::ReadMesh, hostnames::hostnames).always_fails();
    add_selections(routes);
}

/// Adds the lists of the proxies that a service or a policy selects.
fn add_selections(routes: &mut Routes) {
    routes
        .get("/meshes/{mesh}/meshservices/{name}/_dataplanes", Needs::ReadMesh, proxies::list_for_service)
        .summary("List the proxies of a service")
        .returns::<proxies::SelectedDataplanes<'_>>()
        .paged();
    for kind in kinds::served().filter(|kind| kind.is_policy) {
        let policy_path = |rest: &str| format!("/meshes/{{mesh}}/{}/{{name}}/{rest}", kind.path);
        // Older versions of `kumactl` use the second form.
        for path in ["_resources/dataplanes", "-resources/dataplanes"] {
            routes
                .get(&policy_path(path), Needs::ReadMesh, move |call| proxies::list_for_policy(call, kind))
                .summary("List the proxies that a policy selects")
                .returns::<proxies::SelectedDataplanes<'_>>()
                .paged()
                .for_kind(kind)
                .deprecated(path.starts_with('-'));
        }
    }
}

/// The policy kinds, in the order in which they edit a proxy's configuration.
fn policy_kinds() -> impl Iterator<Item = Kind> {
    let mut kinds: Vec<_> = registry::KINDS.iter().copied().filter(|kind| kind.is_policy).collect();
    kinds.sort_by_key(|kind| kind.order);
    kinds.into_iter()
}
