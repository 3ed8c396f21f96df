//! The certificate that a replica issues to itself with the CA of its group: the replicas that share a Raft log or a database.
//!
//! Issuing needs only the local copy of the store, so a replica starts and renews without a quorum.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use identity::x509::{CertificatePair, ServerCa, ServingReplica, leading_chain};
use model::registry::{CONFIG, GLOBAL_SECRET};
use server::tls_files::{ServedCertificate, TlsFiles};
use status::{ReplicaPeers, control_plane_ca};
use store::{Change, CommitError, Event, KindFilter, State, Store, Watch};

use crate::server::certificates::{algorithm, has_pair, hostname, in_work_dir, own_hosts, write_pair};
use crate::settings::{Mode, Settings, StoreSettings};

/// How often the addresses of the machine and the expiry are checked, and a failed write is repeated.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Pause between attempts to create the CA at the first start.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Keeps the served certificate, its files and the record of this replica in agreement with the stored CA.
pub(crate) struct GroupCertificate {
    store: Arc<dyn Store>,
    group: Arc<dyn ReplicaPeers>,
    settings: Arc<Settings>,
    /// The served chain and its key.
    pair: Option<CertificatePair>,
    /// The last content that was written to `kuma-cp.crt`.
    written: String,
}

impl GroupCertificate {
    /// Returns the first certificate. It waits for a quorum only if neither a CA nor a former certificate exists.
    ///
    /// # Errors
    /// If the certificate in the work directory or the stored CA is unusable.
    pub(crate) async fn open(
        store: Arc<dyn Store>,
        group: Arc<dyn ReplicaPeers>,
        settings: Arc<Settings>,
    ) -> Result<(Self, Arc<ServedCertificate>)> {
        let files = in_work_dir(&settings);
        let written = std::fs::read_to_string(&files.certificate).unwrap_or_default();
        let pair = former_pair(&files, &written)?;
        let mut own = Self { store, group, settings, pair, written };
        let (pair, bundle) = loop {
            if let Some(current) = own.issue(&own.store.snapshot())? {
                break current;
            }
            if let Err(error) = own.record(&own.store.snapshot()).await {
                if let Some(pair) = &own.pair {
                    break (pair.clone(), pair.certificate_pem.clone());
                }
                if matches!(error.downcast_ref(), Some(CommitError::Stopped(_))) {
                    bail!("could not store the CA of the group: {error:#}");
                }
                tracing::warn!(error = format!("{error:#}"), "could not store the CA of the group, will retry");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        };
        let served = ServedCertificate::issued(files, &pair.certificate_pem, &pair.key_pem, bundle)?;
        Ok((own, served))
    }

    /// Follows the CA until the store stops.
    pub(crate) async fn run(mut self, served: Arc<ServedCertificate>) {
        let mut events =
            self.store.watch(Some(self.store.snapshot().revision()), KindFilter::Only(vec![GLOBAL_SECRET, CONFIG]));
        loop {
            if let Err(error) = self.follow(&served).await {
                tracing::warn!(
                    error = format!("{error:#}"),
                    "could not update the server certificate from the CA of the Raft group, will retry"
                );
            }
            if matches!(tokio::time::timeout(CHECK_INTERVAL, next_change(&*self.group, &mut events)).await, Ok(None)) {
                return;
            }
        }
    }

    async fn follow(&mut self, served: &ServedCertificate) -> Result<()> {
        let state = self.store.snapshot();
        if let Some((pair, bundle)) = self.issue(&state)? {
            served.replace(&pair.certificate_pem, &pair.key_pem, bundle)?;
        }
        self.record(&state).await
    }

    /// The certificate to serve and the CAs for clients, which are also written to the work directory. `None` without a CA.
    fn issue(&mut self, state: &State) -> Result<Option<(CertificatePair, String)>> {
        let Some(mut ca) = stored(state)? else { return Ok(None) };
        let is_inherited = self.add_own(&mut ca);
        let pair = match &self.pair {
            Some(pair) if is_inherited => pair.clone(),
            former => {
                let mut hosts = own_hosts();
                // Link-local addresses come and go with each container of the machine.
                hosts.retain(|host| !host.starts_with("fe80:"));
                hosts.push(self.settings.bootstrap_params().xds_host);
                ca.certificate(former.as_ref(), &hosts, algorithm(&self.settings), clock::now())?
            }
        };
        let bundle = ca.bundle(&pair);
        if bundle != self.written {
            let file = CertificatePair { certificate_pem: bundle.clone(), key_pem: pair.key_pem.clone() };
            match write_pair(&self.settings, &file) {
                Ok(()) => {
                    tracing::info!(is_inherited, "updated the server certificate and the CAs in kuma-cp.crt");
                    self.written.clone_from(&bundle);
                }
                Err(error) => tracing::error!(
                    error = format!("{error:#}"),
                    "could not write kuma-cp.crt, so the file is out of date"
                ),
            }
        }
        self.pair = Some(pair.clone());
        Ok(Some((pair, bundle)))
    }

    /// Stores what this replica serves, and a new CA if there is none. It stores nothing if another replica was faster.
    async fn record(&self, state: &State) -> Result<()> {
        let before = stored(state)?;
        let mut ca = before.clone().map_or_else(|| ServerCa::generate(self.pair.as_ref(), clock::now()), Ok)?;
        self.add_own(&mut ca);
        if before.as_ref() == Some(&ca) {
            return Ok(());
        }
        match self.store.commit(control_plane_ca::write(state, &ca, self.settings.mode == Mode::Global)?).await {
            Ok(_) | Err(CommitError::Guard(_)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Adds this replica to the CA, and removes those that have left. Returns whether its certificate is inherited.
    fn add_own(&self, ca: &mut ServerCa) -> bool {
        let inherited = self.pair.as_ref().is_some_and(|pair| ca.inherit(pair));
        let members = self.group.members();
        let Some(own) = members.iter().find(|member| member.is_own) else { return inherited };
        // Without Raft, a replica is no member while it is stopped. Clients keep its address until a new one replaces it.
        let keeps_stopped =
            matches!(self.settings.store, StoreSettings::Postgres(_)) && ca.replicas.contains_key(&own.id);
        let step = ca.step;
        ca.replicas
            .retain(|id, known| keeps_stopped && known.step == step || members.iter().any(|member| member.id == *id));
        let host = own.address.rsplit_once(':').and_then(|(host, _)| ServerCa::name(host));
        let is_new = ca.replicas.insert(own.id, ServingReplica { host, step: ca.step, inherited }).is_none();
        // Clients may use the name of one machine for the whole group, also after that machine was replaced. Half of the
        // names are left for the operator.
        if is_new && ca.names.len() < ServerCa::NAMES_MAX / 2 {
            ca.names.extend(ServerCa::name(&hostname()));
        }
        inherited
    }
}

/// Waits until the CA or the members may have changed; `None` when the store has stopped.
async fn next_change(group: &dyn ReplicaPeers, events: &mut Watch) -> Option<()> {
    let matters = |change: &Change| change.key.kind == GLOBAL_SECRET || group.changes_members(change);
    while matches!(events.next().await?, Event::Batch(batch) if !batch.changes.iter().any(matters)) {}
    Some(())
}

fn stored(state: &State) -> Result<Option<ServerCa>> {
    control_plane_ca::read(state).context("could not read the CA of the group")
}

/// What the replica served before this start. `pem` is the content of the certificate file.
fn former_pair(files: &TlsFiles, pem: &str) -> Result<Option<CertificatePair>> {
    if !has_pair(files)? {
        return Ok(None);
    }
    match ServedCertificate::load(files.clone()) {
        Ok(_) => {
            let key_pem = std::fs::read_to_string(&files.key)?;
            Ok(Some(CertificatePair { certificate_pem: leading_chain(pem).concat(), key_pem }))
        }
        // The process ended between writing the two files.
        Err(_) if ServerCa::is_of_a_group(pem) => Ok(None),
        Err(error) => Err(error.into()),
    }
}
