//! Calls every route as each kind of client, and compares who is refused with `permissions.txt`.
//!
//! A new route changes that table. Check its row, and store it with `UPDATE_EXPECT=1`.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use expect_test::expect_file;
use http::{Method, Request, StatusCode, header};
use identity::User;
use model::registry::ACCESS_ROLE_BINDING;
use model::{Key, Labels, Scope};
use serde_json::json;
use server::measure::RouteTemplate;
use settings::{SettingsTree, keys};
use store::{MemoryStore, Store, Txn};
use tower::ServiceExt;

use super::endpoints::table;
use crate::request::routes::Route;
use crate::settings::Settings;
use crate::state::ApiState;

const HEAD: &str = "\
Who may call each route: (a)nonymous; a (u)ser without a role; the admin of an (o)ther mesh; the (v)iewer, (e)ditor and ad(m)in of the
mesh in the path; the (A)dministrator of the control plane. A dash means status 403.
The second column is for an anonymous client with `access.anonymous` set to (r)ead and to (w)rite.
`{kind}` stands for all kinds that have the same row. A write that needs `SignIn` is for a read-only kind, and always gets 405.

";

/// Queries that reach the checks in handlers. Each gets a row of its own.
const QUERIES: [(&str, &str); 3] =
    [("/history", "?type=Secret"), ("/history", "?author=x"), ("/propagation", "?type=Secret&mesh=x&name=x")];

/// A body that is complete enough to reach the check in the handler. No token is signed for it.
fn body(path: &str) -> &'static str {
    match path {
        "/tokens/dataplane" => r#"{"mesh": "x"}"#,
        "/tokens/zone" => r#"{"zone": "x", "validFor": "x"}"#,
        "/tokens/join" => {
            r#"{"grant": {"zone": {"zone": "x"}}, "uses": 0, "validForSeconds": 0, "credentialValidForSeconds": 0}"#
        }
        _ => "{}",
    }
}

/// The users with a binding: their letter, role and mesh.
const BINDINGS: [(&str, &str, &str); 4] =
    [("o", "admin", "y"), ("v", "viewer", "x"), ("e", "editor", "x"), ("m", "admin", "x")];

async fn router(anonymous: &str) -> Router {
    let store = Arc::new(MemoryStore::new());
    let mut tree = SettingsTree::defaults().clone();
    tree.set(keys::ACCESS_ANONYMOUS, anonymous);
    for (name, role, mesh) in BINDINGS {
        let binding = json!({"subjects": [{"type": "User", "name": name}], "roles": [role], "meshes": [mesh]});
        let spec = ACCESS_ROLE_BINDING.codec.admit(binding).unwrap();
        store.commit(Txn::new().put(Key::global(ACCESS_ROLE_BINDING, name), Labels::new(), spec)).await.unwrap();
    }
    let api = ApiState::new(store, Settings::from_tree(&tree));
    table(&api.settings).into_router().with_state(Arc::new(api))
}

async fn send(router: &Router, route: &Route, query: &str, user: User) -> StatusCode {
    let method = &route.operation.method;
    let template = route.operation.path.as_str();
    let segments = template.split('/').map(|segment| match segment {
        "{type}" => "xds",
        parameter if parameter.starts_with('{') => "x",
        literal => literal,
    });
    let request = Request::builder()
        .method(method)
        .uri(segments.collect::<Vec<_>>().join("/") + query)
        .header(header::CONTENT_TYPE, route.body.media_type())
        .extension(user);
    let response = router.clone().oneshot(request.body(Body::from(body(template))).unwrap()).await.unwrap();
    assert_eq!(&*response.extensions().get::<RouteTemplate>().unwrap().0, template, "another route has answered");
    response.status()
}

/// Who is not refused, such as `---vemA  rw`. The routers have `access.anonymous` set to none, read and write.
async fn admitted([closed, readable, writable]: &[Router; 3], route: &Route, query: &str) -> String {
    let mut letters = String::new();
    for letter in "auovemArw".chars() {
        let (router, user) = match letter {
            'a' => (closed, User::anonymous()),
            'r' => (readable, User::anonymous()),
            'w' => (writable, User::anonymous()),
            'A' => (closed, User::admin().authenticated()),
            _ => (closed, User { name: letter.into(), groups: Vec::new() }.authenticated()),
        };
        letters += if letter == 'r' { "  " } else { "" };
        let status = send(router, route, query, user).await;
        if letter == 'a' && route.operation.method != Method::GET && !route.operation.path.starts_with("/oidc/") {
            let refusals = [StatusCode::FORBIDDEN, StatusCode::METHOD_NOT_ALLOWED];
            assert!(refusals.contains(&status), "an anonymous write to {} gets {status}", route.operation.path);
        }
        letters.push(if status == StatusCode::FORBIDDEN { '-' } else { letter });
    }
    letters
}

/// The path and the permission, with `{kind}` in place of an ordinary kind of a mesh.
fn generalize(route: &Route) -> (String, String) {
    let path = &route.operation.path;
    let needs = format!("{:?}", route.needs);
    let Some(kind) = route.operation.kind.filter(|kind| !kind.admin_only && kind.scope == Scope::Mesh) else {
        return (path.clone(), needs);
    };
    let is_kind = |segment: &str| !segment.is_empty() && [kind.path, kind.alt_path].contains(&segment);
    let segments: Vec<_> = path.split('/').map(|segment| if is_kind(segment) { "{kind}" } else { segment }).collect();
    (segments.join("/"), needs.replace(&format!("{kind:?})"), "{kind})"))
}

#[tokio::test]
async fn every_route_admits_the_stored_clients() {
    let routers = [router("none").await, router("read").await, router("write").await];
    let mut rows = BTreeSet::new();
    for route in &table(&Settings::default()).all {
        let queries = QUERIES.iter().filter(|(path, _)| *path == route.operation.path).map(|(_, query)| *query);
        for query in queries.chain([""]) {
            let letters = admitted(&routers, route, query).await;
            let (path, needs) = generalize(route);
            let reach = format!("{:?}", route.reach);
            let method = route.operation.method.as_str();
            let row = format!("{letters}  {reach:<9}  {method:<6}  {path}{query}  {needs}\n");
            rows.insert((path, method.to_owned(), row));
        }
    }
    let rows: String = rows.into_iter().map(|(.., row)| row).collect();
    expect_file!["permissions.txt"].assert_eq(&format!("{HEAD}{rows}"));
}
