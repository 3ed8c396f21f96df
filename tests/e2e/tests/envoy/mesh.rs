//! A mesh in this process: the API, what the leader does, and the side that proxies connect to.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use actors::{Authentication, ControlPlane, Propagation};
use anyhow::{Context, Result, bail};
use api::{ApiState, Connection, Settings};
use axum::body::Body;
use controllers::{ControllerSettings, Index, Pass, ReconcileState, WorkSet, reconcile_all};
use http::Request;
use http_body_util::BodyExt;
use model::labels::Site;
use model::registry;
use serde_json::{Value, json};
use store::{MemoryStore, Store};
use test_support::poll;
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tower::ServiceExt;

/// Name of the mesh.
pub(crate) const MESH: &str = "m";
const ZONE: &str = "east";

/// How long a proxy may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(600);

/// A control plane with one mesh.
pub(crate) struct Mesh {
    store: Arc<MemoryStore>,
    api: axum::Router,
    control_plane: ControlPlane,
    /// Where proxies connect.
    pub(crate) port: u16,
}

impl Mesh {
    /// A mesh whose proxies reach everything, without other policies.
    pub(crate) async fn start() -> Result<Self> {
        let store = Arc::new(MemoryStore::new());
        let settings = actors::ActorSettings {
            view: Arc::new(xds::ViewSettings { zone: ZONE.into(), ..Default::default() }),
            authentication: Authentication::None,
            health: None,
            ..actors::ActorSettings::default()
        };
        let control_plane = ControlPlane::start(store.clone(), settings).context("no control plane")?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let port = listener.local_addr()?.port();
        let server = tonic::transport::Server::builder().add_service(control_plane.ads());
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        let settings = Settings { site: Site::universal_zone(ZONE), ..Settings::default() };
        let api = api::router(ApiState::new(store.clone(), settings));
        let mesh = Self { store, api, control_plane, port };
        let skipped = ["MeshTimeout", "MeshRetry", "MeshCircuitBreaker"];
        let spec = json!({"type": "Mesh", "name": MESH, "mode": "Plaintext", "skipCreatingInitialPolicies": skipped});
        mesh.put(&spec).await?;
        Ok(mesh)
    }

    /// Creates or replaces a resource as an administrator does.
    pub(crate) async fn put(&self, document: &Value) -> Result<()> {
        self.call("PUT", document, Some(document)).await
    }

    /// Stores a MeshService with an address, as the controllers do on Kubernetes.
    pub(crate) fn put_service(&self, name: &str, labels: model::Labels, spec: Value, address: &str) -> Result<()> {
        let kind = registry::MESH_SERVICE;
        let status = store::StatusChange::Set((kind.codec.decode_status)(json!({"vips": [{"ip": address}]}))?);
        let key = model::Key::new(kind, MESH, name);
        let spec = kind.codec.admit(spec)?;
        let put = store::Put { key, labels, spec, status, owner: None, times: None };
        self.store.commit_at(&store::Txn::new().put_with(put), clock::now())?;
        Ok(())
    }

    /// Deletes a resource.
    pub(crate) async fn delete(&self, document: &Value) -> Result<()> {
        self.call("DELETE", document, None).await
    }

    async fn call(&self, method: &str, document: &Value, body: Option<&Value>) -> Result<()> {
        let kind = document["type"].as_str().and_then(registry::by_name).context("a known type")?;
        let name = document["name"].as_str().context("a name")?;
        let path = if kind == registry::MESH {
            format!("/meshes/{name}")
        } else {
            format!("/meshes/{MESH}/{}/{name}", kind.path)
        };
        let mut request = Request::builder().method(method).uri(&path).header("host", "localhost:5681");
        if body.is_some() {
            request = request.header("content-type", "application/json");
        }
        let mut request = request.body(body.map_or_else(Body::empty, |body| Body::from(body.to_string())))?;
        request.extensions_mut().insert(Connection {
            peer: ([127, 0, 0, 1], 40000).into(),
            tls: false,
            is_owner_trusted: true,
        });
        let response = self.api.clone().oneshot(request).await?;
        let status = response.status();
        let answer = response.into_body().collect().await?.to_bytes();
        if !status.is_success() {
            bail!("{method} {path}: {status}: {}", String::from_utf8_lossy(&answer));
        }
        Ok(())
    }

    /// Lets the leader do what follows from new destinations and identities.
    pub(crate) fn reconcile(&self) -> Result<()> {
        let settings = ControllerSettings { zone: ZONE.to_owned(), ..ControllerSettings::default() };
        let mut memory = ReconcileState::default();
        loop {
            let state = self.store.snapshot();
            let mut focus = WorkSet::default();
            let index = Index::from_state(&state, &settings, &mut focus);
            let mut pass = Pass::new(state, index, focus, clock::now());
            reconcile_all(&mut pass, false, &settings, &mut memory);
            let (txn, _, faults) = pass.finish(self.store.leadership().borrow().term);
            if !faults.is_empty() {
                bail!("controllers: {faults:?}");
            }
            if txn.ops.is_empty() {
                return Ok(());
            }
            self.store.commit_at(&txn, clock::now())?;
        }
    }

    /// Waits until so many proxies are connected.
    pub(crate) async fn until_connected(&self, count: usize) -> Result<()> {
        let connected =
            async || Ok(self.control_plane.proxies().iter().filter(|proxy| proxy.answered.is_some()).count());
        poll(&format!("{count} proxies are connected"), ANSWER_TIMEOUT, connected, |found| *found >= count)
            .await
            .map(drop)
    }

    /// What the proxies said to everything that there is, and who is to blame for what they refused.
    pub(crate) async fn answers(&self) -> Result<Propagation> {
        let is_explained = |answers: &Propagation| {
            answers.rejected.iter().flat_map(|proxy| &proxy.rejections).all(|refusal| !refusal.causes.is_empty())
        };
        let read = async || {
            self.control_plane.settled(None).await;
            Ok(self.control_plane.standing())
        };
        let is_complete = |answers: &Propagation| answers.pending.is_empty() && is_explained(answers);
        let answers = poll("all proxies answer", ANSWER_TIMEOUT, read, is_complete).await;
        anyhow::ensure!(!self.control_plane.proxies().is_empty(), "Envoy is gone: it may have crashed");
        answers.with_context(|| format!("a proxy does not answer: {:?}", self.control_plane.standing()))
    }
}
