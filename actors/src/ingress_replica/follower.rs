//! The ingress's side of the replication: receives log entries from the control plane, stores the entries, and serves the local
//! Envoy from the stored state.

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use background::Backoff;
use futures::StreamExt;
use http::uri::PathAndQuery;
use store::MemoryStore;
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::Channel;
use tonic::{Code, Request, Status, Streaming};
use tracing::{error, info, warn};

use super::log_file::LogFile;
use super::state::AppliedState;
use crate::ads::AdsService;
use crate::arbiters::{Arbiters, RuntimeError};
use crate::authentication::Authentication;
use crate::context::SharedContext;
use crate::ingress_feed::{EnvoyStream, ProgressReport, REPLICATE, UnreadableEntry, WireEntry};
use crate::settings::ActorSettings;
use crate::transport::WireRequest;

/// The backoff between connection attempts. Like Envoy's own backoff, it is reset only when data (here, a log entry) arrives.
const RECONNECT_BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(5));

/// The interval at which a failed write of the log is retried.
const SAVE_RETRY: Duration = Duration::from_secs(5);

/// Connects to the dataplane server of any control plane in the zone's Raft group.
#[async_trait::async_trait]
pub trait GroupDialer: Send + Sync {
    /// Returns a new connection and the current dataplane token. The connection must fail if its peer stops responding.
    ///
    /// # Errors
    /// If no member is reachable. The error is logged, and the call is repeated.
    async fn dial(&self) -> Result<(Channel, Option<String>), Box<dyn std::error::Error + Send + Sync>>;

    /// Called with the error status when a connection attempt or a stream fails, and with an `Ok` status when a stream delivers
    /// its first entry.
    fn observe(&self, _status: &Status) {}
}

/// Why an ingress replica cannot run.
#[derive(Debug, thiserror::Error)]
pub enum IngressReplicaError {
    /// The actor thread did not start.
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    /// The replica has no data, and the control plane will not send any.
    #[error(
        "the control plane does not serve this replica ({0}): join with --no-replica, or run kuma-dp without --replica"
    )]
    Unsupported(String),
}

/// A non-voting replica that serves one zone ingress, even while no control plane is reachable.
pub struct IngressReplica {
    shared: Arc<SharedContext>,
    envoys: watch::Sender<Option<EnvoyStream>>,
    log: LogFile,
    state: Option<AppliedState>,
    /// Increases with each entry that this process applies.
    position: u64,
    is_unsaved: bool,
    standby_key: Option<AsciiMetadataValue>,
}

impl std::fmt::Debug for IngressReplica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("IngressReplica").field("log", &self.log.path).finish_non_exhaustive()
    }
}

impl IngressReplica {
    /// Opens the replica, and replays the entries in `log_file`. If the file is unreadable, a warning is logged, and the file
    /// is replaced when the control plane answers.
    ///
    /// # Errors
    /// [`IngressReplicaError::Runtime`].
    pub fn open(log_file: PathBuf) -> Result<Self, IngressReplicaError> {
        let settings = ActorSettings {
            instance_id: "ingress-replica".into(),
            authentication: Authentication::None,
            ..ActorSettings::default()
        };
        // The replica's own store stays empty, because the control plane handles the ingress's certificates, registration and
        // DataplaneInsight.
        let shared = Arc::new(SharedContext::new(settings, Arc::new(MemoryStore::new()), Arbiters::start(Some(1))?));
        shared.start_insight_writer();
        let envoys = watch::Sender::new(None);
        let log = LogFile::at(log_file);
        let mut replica = Self { shared, envoys, log, state: None, position: 0, is_unsaved: false, standby_key: None };
        if let Err(error) = replica.replay() {
            warn!(file = %replica.log.path.display(), %error, "could not read the log of the replica");
        }
        match &replica.state {
            Some(state) => {
                info!(revision = state.last.revision, "the replica starts from its log");
                state.publish(&replica.shared, replica.position);
            }
            None => info!("the replica is empty, and waits for the control plane"),
        }
        Ok(replica)
    }

    /// Makes this a standby replica, which serves an Envoy that is starting or draining during a reload. A standby replica
    /// follows the control plane on a standby stream. It does not write the log file, because the replica of the active Envoy
    /// owns that file.
    pub fn set_standby_key(&mut self, key: AsciiMetadataValue) {
        self.standby_key = Some(key);
    }

    fn replay(&mut self) -> Result<(), Box<dyn std::error::Error>> {
        for json in self.log.read()? {
            self.position += 1;
            self.state = Some(AppliedState::after(self.state.as_ref(), &json, self.position)?);
        }
        Ok(())
    }

    /// The discovery service for the local Envoy. The service checks no token, so it must be reachable only by that Envoy.
    pub fn ads(&self) -> AdsService {
        AdsService::for_replica(Arc::clone(&self.shared), self.envoys.clone())
    }

