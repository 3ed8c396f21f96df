//! All paths of the API and their handlers.

use axum::routing::MethodFilter;
use model::{Kind, Scope, registry};

use crate::inspect::insights;
use crate::joining::{generate, revoke};
use crate::replicas::{propagation, raft_routes};
use crate::request::body::Takes;
use crate::request::routes::Routes;
use crate::resources::writable::{elsewhere, is_read_only};
use crate::resources::{by_kri, delete, list, put, read};
use crate::response::errors::Problem;
use crate::settings::Settings;
use crate::zones::zone_vitals;
use crate::{control_plane_ca, inspect, meta, tokens};

/// The routes of this control plane.
pub(crate) fn table(settings: &Settings) -> Routes {
    let mut routes = Routes::default();
    routes.get("/", meta::index);
    routes.get("/config", meta::config);
    routes.get("/versions", meta::versions);
    routes.get("/who-am-i", meta::who_am_i);
    routes.get("/policies", meta::policies);
    routes.get("/_resources", meta::resources);
    routes.get("/_kri/{kri}", by_kri::by_kri);
    routes.get("/global-insight", insights::global_insight);
    routes.get("/global-insights", insights::global_insights);
    routes.post("/tokens/dataplane", tokens::dataplane);
    routes.post("/tokens/zone", tokens::zone);
    routes.post("/tokens/user", tokens::user);
    routes.post("/tokens/join", generate::generate);
    routes.post("/tokens/revoke", revoke::revoke);
    routes.get("/propagation", propagation::propagation);
    routes.get("/zones/_vitals", zone_vitals::zone_vitals);
    routes.get("/raft/names", control_plane_ca::list_names);
    routes.post("/raft/names", control_plane_ca::change_names);
    routes.get("/control-plane-ca", control_plane_ca::rotation::status);
    routes.post("/control-plane-ca/advance", control_plane_ca::rotation::advance);
    inspect::add(&mut routes);
    raft_routes::add(&mut routes);
    crate::mesh_ca::routes::add(&mut routes);
    crate::status::routes::add(&mut routes, meta::served());
    for kind in meta::served() {
        for path in [kind.path, kind.alt_path].into_iter().filter(|path| !path.is_empty()) {
            kind_routes(&mut routes, kind, path, settings);
        }
    }
    routes
}

/// The routes of a kind under one of its paths.
fn kind_routes(routes: &mut Routes, kind: Kind, path: &str, settings: &Settings) {
    let collection = match kind.scope {
        Scope::Global => format!("/{path}"),
        Scope::Mesh => format!("/meshes/{{mesh}}/{path}"),
    };
    // For a mesh itself, the name is the parameter `name`. Below a mesh it is `mesh`.
    let item = format!("{collection}/{{name}}");
    if kind == registry::MESH_INSIGHT {
        routes.get(&collection, insights::mesh_insights);
        routes.get(&item, insights::mesh_insight);
    } else {
        routes.get(&collection, move |call| list::list(call, kind));
        routes.get(&item, move |call| read::read(call, kind));
    }
    if is_read_only(kind, settings) {
        let detail = elsewhere(&settings.site);
        for method in [MethodFilter::PUT, MethodFilter::DELETE] {
            routes.on(method, &item, Takes::Fields, move |_| async move { Err(Problem::read_only(detail)) });
        }
    } else {
        routes.on(MethodFilter::PUT, &item, Takes::Resource(kind), move |call| put::put(call, kind));
        routes.on(MethodFilter::DELETE, &item, Takes::Resource(kind), move |call| delete::delete(call, kind));
    }
    if !kind.overview.is_empty() {
        routes.get(&format!("{collection}/_overview"), move |call| list::overviews(call, kind));
        routes.get(&format!("{item}/_overview"), move |call| read::overview(call, kind));
    }
}
