//! Keeps the [`RedirectRequest`] and the DNS names of instances current.
//!
//! Envoy accepts a redirected connection before it connects to the instance. A client with several hosts, such as
//! `psql -h db1,db2`, would therefore never try the second one. So once a call has failed, the kernel refuses further calls to
//! that instance, until it accepts connections again. Envoy does not see those calls, so the failed attempts are reported instead.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use futures::StreamExt;
use futures::future::{BoxFuture, FutureExt};
use futures::stream::FuturesUnordered;
use machine::files::write_generated;
use model::instances::KnownInstances;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::request::{DeclaredPort, RedirectRequest};

/// Allows for one lost SYN.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between two attempts to connect to an unreachable instance, or to write the file.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The part of the serving generation that writes the request.
pub struct RedirectRequester {
    pub file: PathBuf,
    pub ports: BTreeSet<DeclaredPort>,
    /// The address table that Envoy has accepted; `None` until Envoy has a complete configuration.
    pub table: watch::Receiver<Option<KnownInstances>>,
    /// The addresses to which Envoy's passthrough could not connect.
    pub failures: mpsc::Receiver<SocketAddr>,
    /// Reports a failed attempt to connect to an instance.
    pub report_unreachable: Box<dyn Fn(SocketAddr) + Send>,
    /// Gives the names of the instances to the DNS server.
    pub publish_names: Box<dyn Fn(&KnownInstances) + Send>,
}

impl RedirectRequester {
    /// Runs until `stop`. The previous request stays in force until Envoy has its configuration, so that no call to an instance
    /// leaves in plaintext while the proxy restarts.
    pub async fn run(self, stop: CancellationToken) -> Result<()> {
        stop.run_until_cancelled(self.follow()).await;
        stop.cancelled().await;
        Ok(())
    }

    async fn follow(mut self) -> Option<()> {
        self.table.wait_for(Option::is_some).await.ok()?;
        self.table.mark_changed();
        let mut request = RedirectRequest { ports: std::mem::take(&mut self.ports), ..RedirectRequest::default() };
        let mut written = None;
        let mut suspects = BTreeSet::new();
        let mut attempts = FuturesUnordered::new();
        let mut has_write_failed = false;
        loop {
            tokio::select! {
                changed = self.table.changed() => {
                    changed.ok()?;
                    let table = self.table.borrow_and_update();
                    let known = table.as_ref()?;
                    (self.publish_names)(known);
                    request.unreachable.retain(|instance| known.ports.contains(instance));
                    request.instances.clone_from(&known.ports);
                }
                Some(instance) = self.failures.recv() => {
                    if request.instances.contains(&instance) && suspects.insert(instance) {
                        attempts.push(try_connect(instance, Duration::ZERO));
                    }
                    continue;
                }
                Some((instance, is_reachable)) = attempts.next() => {
                    let is_down = !is_reachable && request.instances.contains(&instance);
                    if is_down {
                        (self.report_unreachable)(instance);
                        attempts.push(try_connect(instance, RETRY_PAUSE));
                    } else {
                        suspects.remove(&instance);
                    }
                    if !set_unreachable(&mut request, instance, is_down) {
                        continue;
                    }
                }
                () = sleep(RETRY_PAUSE), if has_write_failed => {}
            }
            if written.as_ref() != Some(&request) {
                let result = write_generated(&self.file, &serde_json::to_vec(&request).ok()?);
                if let Some(error) = result.as_ref().err().filter(|_| !has_write_failed) {
                    tracing::error!("calls to the addresses of new instances get no mTLS; will retry: {error:#}");
                }
                has_write_failed = result.is_err();
                written = result.ok().map(|()| request.clone());
            }
        }
    }
}

/// Returns whether that is a change.
fn set_unreachable(request: &mut RedirectRequest, instance: SocketAddr, is_down: bool) -> bool {
    let has_changed =
        if is_down { request.unreachable.insert(instance) } else { request.unreachable.remove(&instance) };
    match (has_changed, is_down) {
        (true, true) => tracing::info!(%instance, "the instance is unreachable, so calls to its address are refused"),
        (true, false) => tracing::info!(%instance, "calls to the address of the instance are no longer refused"),
        (false, _) => {}
    }
    has_changed
}

/// Connections of the proxy's user are not redirected. This one ends at the Envoy of the instance, because it sends nothing.
fn try_connect(instance: SocketAddr, pause: Duration) -> BoxFuture<'static, (SocketAddr, bool)> {
    async move {
        sleep(pause).await;
        (instance, matches!(timeout(CONNECT_TIMEOUT, TcpStream::connect(instance)).await, Ok(Ok(_))))
    }
    .boxed()
}
