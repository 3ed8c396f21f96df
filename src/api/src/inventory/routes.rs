//! The paths and their descriptions.

use api_types::{
    GatewaySummaries, ProxyDetails, ProxySummary, SearchResults, ServiceNeighbors, ServiceSummary, StatusPage,
};

use super::{gateways, neighbors, proxies, search, services};
use crate::request::needs::Needs;
use crate::request::routes::Routes;

/// Adds the routes.
pub(crate) fn add(routes: &mut Routes) {
    const SERVICE: &str = "`name` is the stored name, `name[.namespace][@zone|@any|@external]`, or an identifier.";
    const TYPE: &str = "Only `MeshService`, `MeshMultiZoneService` or `MeshExternalService`.";
    const ZONE: &str = "Only items of this zone.";
    const STATUS: &str = "Only items with this `status`.";
    routes
        .get_forwarded("/meshes/{mesh}/_services", Needs::ReadMesh, services::list)
        .summary("List the services of all kinds with their health, the worst first")
        .paged()
        .query::<String>("type", TYPE)
        .query::<String>("zone", ZONE)
        .query::<String>("status", STATUS)
        .returns::<StatusPage<ServiceSummary>>();
    routes
        .get_forwarded("/meshes/{mesh}/_services/{name}", Needs::ReadMesh, services::one)
        .summary("Get the health of a service")
        .description(SERVICE)
        .query::<String>("type", TYPE)
        .returns::<ServiceSummary>();
    routes
        .get_forwarded("/meshes/{mesh}/_services/{name}/_neighbors", Needs::ReadMesh, neighbors::answer)
        .summary("List who may call a service and which services it may call, with the deciding rules")
        .description(SERVICE)
        .query::<String>("type", TYPE)
        .query::<u32>("size", "The number of items in each list: 100 by default, at most 1000.")
        .query::<u32>("offset", "The number of items to skip in each list.")
        .query::<String>("neighbor", "Only neighbors whose name contains this text.")
        .query::<Vec<String>>(
            "first",
            "A neighbor to list first: `name@zone`, a SPIFFE ID, or the identifier of a called service.",
        )
        .returns::<ServiceNeighbors>();
    routes
        .get_forwarded("/meshes/{mesh}/_proxies", Needs::ReadMesh, proxies::list)
        .summary("List the proxies with their health, the worst first")
        .paged()
        .query::<String>("service", "Only the proxies of this service, by name or identifier.")
        .query::<String>("zone", ZONE)
        .query::<String>("status", STATUS)
        .returns::<StatusPage<ProxySummary>>();
    routes
        .get_forwarded("/meshes/{mesh}/_proxies/{name}", Needs::ReadMesh, proxies::one)
        .summary("Get the health, ports, services and certificate of a proxy")
        .returns::<ProxyDetails>();
    routes
        .get_forwarded("/meshes/{mesh}/_gateways", Needs::ReadMesh, gateways::list)
        .summary("List the gateways with their routes, certificates and instances")
        .returns::<GatewaySummaries>();
    routes
        .get_forwarded("/_search", Needs::READ_ANY, search::answer)
        .summary("Find out what a name, address, SPIFFE ID, identifier or line of Envoy's log refers to")
        .query::<String>("q", "The text, at most 4096 bytes.")
        .returns::<SearchResults>();
}
