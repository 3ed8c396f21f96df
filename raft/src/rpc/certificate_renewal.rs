//! Renews the certificate of this replica long before it expires, and switches to the new CA during a rotation.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crate::RaftStore;
use crate::format::raft_types::ReplicaId;
use crate::rpc::client::Peers;
use crate::rpc::server::ReloadingServer;
use crate::security::tls::TlsError;
use crate::security::trust::{CaStatus, Pki};
use crate::security::trust_state::{CaRotationStep, CaStepError};

/// The TLS configuration of this replica's incoming and outgoing connections. Clones share the configuration.
#[derive(Clone, Debug)]
pub(crate) struct Certificates {
    pki: Pki,
    id: ReplicaId,
    renewal: Duration,
    peers: Peers,
    server: ReloadingServer,
    /// The newest term in which a leader requested a CA rotation step. This mutex is also held while the certificates
    /// are replaced, so that an older certificate never overwrites a newer one.
    term: Arc<Mutex<u64>>,
}

impl Certificates {
    /// Sets up TLS for outgoing calls. The server for incoming calls is started later, by [`Self::present`].
    pub(crate) fn new(pki: Pki, id: ReplicaId, renewal: Duration) -> Result<Self, rcgen::Error> {
        let peers = Peers::new(pki.client_tls(id, renewal)?);
        Ok(Self { pki, id, renewal, peers, server: ReloadingServer::new(), term: Arc::default() })
    }

    pub(crate) fn trust(&self) -> CaStatus {
        self.pki.trust()
    }

    pub(crate) fn peers(&self) -> Peers {
        self.peers.clone()
    }

    pub(crate) fn server(&self) -> ReloadingServer {
        self.server.clone()
    }

    /// Issues new client and server certificates, and switches to them. New connections trust the current set of CAs.
    ///
    /// # Errors
    /// Fails if no certificate can be issued. The previous certificates then stay in use.
    pub(crate) fn present(&self, store: &RaftStore) -> Result<(), TlsError> {
        let _guard = self.term.lock().unwrap_or_else(PoisonError::into_inner);
        self.present_locked(store)
    }

    /// Does the work of [`Self::present`]. The caller holds the lock on `term`.
    fn present_locked(&self, store: &RaftStore) -> Result<(), TlsError> {
        // Read the trusted CAs before issuing the certificates. If a rotation step changes the trusted CAs in the
        // meantime, that step issues new certificates again.
        let trusted = self.pki.trusted();
        let client = self.pki.client_tls(self.id, self.renewal)?;
        let server = self.pki.server_tls(self.id, self.renewal)?;
        self.server.open(store, server, trusted);
        self.peers.renew(client);
        Ok(())
    }

    /// Applies a rotation step that the leader of `term` requested. On return, the step is stored on disk and applies
    /// to all new connections.
    pub(crate) fn take_step(&self, store: &RaftStore, term: u64, step: &CaRotationStep) -> Result<(), CaStepError> {
        let mut newest = self.term.lock().unwrap_or_else(PoisonError::into_inner);
        let current = store.status().term.max(*newest);
        if term < current {
            return Err(CaStepError::StaleTerm { term, current });
        }
        *newest = term;
        tracing::info!(term, ?step, "taking a step of the certificate authority rotation");
        self.pki.take_step(step, &store.credentials().pki_file())?;
        Ok(self.present_locked(store)?)
    }

    /// Renews the certificate at a fixed interval, and whenever the system clock jumps: a certificate that was issued
    /// while the clock was behind may already have expired.
    pub(crate) async fn renew(self, store: RaftStore) {
        let mut clock_jumps = background::watch_clock_jumps();
        loop {
            tokio::time::timeout(self.renewal, clock_jumps.changed()).await.ok();
            match self.present(&store) {
                Ok(()) => tracing::info!("renewed the certificate of this replica"),
                Err(error) => {
                    tracing::error!(%error, "could not renew the certificate of this replica, will retry");
                }
            }
        }
    }
}
