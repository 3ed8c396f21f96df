//! All paths of the API with their handlers and descriptions.

use std::sync::LazyLock;

use axum::routing::MethodFilter;
use identity::x509::CaStep;
use join::messages::{JoinTokenRequest, JoinTokenResponse, RevokeRequest, RevokeResponse};
use model::{Kind, Labels, Scope, registry};
use serde_json::{Map, Value};

use crate::inspect::insights;
use crate::joining::{generate, revoke};
use crate::openapi::document;
use crate::openapi::operation::{Payload, RestOperation};
use crate::replicas::propagation_total::PropagationTotal;
use crate::replicas::{propagation, raft_routes};
use crate::request::body::Takes;
use crate::request::call::Call;
use crate::request::routes::{Answer, Routes};
use crate::resources::writable::{elsewhere, is_read_only};
use crate::resources::{by_kri, delete, list, put, read};
use crate::response::errors::Problem;
use crate::response::json;
use crate::settings::Settings;
use crate::streams::{live, watch};
use crate::web::access;
use crate::zones::zone_vitals;
use crate::{control_plane_ca, inspect, meta, tokens};

const FORMAT: &str = "`kubernetes` returns a Kubernetes object instead of the documented response.";

/// The routes of this control plane.
pub(crate) fn table(settings: &Settings) -> Routes {
    let mut routes = Routes::default();
    control_plane_routes(&mut routes);
    routes.section = "Resources";
    routes
        .get("/_kri/{kri}", by_kri::by_kri)
        .summary("Get a resource by its identifier (KRI)")
        .responds(Payload::AnyResource)
        .query::<String>("format", FORMAT)
        .consistent();
    for kind in meta::served() {
        for path in [kind.path, kind.alt_path].into_iter().filter(|path| !path.is_empty()) {
            kind_routes(&mut routes, kind, path, settings);
        }
    }
    routes.section = "Inspection";
    inspect::add(&mut routes);
    crate::inventory::routes::add(&mut routes);
    crate::explain::routes::add(&mut routes);
    crate::traffic::routes::add(&mut routes);
    crate::preview::route::add(&mut routes);
    crate::editing::routes::add(&mut routes);
    status_routes(&mut routes);
    crate::history::routes::add(&mut routes);
    token_routes(&mut routes);
    certificate_routes(&mut routes);
    routes.section = "Replicas";
    raft_routes::add(&mut routes);
    routes
}

/// `GET /openapi.json`. It does not depend on the settings.
async fn openapi(_: Call) -> Answer {
    static DOCUMENT: LazyLock<String> =
        LazyLock::new(|| document::generate(&table(&Settings::default()).operations).to_string());
    Ok(json::response_of(DOCUMENT.as_str()))
}

fn control_plane_routes(routes: &mut Routes) {
    routes.section = "Control plane";
    routes
        .get("/", meta::index)
        .summary("Get the version and identity of the control plane")
        .description("It never needs a token.")
        .returns::<meta::Index<'_>>();
    routes
        .get("/config", meta::config)
        .summary("Get the settings, with secrets masked")
        .returns::<Map<String, Value>>();
    routes
        .get("/versions", meta::versions)
        .summary("Get the compatible version of Kuma")
        .returns::<meta::Versions<'_>>()
        .deprecated(true);
    routes
        .get("/who-am-i", meta::who_am_i)
        .summary("Get the name and groups of the current user")
        .returns::<meta::CurrentUser<'_>>();
    routes
        .get("/_access", access::access)
        .summary("Get the permissions of the current user")
        .returns::<access::UserAccess<'_>>();
    routes
        .get("/_live", live::live)
        .summary("Follow which kinds change")
        .description("It sends at most ten events a second, and at least one every two seconds.")
        .streams::<live::LiveEvent>();
    routes.get("/policies", meta::policies).summary("List the kinds of policies").returns::<meta::PolicyTypes>();
    routes
        .get("/_resources", meta::resources)
        .summary("List all kinds of resources and their paths")
        .returns::<meta::ResourceTypes>();
    routes.get("/openapi.json", openapi).summary("Get the OpenAPI document").returns::<Map<String, Value>>();
}

fn status_routes(routes: &mut Routes) {
    routes.section = "Status";
    routes
        .get("/global-insight", insights::global_insight)
        .summary("Count meshes, zones, services, proxies and policies")
        .returns::<insights::GlobalInsight>();
    routes
        .get("/global-insights", insights::global_insights)
        .summary("Count the resources that belong to no mesh")
        .returns::<insights::GlobalInsights>();
    routes
        .get("/propagation", propagation::propagation)
        .summary("Find out which proxies run a change")
        .description("Without a revision or a resource, it reports on the newest configuration.")
        .query::<u64>("revision", "The `Kuma-Revision` of a write.")
        .query::<String>("type", "Instead of a revision: the kind of a resource, such as `MeshTimeout`.")
        .query::<String>("mesh", "The mesh of that resource.")
        .query::<String>("name", "The name of that resource.")
        .query::<String>("wait", "How long to wait for pending proxies, such as `10s`; at most 25 seconds.")
        .query::<bool>("proxies", "Also names the proxies that run the change.")
        .query::<String>("timeout", "Waits less than usual for each replica and zone, such as `500ms`.")
        .returns::<PropagationTotal>();
    routes
        .get("/zones/_vitals", zone_vitals::zone_vitals)
        .summary("List the zones of a global control plane, and how current they are")
        .returns::<zone_vitals::ZoneSummaries>();
    crate::check::route::add(routes);
    crate::status::routes::add(routes, meta::served());
}

