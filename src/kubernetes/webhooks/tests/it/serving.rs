//! A running server, and a client that trusts it as an API server does.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use identity::client_tls::{Trust, client_config};
use identity::x509::{GeneratedServer, KeyAlgorithm, generate_server};
use kubernetes_convert::admission::AdmissionSettings;
use kubernetes_convert::injector::{InjectorSettings, ProxyDefaults};
use model::labels::Site;
use serde_json::{Value, json};
use server::tls_files::TlsFiles;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use webhooks::{Webhook, WebhookServer, WebhookSettings, Webhooks, router};

use crate::cluster::{Objects, SYSTEM};

pub(crate) struct Serving {
    pub(crate) url: String,
    pub(crate) client: reqwest::Client,
    stop: CancellationToken,
    server: JoinHandle<()>,
    _files: tempfile::TempDir,
}

pub(crate) fn settings() -> WebhookSettings {
    WebhookSettings {
        admission: AdmissionSettings {
            site: Site::Zone { name: "east".to_owned(), federated: false, kubernetes: true },
            system_namespace: SYSTEM.to_owned(),
            allowed_users: vec!["system:serviceaccount:kuma-system:kuma-control-plane".to_owned()],
            allows_unsafe_delete: false,
            trusts_producers: false,
            allows_user_addresses: false,
            skips_mesh_owner: false,
            one_mesh_a_namespace: true,
            new_mesh_mode: None,
            validate: |kind, document| (kind.codec.validate)(document),
        },
        injector: InjectorSettings::default(),
        proxies: ProxyDefaults {
            control_plane_url: "https://kuma-control-plane.kuma-system:5678".to_owned(),
            ca_cert: String::new(),
            admin_port: 9901,
            readiness_port: 9902,
            has_native_sidecars: true,
        },
        ca_file: None,
        transparent_proxy_config_map: "kuma-transparent-proxy-config".to_owned(),
    }
}

impl Serving {
    pub(crate) async fn start(cluster: Objects) -> Self {
        let host = "kuma-control-plane.kuma-system.svc".to_owned();
        let hosts = [host, "localhost".to_owned()];
        let server = GeneratedServer { common_name: "kuma-ca", hosts: &hosts, algorithm: KeyAlgorithm::P256 };
        let pair = generate_server(server, clock::now()).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let files = TlsFiles { certificate: dir.path().join("tls.crt"), key: dir.path().join("tls.key") };
        // Some tools keep both in one file.
        std::fs::write(&files.certificate, pair.to_bundle()).unwrap();
        std::fs::write(&files.key, &pair.key_pem).unwrap();
        let settings = WebhookSettings { ca_file: Some(files.certificate.clone()), ..settings() };
        let webhooks = Arc::new(Webhooks::new(settings, Arc::new(cluster)));
        let bound =
            WebhookServer::bind(([127, 0, 0, 1], 0).into(), files, router(&webhooks, &Webhook::ALL)).await.unwrap();
        let url = format!("https://localhost:{}", bound.address().unwrap().port());
        let stop = CancellationToken::new();
        let mut tls = client_config(&Trust::Pem(pair.certificate_pem), None).unwrap();
        tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        let client = reqwest::Client::builder().tls_backend_preconfigured(tls).no_proxy().build().unwrap();
        Self { url, client, server: tokio::spawn(bound.run(stop.clone())), stop, _files: dir }
    }

    /// The `response` of a review.
    pub(crate) async fn review(&self, path: &str, review: &Value) -> Value {
        let answer = self.client.post(format!("{}{path}?timeout=10s", self.url)).json(review).send().await.unwrap();
        assert_eq!(answer.status(), 200);
        let answer: Value = answer.json().await.unwrap();
        assert_eq!(
            (&answer["apiVersion"], &answer["kind"]),
            (&json!("admission.k8s.io/v1"), &json!("AdmissionReview"))
        );
        assert_eq!(answer["response"]["uid"], review["request"]["uid"]);
        answer["response"].clone()
    }

    pub(crate) async fn stop(self) {
        self.stop.cancel();
        self.server.await.unwrap();
        assert!(self.client.get(&self.url).send().await.is_err());
    }
}

/// The object of a review after its patch.
pub(crate) fn patched(review: &Value, response: &Value) -> Value {
    assert_eq!((&response["allowed"], &response["patchType"]), (&json!(true), &json!("JSONPatch")), "{response}");
    let patch = BASE64_STANDARD.decode(response["patch"].as_str().unwrap()).unwrap();
    let patch: json_patch::Patch = serde_json::from_slice(&patch).unwrap();
    let mut object = review["request"]["object"].clone();
    json_patch::patch(&mut object, &patch).unwrap();
    object
}
