//! All paths of the API with their permissions, handlers and descriptions.

use std::sync::{LazyLock, OnceLock};

use api_types::{
    CaAdvance, CaRotationStatus, ControlPlaneIndex, CurrentUser, JoinTokenList, JoinTokenRequest, JoinTokenResponse,
    JoinedMemberList, ResourceTypes, RevokeRequest, RevokeResponse, ServerNames, ServerNamesChange, ZoneSummaries,
};
use http::Method;
use identity::x509::CaStep;
use model::{Kind, Labels, Scope, registry};
use rbac::{AccessVerb, PUT_VERBS};
use serde_json::{Map, Value};

use crate::admin::{confirm_global, control_plane_ca, mesh_ca, raft, server_names};
use crate::inspect::insights;
use crate::joining::{self, generate, revoke};
use crate::openapi::document;
use crate::openapi::operation::{Payload, RestOperation};
use crate::request::body::BodyKind;
use crate::request::call::Call;
use crate::request::commit::{SKIP_STAGES, SKIP_STAGES_HELP};
use crate::request::needs::Needs;
use crate::request::routes::{Answer, ItemForm, Routes};
use crate::resources::writable::{elsewhere, is_read_only};
use crate::resources::{by_kri, delete, list, put, read};
use crate::response::errors::Problem;
use crate::response::gzip::GzipCache;
use crate::response::json;
use crate::response::write_result::WriteResult;
use crate::settings::Settings;
use crate::status::{check, propagation};
use crate::streams::{live, watch};
use crate::{inspect, kinds, meta, tokens, web};

const FORMAT: &str = "`kubernetes` returns a Kubernetes object instead of the documented response.";

/// The routes of this control plane.
pub(crate) fn table(settings: &Settings) -> Routes {
    let mut routes = Routes::default();
    control_plane_routes(&mut routes);
    routes.section = "Resources";
    routes
        .get("/_kri/{kri}", Needs::READ_ANY, by_kri::by_kri)
        .summary("Get a resource by its identifier (KRI)")
        .responds(Payload::AnyResource)
        .query::<String>("format", FORMAT)
        .consistent();
    for kind in kinds::served() {
        for path in [kind.path, kind.alt_path].into_iter().filter(|path| !path.is_empty()) {
            kind_routes(&mut routes, kind, path, settings);
        }
    }
    crate::writes::apply::add(&mut routes);
    crate::writes::rollout::add(&mut routes);
    crate::writes::drain::add(&mut routes);
    routes.section = "Inspection";
    inspect::add(&mut routes);
    crate::inventory::routes::add(&mut routes);
    crate::explain::add(&mut routes);
    crate::traffic::add(&mut routes);
    crate::status::drains::add(&mut routes);
    crate::writes::preview::add(&mut routes);
    crate::editing::routes::add(&mut routes);
    status_routes(&mut routes);
    crate::history::add(&mut routes);
    token_routes(&mut routes);
    crate::web::sign_in::add(&mut routes);
    certificate_routes(&mut routes);
    routes.section = "Replicas";
    raft::add(&mut routes);
    routes
}

/// `GET /openapi.json`. It does not depend on the settings.
async fn openapi(_: Call) -> Answer {
    static DOCUMENT: LazyLock<String> = LazyLock::new(|| {
        document::generate(table(&Settings::default()).all.iter().map(|route| &route.operation)).to_string()
    });
    static COMPRESSED: OnceLock<bytes::Bytes> = OnceLock::new();
    let mut response = json::response_of(DOCUMENT.as_str());
    response.extensions_mut().insert(GzipCache(&COMPRESSED));
    Ok(response)
}

