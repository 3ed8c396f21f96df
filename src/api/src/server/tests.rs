//! Calls every route as each kind of client, and compares who is refused with `permissions.txt`.
//!
//! A new route changes that table. Check its row, and store it with `UPDATE_EXPECT=1`.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use expect_test::expect_file;
use http::{Method, Request, StatusCode, header};
use identity::{AccessRules, Allowed, User};
use server::measure::RouteTemplate;
use store::MemoryStore;
use tower::ServiceExt;

use super::endpoints::table;
use crate::request::routes::Route;
use crate::settings::Settings;
use crate::state::ApiState;

const HEAD: &str = "\
Who may call each route: (a)nonymous, a signed-in (u)ser, an ad(m)inistrator. A dash means status 403.
The first column is for the default rules, and the second for rules that reserve all they can for administrators.
`{kind}` stands for all kinds that have the same row. A write that needs `Nothing` is for a read-only kind, and always gets 405.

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

fn router(access: AccessRules) -> Router {
    let api = ApiState::new(Arc::new(MemoryStore::new()), Settings { access, ..Settings::default() });
    table(&api.settings).into_router().with_state(Arc::new(api))
}

async fn send(router: &Router, route: &Route, query: &str, user: User) -> StatusCode {
    let (method, template) = (&route.operation.method, route.operation.path.as_str());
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

/// Who is not refused, such as `-um`.
async fn admitted(router: &Router, route: &Route, query: &str) -> String {
    let john = User { name: "john".to_owned(), groups: vec!["team-a".to_owned()] }.authenticated();
    let mut letters = String::new();
    for (letter, user) in [('a', User::anonymous()), ('u', john), ('m', User::admin().authenticated())] {
        let status = send(router, route, query, user).await;
        if letter == 'a' && route.operation.method != Method::GET && !route.operation.path.starts_with("/oidc/") {
            let refusals = [StatusCode::FORBIDDEN, StatusCode::METHOD_NOT_ALLOWED];
            assert!(refusals.contains(&status), "an anonymous write to {} gets {status}", route.operation.path);
        }
        letters.push(if status == StatusCode::FORBIDDEN { '-' } else { letter });
    }
    letters
}

/// The path and the permission, with `{kind}` in place of an ordinary kind.
fn generalize(route: &Route) -> (String, String) {
    let (path, needs) = (&route.operation.path, format!("{:?}", route.needs));
    let Some(kind) = route.operation.kind.filter(|kind| !kind.admin_only) else { return (path.clone(), needs) };
    let is_kind = |segment: &str| !segment.is_empty() && [kind.path, kind.alt_path].contains(&segment);
    let segments: Vec<_> = path.split('/').map(|segment| if is_kind(segment) { "{kind}" } else { segment }).collect();
    (segments.join("/"), needs.replace(&format!("({kind:?})"), "({kind})"))
}

#[tokio::test]
async fn every_route_admits_the_stored_clients() {
    let restricted = AccessRules {
        write_resources: Allowed::admin(),
        view_config_dump: Allowed::admin(),
        view_stats: Allowed::admin(),
        view_clusters: Allowed::admin(),
        control_plane_metadata: Allowed::admin(),
        ..Settings::default().access
    };
    let (default, restricted) = (router(Settings::default().access), router(restricted));
    let mut rows = BTreeSet::new();
    for route in &table(&Settings::default()).all {
        let queries = QUERIES.iter().filter(|(path, _)| *path == route.operation.path).map(|(_, query)| *query);
        for query in queries.chain([""]) {
            let (first, second) = (admitted(&default, route, query).await, admitted(&restricted, route, query).await);
            let ((path, needs), reach) = (generalize(route), format!("{:?}", route.reach));
            let method = route.operation.method.as_str();
            let row = format!("{first}  {second}  {needs:<24}  {reach:<9}  {method:<6}  {path}{query}\n");
            rows.insert((path, method.to_owned(), row));
        }
    }
    let rows: String = rows.into_iter().map(|(.., row)| row).collect();
    expect_file!["permissions.txt"].assert_eq(&format!("{HEAD}{rows}"));
}
