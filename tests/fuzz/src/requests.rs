//! Requests of an anonymous client to the REST API: method, path, query, headers and body.

use std::sync::{Arc, LazyLock};

use api::{ApiState, Connection, Settings};
use axum::Router;
use axum::body::Body;
use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use store::{MemoryStore, Store};
use tokio::runtime::Runtime;
use tower::ServiceExt;

/// The value of a Secret, in base64.
const SECRET: &str = "bm90IGZvciBzdHJhbmdlcnMh";

const ADMINISTRATOR: [u8; 4] = [127, 0, 0, 1];
const ANONYMOUS: [u8; 4] = [192, 0, 2, 1];

/// The API with default settings and a small mesh.
struct Api {
    runtime: Runtime,
    store: Arc<MemoryStore>,
    router: Router,
}

static API: LazyLock<Api> = LazyLock::new(|| {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let store = Arc::new(MemoryStore::new());
    let router = api::router(ApiState::new(Arc::clone(&store) as Arc<dyn Store>, Settings::default()));
    let api = Api { runtime, store, router };
    for (path, resource) in resources() {
        let text = format!("PUT /meshes/default{path}\nhost:localhost\ncontent-type:application/json\n\n{resource}");
        let (status, body) = api.answer(ADMINISTRATOR, parse(&text).expect("a request"));
        assert!(status.is_success(), "{path}: {body:?}");
    }
    api
});

impl Api {
    fn answer(&self, client: [u8; 4], mut request: Request<Body>) -> (StatusCode, Bytes) {
        request.extensions_mut().insert(Connection {
            peer: (client, 40000).into(),
            tls: false,
            is_owner_trusted: true,
        });
        self.runtime.block_on(async {
            let Ok(response) = self.router.clone().oneshot(request).await;
            (response.status(), response.into_body().collect().await.expect("a whole answer").to_bytes())
        })
    }
}

/// The resources of the mesh, with their paths below it.
fn resources() -> [(&'static str, Value); 4] {
    let dataplane = json!({"type": "Dataplane", "mesh": "default", "name": "web", "labels": {"app": "web"},
        "networking": {"address": "10.0.0.1", "inbound": [{"port": 80, "name": "main", "protocol": "http"}],
        "outbound": [{"port": 81, "backendRef": {"kind": "MeshService", "name": "web", "port": 80}}]}});
    let service = json!({"type": "MeshService", "mesh": "default", "name": "web", "spec": {
        "selector": {"dataplaneLabels": {"matchLabels": {"app": "web"}}},
        "ports": [{"port": 80, "name": "main", "appProtocol": "http"}]}});
    [
        ("", json!({"type": "Mesh", "name": "default"})),
        ("/secrets/key", json!({"type": "Secret", "mesh": "default", "name": "key", "data": SECRET})),
        ("/dataplanes/web", dataplane),
        ("/meshservices/web", service),
    ]
}

/// Method and path, lines with headers, an empty line, and the body.
fn parse(text: &str) -> Option<Request<Body>> {
    let (head, body) = text.split_once("\n\n").unwrap_or((text, ""));
    let mut lines = head.lines();
    let (method, uri) = lines.next()?.split_once(' ')?;
    let mut request = Request::builder().method(method).uri(uri);
    for (name, value) in lines.filter_map(|line| line.split_once(':')) {
        request = request.header(name, value);
    }
    request.body(Body::from(body.to_owned())).ok()
}

/// Any request. It must change nothing, and its answer must show no Secret.
pub(crate) fn ask(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let Some(request) = parse(&text) else { return };
    let before = API.store.snapshot().revision();
    let (_, body) = API.answer(ANONYMOUS, request);
    assert_eq!(API.store.snapshot().revision(), before, "an anonymous client has written");
    // Errors quote the request.
    assert!(
        text.contains(SECRET) || !String::from_utf8_lossy(&body).contains(SECRET),
        "an anonymous client has read a Secret"
    );
}

pub(crate) fn requests() -> Vec<Vec<u8>> {
    [
        "GET /meshes/default/dataplanes/_overview?size=1&offset=0&name=w&tag=app:web",
        "GET /meshes/default/meshservices?filter[labels.app]=web&filter[labels.kuma.io/zone][eq]=a&consistent=true",
        "GET /meshes/default/meshservices/web?format=kubernetes&namespace=shop\naccept-encoding:gzip",
        "GET /meshes/default/meshservices/web/_hostnames\naccept:application/json;q=0.5, */*",
        "GET /meshes/default/dataplanes/web/_config?shadow=true&include=diff",
        "GET /meshes/default/dataplanes/web/_outbounds/kri_msvc_default_default__web_main/_policies",
        "GET /meshes/default/dataplanes/web/_inbounds/kri_dp_default_default__web_main/_policies",
        "GET /meshes/default/dataplanes/web/_layout",
        "GET /meshes/default/dataplanes/web/stats?format=json",
        "GET /_kri/kri_dp_default_default__web_",
        "GET /global-insight",
        "GET /propagation?revision=1",
        "GET /gui/../%2e%2e/index.html",
        "GET /meshes/default/secrets/key\nhost:localhost\nx-forwarded-for:127.0.0.1\nauthorization:Bearer e30.e30.",
        "OPTIONS /meshes\norigin:http://localhost\naccess-control-request-method:PUT",
        "DELETE /meshes/default/dataplanes/web\nif-match:\"1\"",
        "PUT /meshes/other\ncontent-type:application/json\n\n{\"type\":\"Mesh\",\"name\":\"other\"}",
        "POST /tokens/dataplane\ncontent-type:application/json\n\n{\"mesh\":\"default\",\"validFor\":\"1h\"}",
    ]
    .map(|text| text.as_bytes().to_vec())
    .into()
}