fn control_plane_routes(routes: &mut Routes) {
    routes.section = "Control plane";
    routes
        .get("/", Needs::Nothing, meta::index)
        .summary("Get the version and identity of the control plane")
        .description("It ignores tokens, so it also answers if a token is invalid.")
        .returns::<ControlPlaneIndex>();
    routes
        .get("/config", Needs::Verb(AccessVerb::ViewControlPlane), meta::config)
        .summary("Get the settings, with secrets masked")
        .returns::<Map<String, Value>>();
    routes
        .get("/versions", Needs::Nothing, meta::versions)
        .summary("Get the compatible version of Kuma")
        .returns::<meta::Versions<'_>>()
        .deprecated(true);
    routes
        .get("/who-am-i", Needs::Nothing, meta::who_am_i)
        .summary("Get the name and groups of the current user")
        .returns::<CurrentUser>();
    routes
        .get("/_access", Needs::Nothing, web::access::access)
        .summary("Get the permissions of the current user")
        .returns::<web::access::UserAccess<'_>>();
    crate::permissions::add(routes);
    routes
        .get("/_live", Needs::READ_ANY, live::live)
        .summary("Follow which kinds change")
        .description("It sends at most ten events a second, and at least one every two seconds.")
        .streams::<live::LiveEvent>();
    routes
        .get("/policies", Needs::SignIn, meta::policies)
        .summary("List the kinds of policies")
        .returns::<meta::PolicyTypes>();
    routes
        .get("/_resources", Needs::SignIn, meta::resources)
        .summary("List all kinds of resources and their paths")
        .returns::<ResourceTypes>();
    routes
        .get("/openapi.json", Needs::SignIn, openapi)
        .summary("Get the OpenAPI document")
        .returns::<Map<String, Value>>();
}

fn status_routes(routes: &mut Routes) {
    routes.section = "Status";
    routes
        .get("/global-insight", Needs::ReadSomeMesh, insights::global_insight)
        .summary("Count meshes, zones, services, proxies and policies")
        .returns::<insights::GlobalInsight>();
    routes
        .get("/global-insights", Needs::ReadSomeMesh, insights::global_insights)
        .summary("Count the resources that belong to no mesh")
        .returns::<insights::GlobalInsights>();
    propagation::add(routes);
    routes
        .get_forwarded("/zones/_vitals", Needs::Read(registry::ZONE), crate::status::routes::zone_vitals)
        .summary("List the zones of a global control plane, and how current they are")
        .returns::<ZoneSummaries>();
    confirm_global::add(routes);
    check::add(routes);
    crate::status::routes::add(routes, kinds::served());
}

fn token_routes(routes: &mut Routes) {
    routes.section = "Tokens";
    routes
        .post("/tokens/dataplane", Needs::Any(&[AccessVerb::GenerateDataplaneToken]), tokens::dataplane)
        .summary("Issue a token for a proxy")
        .body::<tokens::DataplaneRequest>()
        .responds(Payload::Text);
    routes
        .post("/tokens/zone", Needs::Any(&[AccessVerb::GenerateZoneToken]), tokens::zone)
        .summary("Issue a token for a zone")
        .body::<tokens::ZoneRequest>()
        .responds(Payload::Text);
    routes
        .post("/tokens/user", Needs::Verb(AccessVerb::GenerateUserToken), tokens::user)
        .summary("Issue a token for a user")
        .body::<tokens::UserRequest>()
        .responds(Payload::Text);
    routes
        .post(
            "/tokens/join",
            Needs::Any(&[AccessVerb::GenerateDataplaneToken, AccessVerb::GenerateZoneToken]),
            generate::generate,
        )
        .summary("Issue a join token for a machine or a zone")
        .body::<JoinTokenRequest>()
        .returns::<JoinTokenResponse>();
    routes
        .get("/tokens/join", Needs::Administrator, joining::list::list_tokens)
        .summary("List the join tokens")
        .returns::<JoinTokenList>();
    routes
        .get("/members", Needs::Administrator, joining::list::list_members)
        .summary("List the machines or zones that have joined")
        .returns::<JoinedMemberList>();
    routes
        .post("/tokens/revoke", Needs::Administrator, revoke::revoke)
        .summary("Revoke a zone, a machine or a token")
        .description("The body has one of the fields `zone`, `machine`, `joinToken`, `token` and `joins`.")
        .body::<RevokeRequest>()
        .returns::<RevokeResponse>();
    routes
        .get("/tokens/issued", Needs::Administrator, tokens::list)
        .summary("List the user, dataplane and zone tokens that were issued")
        .returns::<api_types::IssuedTokenList>();
    crate::users::add(routes);
}

