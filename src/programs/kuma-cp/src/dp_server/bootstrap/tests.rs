//! Bootstraps over HTTP, as requested by `kuma-dp`.

use actors::{ActorSettings, Authentication, ReviewError, ReviewedAccount, TokenReviewer};
use axum::Router;
use axum::body::Body;
use axum::http::Request;
use identity::x509::{GeneratedServer, KeyAlgorithm, generate_server};
use model::kinds::dataplane::Registration;
use model::kinds::mesh::Mesh;
use model::{Labels, Spec, Timestamp};
use serde_json::Value;
use server::tls_files::TlsFiles;
use store::{MemoryStore, Txn};
use tower::ServiceExt;

use super::*;

/// Knows the token `t` of the Pod `web-1` in the namespace `shop`.
#[derive(Debug)]
struct OnePod;

#[async_trait::async_trait]
impl TokenReviewer for OnePod {
    async fn review(&self, token: &str, _: Timestamp) -> Result<ReviewedAccount, ReviewError> {
        let account =
            ReviewedAccount { namespace: "shop".to_owned(), name: "web".to_owned(), pod: Some("web-1".to_owned()) };
        if token == "t" { Ok(account) } else { Err(ReviewError::Refused("unknown token".to_owned())) }
    }
}

fn service() -> (tempfile::TempDir, Arc<BootstrapService>) {
    service_with(Authentication::None)
}

fn service_with(authentication: Authentication) -> (tempfile::TempDir, Arc<BootstrapService>) {
    let dir = tempfile::tempdir().unwrap();
    let files = TlsFiles { certificate: dir.path().join("crt"), key: dir.path().join("key") };
    let hosts = ["localhost".to_owned(), "10.0.0.1".to_owned()];
    let pair = generate_server(
        GeneratedServer { common_name: "cp", hosts: &hosts, algorithm: KeyAlgorithm::P256 },
        clock::now(),
    )
    .unwrap();
    // Some tools keep both in one file.
    std::fs::write(&files.certificate, pair.to_bundle()).unwrap();
    std::fs::write(&files.key, pair.key_pem).unwrap();
    let store = Arc::new(MemoryStore::new());
    let dataplane = json!({"networking": {"address": "10.1.1.1", "inbound": [{"port": 80}]}});
    let labels = Labels::from([(WORKLOAD.to_owned(), "web".to_owned())]);
    let txn = Txn::new()
        .put(Key::global(MESH, "default"), Labels::new(), Spec::from_typed(Mesh::default()).unwrap())
        .put(Key::new(DATAPLANE, "default", "web-1"), labels, DATAPLANE.codec.admit(dataplane).unwrap());
    store.commit_at(&txn, clock::now()).unwrap();
    let variable = |_: &str| None;
    let settings = crate::settings::load(None, &variable).unwrap().settings;
    let actors = ActorSettings { authentication, ..ActorSettings::from_tree(&settings.tree) };
    let service = BootstrapService {
        kubernetes: false,
        proxies: ControlPlane::start(store.clone(), actors).unwrap(),
        store,
        certificate: ServedCertificate::load(files).unwrap(),
        params: settings.bootstrap_params(),
        token_required: true,
        trust_inline_dataplanes: false,
    };
    (dir, Arc::new(service))
}

async fn ask(host: &str, accept: &str, body: &Value) -> (StatusCode, String) {
    let (_dir, service) = service();
    let request = Request::post("/bootstrap").header("host", host).header("accept", accept);
    let request = request.body(Body::from(body.to_string())).unwrap();
    let response = crate::dp_server::router(service, Router::new()).oneshot(request).await.unwrap();
    let status = response.status();
    let bytes = axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap();
    (status, String::from_utf8(bytes.to_vec()).unwrap())
}

fn request() -> Value {
    json!({"mesh": "default", "name": "web-1", "dataplaneToken": "t", "workdir": "/run/dp"})
}

fn with(key: &str, value: impl Into<Value>) -> Value {
    let mut request = request();
    request[key] = value.into();
    request
}

