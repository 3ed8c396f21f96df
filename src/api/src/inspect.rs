//! The inspect endpoints: what is computed about proxies, policies and services.

pub(crate) mod config;
pub(crate) mod dataplane_view;
mod hostnames;
pub(crate) mod insights;
mod layout;
mod policies;
pub(crate) mod proxies;
mod rules;
mod summary;

use model::{Kind, registry};

use crate::envoy_admin::pages;
use crate::meta;
use crate::openapi::operation::Payload;
use crate::request::routes::Routes;

/// Adds the inspect endpoints.
pub(crate) fn add(routes: &mut Routes) {
    const DATAPLANE: &str = "/meshes/{mesh}/dataplanes/{name}";
    let of_dataplane = |rest: &str| format!("{DATAPLANE}/{rest}");
    routes
        .get(&of_dataplane("_rules"), rules::rules)
        .summary("List all rules that apply to a proxy")
        .returns::<rules::AllRules<'_>>();
    routes
        .get(&of_dataplane("_policies"), policies::of_proxy)
        .summary("Get the merged policies for a whole proxy")
        .returns::<policies::MergedPolicies>();
    routes
        .get(&of_dataplane("_inbounds/{inbound}/_policies"), policies::of_inbound)
        .summary("Get the policy rules of an inbound")
        .returns::<policies::InboundPolicies<'_>>();
    routes
        .get(&of_dataplane("_outbounds/{outbound}/_policies"), policies::of_outbound)
        .summary("Get the merged policies of an outbound")
        .returns::<policies::MergedPolicies>();
    routes
        .get(&of_dataplane("_outbounds/{outbound}/_routes"), policies::routes)
        .summary("List the routes of an outbound")
        .returns::<policies::OutboundRoutes>();
    routes
        .get(&of_dataplane("_outbounds/{outbound}/_routes/{route}/_policies"), policies::of_route)
        .summary("Get the merged policies of a route")
        .returns::<policies::MergedPolicies>();
    routes
        .get(&of_dataplane("_layout"), layout::layout)
        .summary("List the inbounds and outbounds of a proxy")
        .returns::<layout::DataplaneLayout<'_>>();
    routes
        .get(&of_dataplane("_config"), config::config)
        .summary("Generate the Envoy configuration that a proxy should run")
        .query::<bool>("shadow", "Also applies policies with the label `kuma.io/effect: shadow`.")
        .query::<String>("include", "`diff` adds the changes that these policies make.")
        .responds(Payload::Json(config::schema));
    routes
        .get(&of_dataplane("policies"), proxies::policies_of)
        .summary("List the policies that select a proxy")
        .returns::<proxies::SelectingPolicies>();
    routes
        .get(&of_dataplane("{type}"), pages::ask)
        .summary("Get the configuration, statistics or clusters of a running Envoy")
        .description("`type` is `xds`, `stats` or `clusters`. The response is that of Envoy's admin API.")
        .query::<String>("format", "`json` returns statistics and clusters as JSON instead of text.")
        .query::<bool>("include_eds", "Includes endpoints in `xds`.")
        .query::<bool>("usedonly", "`false` includes statistics that were never updated.")
        .returns::<serde_json::Value>()
        .responds(Payload::Text);
    routes
        .get("/meshes/{mesh}/{service_kind}/{name}/_hostnames", hostnames::hostnames)
        .summary("List the DNS names of a service")
        .returns::<hostnames::ServiceHostnames>();
    // Otherwise the router would match the path of Envoy's admin pages.
    routes.get(&of_dataplane("_hostnames"), hostnames::hostnames).always_fails();
    add_selections(routes);
}

/// Adds the lists of the proxies that a service or a policy selects.
fn add_selections(routes: &mut Routes) {
    routes
        .get("/meshes/{mesh}/meshservices/{name}/_dataplanes", proxies::of_service)
        .summary("List the proxies of a service")
        .returns::<proxies::SelectedDataplanes<'_>>()
        .paged();
    for kind in meta::served().filter(|kind| kind.is_policy) {
        let of_policy = |rest: &str| format!("/meshes/{{mesh}}/{}/{{name}}/{rest}", kind.path);
        // Older versions of `kumactl` use the second form.
        for path in ["_resources/dataplanes", "-resources/dataplanes"] {
            routes
                .get(&of_policy(path), move |call| proxies::of_policy(call, kind))
                .summary("List the proxies that a policy selects")
                .returns::<proxies::SelectedDataplanes<'_>>()
                .paged()
                .of_kind(kind)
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