fn certificate_routes(routes: &mut Routes) {
    routes.section = "Certificates";
    routes
        .get("/raft/names", Needs::Administrator, server_names::list_names)
        .summary("List the names in the server certificates")
        .returns::<ServerNames>();
    routes
        .post("/raft/names", Needs::Administrator, server_names::change_names)
        .summary("Change the names in the server certificates")
        .body::<ServerNamesChange>()
        .returns::<ServerNames>();
    routes
        .get_forwarded("/control-plane-ca", Needs::Administrator, control_plane_ca::status)
        .summary("Get the progress of the rotation of the control plane CA")
        .returns::<CaRotationStatus>();
    routes
        .post("/control-plane-ca/advance", Needs::Administrator, control_plane_ca::advance)
        .summary("Move the rotation of the control plane CA to its next stage")
        .body::<CaAdvance>()
        .returns::<CaStep>();
    mesh_ca::add(routes);
}

/// The routes of a kind under one of its paths.
fn kind_routes(routes: &mut Routes, kind: Kind, path: &str, settings: &Settings) {
    let collection = match kind.scope {
        Scope::Global => format!("/{path}"),
        Scope::Mesh => format!("/meshes/{{mesh}}/{path}"),
    };
    // For a mesh itself, the name is the parameter `name`. Below a mesh it is `mesh`.
    let item = format!("{collection}/{{name}}");
    let first = routes.all.len();
    let is_computed = kind == registry::MESH_INSIGHT;
    let list = if is_computed {
        routes.get(&collection, Needs::Read(kind), insights::mesh_insights)
    } else {
        routes
            .get_resources(&collection, kind, ItemForm::Resource, move |call| watch::list_or_watch(call, kind))
            .query::<bool>("watch", "Streams the current resources and then their changes, as server-sent events.")
            .query::<u64>(
                "from",
                "With `watch`: only the changes after this revision. Fails with 410 if they are gone.",
            )
            .query::<String>(
                "epoch",
                "With `from`: the `epoch` of the same event. Fails with 410 if the store has lost that revision.",
            )
            .with_revision()
            .streams::<watch::ListEvent>()
    };
    filtered(list, kind).summary("List resources").responds(Payload::Page(kind));
    let read = if is_computed {
        routes.get(&item, Needs::Read(kind), insights::mesh_insight)
    } else {
        routes.get_resources(&item, kind, ItemForm::Resource, move |call| read::read(call, kind)).with_revision()
    };
    read.summary("Get a resource")
        .query::<String>("format", FORMAT)
        .query::<String>("namespace", "The namespace of that object; by default the system namespace.")
        .consistent()
        .responds(Payload::Resource(kind));
    write_routes(routes, kind, &item, settings);
    if !kind.overview.is_empty() {
        filtered(
            routes.get_resources(&format!("{collection}/_overview"), kind, ItemForm::Overview, move |call| {
                list::overviews(call, kind)
            }),
            kind,
        )
        .summary("List resources with their insights")
        .responds(Payload::OverviewPage(kind));
        routes
            .get_resources(&format!("{item}/_overview"), kind, ItemForm::Overview, move |call| {
                read::overview(call, kind)
            })
            .summary("Get a resource with its insight")
            .consistent()
            .responds(Payload::Overview(kind));
    }
    for route in &mut routes.all[first..] {
        route.operation.for_kind(kind).deprecated(path != kind.path);
    }
}

fn write_routes(routes: &mut Routes, kind: Kind, item: &str, settings: &Settings) {
    for method in [Method::PUT, Method::DELETE] {
        let is_put = method == Method::PUT;
        let operation =
            if is_read_only(kind, settings) {
                let detail = elsewhere(&settings.site);
                routes.on(method, item, Needs::SignIn, BodyKind::Fields, move |_| async move {
                    Err(Problem::read_only(detail))
                })
            } else if is_put {
                routes.on(method, item, Needs::Write(&PUT_VERBS, kind), BodyKind::Resource, move |call| {
                    put::put(call, kind)
                })
            } else {
                routes.on(method, item, Needs::Write(&[AccessVerb::Delete], kind), BodyKind::Resource, move |call| {
                    delete::delete(call, kind)
                })
            };
        operation.with_revision().returns::<WriteResult<'_>>();
        if kind.is_policy {
            operation.query::<bool>(SKIP_STAGES, SKIP_STAGES_HELP);
        }
        if kind == registry::MESH && !is_put {
            let help =
                "`true` also deletes the resources that users have written in the mesh. Without it, such a mesh stays.";
            operation.query::<bool>(delete::CASCADE, help);
        }
        if kind.read_only {
            operation.always_fails();
        } else if is_put {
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