#[tokio::test]
async fn a_stored_dataplane_gets_its_bootstrap() {
    let (status, body) = ask("localhost:5678", "application/json", &request()).await;
    assert_eq!(status, StatusCode::OK);
    let answer: Value = serde_json::from_str(&body).unwrap();
    assert_eq!(answer["kumaSidecarConfiguration"]["networking"]["address"], "10.1.1.1");
    assert_eq!(answer["kumaSidecarConfiguration"]["metrics"]["aggregate"], Value::Null);
    let yaml = STANDARD.decode(answer["bootstrap"].as_str().unwrap()).unwrap();
    let bootstrap = model::yaml::read(std::str::from_utf8(&yaml).unwrap()).unwrap();
    assert_eq!(bootstrap["node"]["id"], "default.web-1");
    assert_eq!(bootstrap["node"]["cluster"], "web");
    assert_eq!(bootstrap["admin"]["address"]["pipe"]["mode"], 384);

    let (_, plain) = ask("10.0.0.1", "*/*", &request()).await;
    assert!(plain.contains("id: default.web-1"), "{plain}");
}

#[tokio::test]
async fn a_dataplane_may_be_brought_along() {
    let resource = "type: Dataplane\nmesh: default\nname: new-1\nnetworking: {address: 10.2.2.2}\n";
    let (status, body) = ask("localhost", "*/*", &with("dataplaneResource", resource)).await;
    assert_eq!(status, StatusCode::OK, "{body}");
    let bootstrap = model::yaml::read(&body).unwrap();
    let text = bootstrap["node"]["metadata"]["dataplane.resource"].as_str().unwrap();
    assert_eq!(serde_json::from_str::<Value>(text).unwrap()["name"], "new-1");
}

#[tokio::test]
async fn a_misspelled_label_is_refused_with_the_nearest_name() {
    let resource = "type: Dataplane\nname: a\nlabels: {kuma.io/worklaod: db}\nnetworking: {address: 10.2.2.2}\n";
    let (status, body) = ask("localhost", "*/*", &with("dataplaneResource", resource)).await;
    assert_eq!(status, StatusCode::UNPROCESSABLE_ENTITY, "{body}");
    assert!(body.contains("kuma.io/worklaod") && body.contains("did you mean \"kuma.io/workload\""), "{body}");
}

#[tokio::test]
async fn refusals_are_those_that_kuma_dp_understands() {
    let not_ready = "type: Dataplane\nmesh: nowhere\nname: a\nnetworking: {address: 10.2.2.2}\n";
    for (host, body, status, text) in [
        ("localhost", with("name", "nobody"), 404, ""),
        ("localhost", with("mesh", "nowhere"), 404, ""),
        ("localhost", with("dataplaneToken", ""), 422, "Dataplane Token is required. Create one with"),
        (
            "evil.example",
            request(),
            400,
            "A data plane proxy is trying to connect to the control plane using \"evil.example\" address, but the certificate in the control plane has the following SANs [\"10.0.0.1\" \"localhost\"]",
        ),
        ("localhost", with("proxyType", "ingress"), 500, "unknown proxy type"),
        ("localhost", with("dataplaneResource", not_ready), 422, "mesh: mesh \"nowhere\" does not exist"),
        ("localhost", with("dataplaneResource", "type: Mesh\nname: x\n"), 500, "the Dataplane cannot be read"),
        ("localhost", with("dataplaneResource", "#".repeat(300 << 10)), 422, "dataplaneResource: must not be longer"),
        ("localhost", Value::from("no object"), 400, "the request is not a valid bootstrap request"),
    ] {
        let (got, answer) = ask(host, "application/json", &body).await;
        assert_eq!(got.as_u16(), status, "{body}: {answer}");
        assert!(answer.starts_with(text) && (!text.is_empty() || answer.is_empty()), "{body}: {answer}");
    }
}

#[tokio::test]
async fn a_certificate_that_is_no_authority_cannot_be_trusted() {
    let root = identity::x509::generate_authority(identity::x509::CertificateSubject::INTER_CP, clock::now()).unwrap();
    let authority = identity::x509::Authority::load(&root).unwrap();
    let purpose = identity::x509::Purpose::Server;
    let leaf = identity::x509::issue_for_hosts(&authority, &["cp".to_owned()], purpose, clock::now()).unwrap();
    let (status, text) = ask("localhost", "*/*", &with("caCert", leaf.certificate_pem)).await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
    assert!(text.starts_with("the certificate with which the proxy verifies the control plane"), "{text}");
}