    /// Replicates from the control plane. Replication runs only while Envoy is connected to this replica, because an open
    /// replication stream would make a dead proxy appear online. The future blocks its thread during disk writes.
    pub async fn follow(mut self, dialer: &dyn GroupDialer) -> IngressReplicaError {
        let mut envoys = WatchStream::new(self.envoys.subscribe());
        loop {
            let Some(envoy) = envoys.next().await.flatten() else { continue };
            let mut progress = envoy.progress.clone();
            tokio::select! {
                error = self.stay_connected(dialer, &envoy) => return error,
                () = async { while progress.changed().await.is_ok() {} } => {}
            }
        }
    }

    async fn stay_connected(&mut self, dialer: &dyn GroupDialer, envoy: &EnvoyStream) -> IngressReplicaError {
        let mut backoff = RECONNECT_BACKOFF;
        loop {
            let start = self.position;
            let Err(status) = self.replicate(dialer, envoy).await;
            if self.position > start {
                backoff.reset();
                info!(reason = status.message(), "the replica has lost its stream, and keeps serving the proxy");
            }
            let reason = status.message();
            if status.code() == Code::Unimplemented && self.state.is_none() {
                return IngressReplicaError::Unsupported(reason.to_owned());
            }
            dialer.observe(&status);
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }

    /// Runs one stream until it fails.
    async fn replicate(&mut self, dialer: &dyn GroupDialer, envoy: &EnvoyStream) -> Result<Infallible, Status> {
        let start = self.position;
        let mut progress = envoy.progress.clone();
        let reports = watch::Sender::new(ProgressReport::default());
        let mut entries = open_stream(dialer, envoy, self.standby_key.clone(), reports.subscribe()).await?;
        loop {
            tokio::select! {
                entry = entries.message() => {
                    let entry = entry?.ok_or_else(|| Status::unavailable("the stream ended"))?;
                    let is_first = self.position == start;
                    self.apply(&entry.json, start).map_err(|error| Status::internal(error.to_string()))?;
                    if is_first {
                        dialer.observe(&Status::ok(""));
                    }
                }
                Ok(()) = progress.changed() => {}
                () = tokio::time::sleep(SAVE_RETRY), if self.is_unsaved => self.save(None),
            }
            if self.position > start {
                let mut report = progress.borrow_and_update().clone().since(start);
                report.is_unsaved = self.is_unsaved;
                reports.send_if_modified(|last| std::mem::replace(last, report) != *last);
            }
        }
    }

    /// Applies an entry, and writes the entry to disk before publishing it to Envoy. Every change that Envoy has acknowledged
    /// therefore survives a power loss.
    fn apply(&mut self, json: &[u8], start: u64) -> Result<(), UnreadableEntry> {
        let is_first = self.position == start;
        let state = AppliedState::after(self.state.as_ref().filter(|_| !is_first), json, self.position + 1)?;
        if is_first {
            info!(revision = state.last.revision, "the replica follows the control plane");
        }
        self.position = start.saturating_add(state.last.index);
        self.state = Some(state);
        self.save(Some(json).filter(|_| !is_first));
        self.state.iter().for_each(|state| state.publish(&self.shared, self.position));
        Ok(())
    }

    /// Appends `entry` to the log file, or writes a snapshot of the whole state if `entry` is `None`. A failure such as a full
    /// disk is reported, and Envoy still gets the changes.
    fn save(&mut self, entry: Option<&[u8]>) {
        let (Some(state), None) = (&self.state, &self.standby_key) else { return };
        let snapshot = || state.snapshot().map_err(std::io::Error::from);
        let saved = match entry {
            Some(json) => self.log.append(json, snapshot),
            None => snapshot().and_then(|json| self.log.replace(&json)),
        };
        if let (Err(error), false) = (&saved, self.is_unsaved) {
            error!(file = %self.log.path.display(), %error, "could not write the log of the replica");
        }
        self.is_unsaved = saved.is_err();
    }
}

/// Opens a replication stream to the control plane. The replica identifies itself with the xDS `Node` message that it has
/// received from its Envoy.
async fn open_stream(
    dialer: &dyn GroupDialer,
    envoy: &EnvoyStream,
    standby_key: Option<AsciiMetadataValue>,
    reports: watch::Receiver<ProgressReport>,
) -> Result<Streaming<WireEntry>, Status> {
    let (channel, token) = dialer.dial().await.map_err(|error| Status::unavailable(error.to_string()))?;
    let mut node = envoy.node.clone();
    let encode = move |report| WireRequest::for_replica(node.take(), serde_json::to_vec(&report).unwrap_or_default());
    let mut request = Request::new(WatchStream::new(reports).map(encode));
    if let Some(token) = token {
        let token = token.parse().map_err(|_| Status::unauthenticated("the dataplane token is malformed"))?;
        request.metadata_mut().insert(identity::token::token_header(standby_key.is_some()), token);
    }
    if let Some(key) = standby_key {
        request.metadata_mut().insert(identity::token::STANDBY_HEADER, key);
    }
    let mut client = tonic::client::Grpc::new(channel).max_decoding_message_size(usize::MAX);
    client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
    let codec = tonic_prost::ProstCodec::default();
    Ok(client.streaming(request, PathAndQuery::from_static(REPLICATE), codec).await?.into_inner())
}
