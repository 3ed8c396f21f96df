//! `kuma-cp ingress-replica`, the child process of `kuma-dp run --replica`. It opens no port, and reads no settings.
//!
//! It runs until its standard input closes. Each line there replaces `--cp-address`.
//! Each line of its output is the state of its stream: a gRPC code and a message.

use std::io::Write;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use actors::{GroupDialer, IngressReplica};
use anyhow::{Context, Result, anyhow};
use credential_files::CredentialFile;
use failover::AddressList;
use identity::client_tls::{Trust, client_config};
use tokio::net::UnixListener;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::transport::{Channel, Server};

use crate::cli::IngressReplicaFlags;

/// A silent control plane is pinged after this time, and left if it does not answer.
const PING_INTERVAL: Duration = Duration::from_secs(5);
/// After a reload, the previous replica may still have the lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);
const LOCK_PAUSE: Duration = Duration::from_millis(20);

/// # Errors
/// The data directory is unusable, or the control plane serves no replica to this proxy.
pub(crate) async fn run(flags: IngressReplicaFlags) -> Result<()> {
    let (learned, addresses) = watch::channel(flags.cp_address);
    std::thread::spawn(move || {
        for list in std::io::stdin().lines().map_while(Result::ok).filter_map(|line| line.parse().ok()) {
            learned.send_replace(list);
        }
        // The log is consistent at any moment.
        std::process::exit(0)
    });
    let directory = &flags.data_dir;
    let unusable = || format!("could not use {} for the replica", directory.display());
    private_files::create_dir(directory).with_context(unusable)?;
    let lock = std::fs::File::open(directory).with_context(unusable)?;
    // The socket checks no token, and the log has the private keys of the proxy.
    lock.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700)).with_context(unusable)?;
    let standby_key = std::env::var(identity::token::STANDBY_KEY_VARIABLE).ok();
    let deadline = Instant::now() + LOCK_TIMEOUT;
    while standby_key.is_none()
        && let Err(error) = lock.try_lock()
    {
        if Instant::now() > deadline {
            return Err(error).context("another kuma-dp has the same --work-dir").with_context(unusable);
        }
        tokio::time::sleep(LOCK_PAUSE).await;
    }
    let socket = directory.join(&flags.socket);
    drop(std::fs::remove_file(&socket));
    let listener = UnixListener::bind(&socket).with_context(unusable)?;
    let mut replica = IngressReplica::open(directory.join("log"))?;
    if let Some(key) = standby_key {
        replica.set_standby_key(key.parse()?);
    }
    let connections =
        futures::stream::poll_fn(move |cx| listener.poll_accept(cx).map_ok(|(stream, _)| stream).map(Some));
    tokio::spawn(background::named(
        "discovery service",
        Server::builder().add_service(replica.ads()).serve_with_incoming(connections),
    ));
    let dialer = Dialer {
        addresses,
        ca: flags.ca_cert_file.map(CredentialFile::authorities),
        token: flags.token_file.map(CredentialFile::token),
        skip_verify: flags.skip_verify,
        attempts: AtomicUsize::new(0),
    };
    Err(Box::pin(replica.follow(&dialer)).await.into())
}

struct Dialer {
    addresses: watch::Receiver<AddressList>,
    ca: Option<CredentialFile>,
    token: Option<CredentialFile>,
    skip_verify: bool,
    attempts: AtomicUsize,
}

impl Dialer {
    async fn connect(&self) -> Result<(Channel, Option<String>)> {
        let trust = match read(self.ca.as_ref()).await?.filter(|pem| !pem.is_empty()) {
            _ if self.skip_verify => Trust::InsecureSkipVerify,
            Some(pem) => Trust::Pem(pem),
            None => Trust::System,
        };
        let mut tls = client_config(&trust, None)?;
        tls.alpn_protocols = vec![b"h2".to_vec()];
        let addresses = self.addresses.borrow().clone().for_attempt(self.attempts.fetch_add(1, Ordering::Relaxed));
        let stream =
            failover::connect_stream(&addresses, Some(tls)).await.map_err(|e| anyhow!("could not connect to {e}"))?;
        Ok((zones::zone::grpc_channel(stream, PING_INTERVAL).await?, read(self.token.as_ref()).await?))
    }
}

#[async_trait::async_trait]
impl GroupDialer for Dialer {
    async fn dial(&self) -> Result<(Channel, Option<String>), Box<dyn std::error::Error + Send + Sync>> {
        self.connect().await.map_err(|error| format!("{error:#}").into())
    }

    fn observe(&self, status: &tonic::Status) {
        // Without a reader, this process is about to exit.
        drop(writeln!(std::io::stdout(), "{} {}", i32::from(status.code()), status.message().replace('\n', " ")));
    }
}

async fn read(file: Option<&CredentialFile>) -> Result<Option<String>> {
    let Some(file) = file else { return Ok(None) };
    Ok(Some(file.read().await?))
}
