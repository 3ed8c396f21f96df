//! Tests that connect zones to their global control plane over a real network.

mod bad_input;
mod kds;
mod other_global;
mod quota;
mod rollback;
mod takeover;
mod trust;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use actors::Arbiters;
use futures::FutureExt;
use futures::future::BoxFuture;
use model::{Key, Kind, Labels};
use serde_json::Value;
use store::{Event, KindFilter, State, Store, Txn};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_stream::wrappers::TcpListenerStream;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use crate::global::{
    self, ConnectedZones, GlobalContext, GlobalInstances, GlobalSettings, LiveInstances, ZoneAuthentication,
};
use crate::zone::{DispatchError, GlobalStatus, GlobalTrust, LinkQuestion, ZoneAnswers, ZoneFacts, ZoneSettings};

/// The timeout for every wait in these tests.
const SOON: Duration = Duration::from_secs(60);

/// The protocol that a global control plane serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Protocol {
    Link,
    /// Only KDS, like a global control plane that runs Kuma.
    Kds,
}

struct Answers;

impl ZoneAnswers for Answers {
    fn answer(&self, question: LinkQuestion) -> BoxFuture<'static, Result<Vec<u8>, DispatchError>> {
        let answer = match question {
            LinkQuestion::Admin(asked) if asked.dataplane == "web" => Ok(format!("{}/web", asked.mesh).into_bytes()),
            LinkQuestion::Admin(_) => Err(DispatchError::Failed("no".into())),
            _ => Err(DispatchError::Failed("not asked".into())),
        };
        async { answer }.boxed()
    }

    fn settled(&self) -> BoxFuture<'static, ()> {
        std::future::pending().boxed()
    }

    fn facts(&self) -> ZoneFacts {
        ZoneFacts::default()
    }
}

/// The instances of a global control plane. All are reported as live, except an instance named `silent`, which does not respond.
struct Instances(&'static [&'static str]);

impl GlobalInstances for Instances {
    fn live(&self) -> BoxFuture<'_, LiveInstances> {
        let ids = self.0.iter().filter(|id| **id != "silent").map(|id| (*id).to_owned()).collect();
        async { LiveInstances { ids, is_complete: !self.0.contains(&"silent") } }.boxed()
    }
}

/// Starts a global control plane and returns its address.
async fn serve(
    store: &Arc<dyn Store>,
    connected: &ConnectedZones,
    protocol: Protocol,
    authentication: ZoneAuthentication,
) -> String {
    serve_as(&["global-1"], store, connected, protocol, authentication).await
}

/// Starts the first of the `instances` of a global control plane. The other instances are not started, only reported as live.
async fn serve_as(
    instances: &'static [&'static str],
    store: &Arc<dyn Store>,
    connected: &ConnectedZones,
    protocol: Protocol,
    authentication: ZoneAuthentication,
) -> String {
    listen(&context(instances, store, connected, authentication), protocol).await
}

fn context(
    instances: &'static [&'static str],
    store: &Arc<dyn Store>,
    connected: &ConnectedZones,
    authentication: ZoneAuthentication,
) -> Arc<GlobalContext> {
    context_with(instances, store, connected, authentication, store::Quota::default())
}

fn context_with(
    instances: &'static [&'static str],
    store: &Arc<dyn Store>,
    connected: &ConnectedZones,
    authentication: ZoneAuthentication,
    zone_quota: store::Quota,
) -> Arc<GlobalContext> {
    let settings = GlobalSettings {
        instance_id: instances[0].to_owned(),
        version: "3.0.0".to_owned(),
        authentication,
        token_keys: global::ZoneTokenKeys::default(),
        message_len_max: 10 * 1024 * 1024,
        zone_quota,
        sends_all_secrets: false,
        skipped_labels: Arc::new([]),
        insight_flush_interval: Duration::from_millis(50),
        idle_timeout: SOON,
        subscriptions_max: 10,
    };
    let store = Arc::clone(store);
    let connected = connected.clone();
    let arbiters = Arbiters::start(None).unwrap();
    GlobalContext::new(store, settings, connected, Arc::new(Instances(instances)), arbiters, CancellationToken::new())
}

async fn listen(context: &Arc<GlobalContext>, protocol: Protocol) -> String {
    let services: Routes = match protocol {
        Protocol::Link => global::all_services(context),
        Protocol::Kds => global::kds_services(context),
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("grpc://{}", listener.local_addr().unwrap());
    let server = tonic::transport::Server::builder().add_routes(services);
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    address
}

/// Starts a zone on the given store, and returns the status of the zone's connection.
fn connect(name: &str, store: &Arc<dyn Store>, global: &str, token: Option<PathBuf>) -> watch::Receiver<GlobalStatus> {
    connect_until(name, store, global, token, CancellationToken::new())
}

/// Like `connect`, but the zone stops when `stop` is cancelled.
fn connect_until(
    name: &str,
    store: &Arc<dyn Store>,
    global: &str,
    token_file: Option<PathBuf>,
    stop: CancellationToken,
) -> watch::Receiver<GlobalStatus> {
    let settings = ZoneSettings {
        name: name.into(),
        global_address: global.to_owned(),
        trust: GlobalTrust::System,
        token: token_file.map(crate::zone::CredentialFile::token).map(crate::zone::ZoneToken::File),
        instance_id: format!("{name}-1"),
        version: "3.0.0".to_owned(),
        config: r#"{"store":{"type":"memory"}}"#.to_owned(),
        skipped_labels: Arc::new([]),
        message_len_max: 10 << 20,
        backoff_max: Duration::from_secs(1),
    };
    let status = watch::Sender::new(GlobalStatus::default());
    let receiver = status.subscribe();
    let connection = crate::zone::run(Arc::clone(store), Arc::new(settings), Arc::new(Answers), status);
    tokio::spawn(stop.run_until_cancelled_owned(Box::pin(connection)));
    receiver
}

async fn write(store: &Arc<dyn Store>, kind: Kind, mesh: &str, name: &str, spec: Value) {
    let txn = Txn::new().put(Key::new(kind, mesh, name), Labels::new(), (kind.codec.decode)(spec).unwrap());
    store.commit(txn).await.unwrap();
}

async fn until(store: &Arc<dyn Store>, what: &str, expected: impl Fn(&State) -> bool) {
    let mut changes = store.watch(None, KindFilter::All);
    let wait = async {
        while !expected(&store.snapshot()) {
            assert!(matches!(changes.next().await, Some(Event::Snapshot(_) | Event::Batch(_))));
        }
    };
    assert!(tokio::time::timeout(SOON, wait).await.is_ok(), "{what}: not after {SOON:?}");
}

/// Waits until the status of a zone's connection satisfies `expected`.
async fn until_status(status: &mut watch::Receiver<GlobalStatus>, expected: impl FnMut(&GlobalStatus) -> bool) {
    let found = tokio::time::timeout(SOON, status.wait_for(expected)).await.map(|found| found.is_ok());
    assert_eq!(found, Ok(true), "{:?}", status.borrow());
}