#[tokio::test]
async fn a_key_in_the_file_of_a_certificate_is_in_no_bootstrap() {
    let root = identity::x509::generate_authority(identity::x509::CertificateSubject::INTER_CP, clock::now()).unwrap();
    for body in [request(), with("caCert", root.to_bundle().to_string())] {
        let (_, yaml) = ask("localhost", "*/*", &body).await;
        let (_, encoded) = yaml.lines().find_map(|line| line.split_once("inlineBytes: ")).unwrap();
        let trusted = String::from_utf8(STANDARD.decode(encoded.trim_matches('"')).unwrap()).unwrap();
        assert!(
            trusted.contains("CERTIFICATE") && !trusted.contains("KEY") && !yaml.contains("PRIVATE KEY"),
            "{trusted}"
        );
    }
    assert_eq!(ask("localhost", "*/*", &with("caCert", root.key_pem.to_string())).await.0, StatusCode::BAD_REQUEST);
}

#[test]
fn ports_are_taken_off_hosts() {
    for (host, name) in
        [("cp:5678", "cp"), ("cp", "cp"), ("[::1]:5678", "::1"), ("::1", "::1"), ("10.0.0.1:1", "10.0.0.1")]
    {
        assert_eq!(host_without_port(host), name);
    }
}

#[tokio::test]
async fn a_short_request_gets_no_long_answer() {
    let text = "a".repeat(10_000);
    let aliases = ["*a"; 30].join(", ");
    let dataplane = format!("type: Dataplane\nnetworking: {{address: 10.0.0.1}}\nx: &a {text}\nz: [{aliases}]");
    let (status, body) = ask("localhost", "", &with("dataplaneResource", dataplane)).await;
    assert_eq!(status, StatusCode::UNPROCESSABLE_ENTITY);
    assert!(body.contains("dataplaneResource: must not be longer"), "{body}");
}

#[tokio::test]
async fn no_request_is_read_for_a_method_that_checks_no_token() {
    let (_dir, service) = service();
    let health = "/envoy.service.health.v3.HealthDiscoveryService";
    let grpc = Router::new().route(&format!("{health}/{{*rest}}"), axum::routing::any(async || "read"));
    let router = crate::dp_server::router(service, grpc);
    for (method, status) in [("StreamHealthCheck", StatusCode::OK), ("FetchHealthCheck", StatusCode::NOT_FOUND)] {
        let request = Request::post(format!("{health}/{method}")).body(Body::empty()).unwrap();
        assert_eq!(router.clone().oneshot(request).await.unwrap().status(), status, "{method}");
    }
}

#[tokio::test]
async fn a_dataplane_that_a_proxy_has_registered_is_in_no_bootstrap() {
    let (_dir, service) = service();
    let status = Spec::from_typed(Registration { token_id: "thief".to_owned(), ..Registration::default() }).unwrap();
    service.store.commit(Txn::new().put_status(Key::new(DATAPLANE, "default", "web-1"), status)).await.unwrap();
    let answer = service.bootstrap(&Client::default(), "localhost", request().to_string().into()).await;
    assert!(matches!(answer, Err(BootstrapError::NotFound)));
}

#[tokio::test]
async fn a_service_account_asks_only_about_its_own_pod() {
    let (_dir, service) = service_with(Authentication::ServiceAccount(Arc::new(OnePod)));
    for (token, name, expected) in [
        ("t", "web-1.shop", "there is no such Dataplane or mesh"),
        ("t", "web-2.shop", "authentication failed: invalid service account token"),
        ("t", "web-1.bank", "authentication failed: invalid service account token"),
        ("t", "web-1", "authentication failed: invalid service account token"),
        ("other", "web-1.shop", "authentication failed: unknown token"),
    ] {
        let body = json!({"mesh": "default", "name": name, "dataplaneToken": token}).to_string();
        let refusal = service.bootstrap(&Client::default(), "localhost", body.into()).await.err().unwrap();
        assert_eq!(refusal.to_string(), expected, "{token} {name}");
    }
}