fn token_routes(routes: &mut Routes) {
    routes.section = "Tokens";
    routes
        .post("/tokens/dataplane", tokens::dataplane)
        .summary("Issue a token for a proxy")
        .body::<tokens::DataplaneRequest>()
        .responds(Payload::Text);
    routes
        .post("/tokens/zone", tokens::zone)
        .summary("Issue a token for a zone")
        .body::<tokens::ZoneRequest>()
        .responds(Payload::Text);
    routes
        .post("/tokens/user", tokens::user)
        .summary("Issue a token for a user")
        .body::<tokens::UserRequest>()
        .responds(Payload::Text);
    routes
        .post("/tokens/join", generate::generate)
        .summary("Issue a join token for a machine or a zone")
        .body::<JoinTokenRequest>()
        .returns::<JoinTokenResponse>();
    routes
        .post("/tokens/revoke", revoke::revoke)
        .summary("Revoke a zone, a machine or a token")
        .description("The body has one of the fields `zone`, `machine`, `joinToken` and `token`.")
        .body::<RevokeRequest>()
        .returns::<RevokeResponse>();
}

fn certificate_routes(routes: &mut Routes) {
    routes.section = "Certificates";
    routes
        .get("/raft/names", control_plane_ca::list_names)
        .summary("List the names in the server certificates")
        .returns::<control_plane_ca::ServerNames>();
    routes
        .post("/raft/names", control_plane_ca::change_names)
        .summary("Change the names in the server certificates")
        .body::<control_plane_ca::ServerNamesChange>()
        .returns::<control_plane_ca::ServerNames>();
    routes
        .get("/control-plane-ca", control_plane_ca::rotation::status)
        .summary("Get the progress of the rotation of the control plane CA")
        .returns::<control_plane_ca::rotation::CaRotationStatus>();
    routes
        .post("/control-plane-ca/advance", control_plane_ca::rotation::advance)
        .summary("Move the rotation of the control plane CA to its next stage")
        .body::<control_plane_ca::rotation::CaAdvance>()
        .returns::<CaStep>();
    crate::mesh_ca::routes::add(routes);
}

/// The routes of a kind under one of its paths.
fn kind_routes(routes: &mut Routes, kind: Kind, path: &str, settings: &Settings) {
    let collection = match kind.scope {
        Scope::Global => format!("/{path}"),
        Scope::Mesh => format!("/meshes/{{mesh}}/{path}"),
    };
    // For a mesh itself, the name is the parameter `name`. Below a mesh it is `mesh`.
    let item = format!("{collection}/{{name}}");
    let (first, is_computed) = (routes.operations.len(), kind == registry::MESH_INSIGHT);
    let list = if is_computed {
        routes.get(&collection, insights::mesh_insights)
    } else {
        routes
            .get(&collection, move |call| list::list(call, kind))
            .query::<bool>("watch", "Streams the current resources and then their changes, as server-sent events.")
            .query::<u64>(
                "from",
                "With `watch`: only the changes after this revision. Fails with 410 if they are gone.",
            )
            .query::<String>(
                "epoch",
                "With `from`: the `epoch` of a bookmark. Fails with 410 if the store is another one.",
            )
            .with_revision()
            .streams::<watch::ListEvent>()
    };
    filtered(list, kind).summary("List resources").responds(Payload::Page(kind));
    let read = if is_computed {
        routes.get(&item, insights::mesh_insight)
    } else {
        routes.get(&item, move |call| read::read(call, kind)).with_revision()
    };
    read.summary("Get a resource")
        .query::<String>("format", FORMAT)
        .query::<String>("namespace", "The namespace of that object; by default the system namespace.")
        .consistent()
        .responds(Payload::Resource(kind));
    write_routes(routes, kind, &item, settings);
    if !kind.overview.is_empty() {
        filtered(routes.get(&format!("{collection}/_overview"), move |call| list::overviews(call, kind)), kind)
            .summary("List resources with their insights")
            .responds(Payload::OverviewPage(kind));
        routes
            .get(&format!("{item}/_overview"), move |call| read::overview(call, kind))
            .summary("Get a resource with its insight")
            .consistent()
            .responds(Payload::Overview(kind));
    }
    for operation in &mut routes.operations[first..] {
        operation.of_kind(kind).deprecated(path != kind.path);
    }
}

fn write_routes(routes: &mut Routes, kind: Kind, item: &str, settings: &Settings) {
    for method in [MethodFilter::PUT, MethodFilter::DELETE] {
        let operation = if is_read_only(kind, settings) {
            let detail = elsewhere(&settings.site);
            routes.on(method, item, Takes::Fields, move |_| async move { Err(Problem::read_only(detail)) })
        } else if method == MethodFilter::PUT {
            routes.on(method, item, Takes::Resource(kind), move |call| put::put(call, kind))
        } else {
            routes.on(method, item, Takes::Resource(kind), move |call| delete::delete(call, kind))
        };
        operation.with_revision().returns::<meta::WriteResult<'_>>();
        if kind.read_only {
            operation.always_fails();
        } else if method == MethodFilter::PUT {
            operation.summary("Create or replace a resource").accepts(Payload::Input(kind));
        } else {
            operation.summary("Delete a resource and those that it owns");
        }
    }
}

/// Describes the parameters of a list of resources.
fn filtered(list: &mut RestOperation, kind: Kind) -> &mut RestOperation {
    list.paged().query::<Labels>("filter", "Only resources with a label, as `filter[labels.KEY]=VALUE`.");
    if kind != registry::MESH_INSIGHT {
        list.query::<String>("after", "Starts after this `mesh/name`. Unlike `offset`, it is safe during deletions.");
    }
    if kind == registry::DATAPLANE {
        list.query::<Vec<String>>("tag", "Only Dataplanes whose label contains a text, as `KEY:TEXT`.");
    }
    list.consistent()
}
