//! Keeps the Vault token and the CA of one MeshIdentity valid.

use std::sync::Arc;
use std::time::Duration;

use crate::api::{VaultClient, VaultError, VaultLease, VaultLogin};
use background::Backoff;
use controllers::ControllerSettings;
use controllers::identities::ca_expiry::read_expiry;
use controllers::identities::mesh_ca::vault_in;
use controllers::identities::signed_ca::{CaDemand, find_demand, offer};
use identity::x509::{CertificatePair, SigningRequest};
use model::kinds::mesh_identity::trust_domain;
use model::{Expiry, Fault, FaultReason, Resource};
use store::{Snapshot, State, Store};
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use crate::access::{AccessReader, VaultAccess};
use crate::error::RenewalError;
use crate::wanted::WantedCa;

/// The longest time between two checks. They find a broken login long before a new CA is needed.
pub(crate) const INTERVAL: Duration = Duration::from_secs(60);
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// What all MeshIdentities share.
pub(crate) struct LeaderContext {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) settings: ControllerSettings,
    pub(crate) term: u64,
}

/// When one of these changes, Vault is contacted at once.
#[derive(Clone, PartialEq, Eq)]
struct Inputs {
    access: VaultAccess,
    wanted: WantedCa,
    demand: CaDemand,
}

impl Inputs {
    fn read(state: &State, identity: &Resource, settings: &ControllerSettings) -> Result<Self, RenewalError> {
        let config = vault_in(identity, &settings.zone).ok_or(RenewalError::Incomplete)?;
        Ok(Self {
            access: AccessReader { state, identity, local: &settings.local_sources }.read(&config.connection)?,
            wanted: WantedCa::new(config, &identity.key.mesh, trust_domain(identity, &settings.zone)?),
            demand: find_demand(state, identity, clock::now())?,
        })
    }
}

pub(crate) struct Renewer {
    /// Those of the last check.
    inputs: Option<Inputs>,
    client: Option<(VaultAccess, VaultClient)>,
    backoff: Backoff,
    pub(crate) next_check: Instant,
    /// Why the last check failed.
    pub(crate) failure: Option<Fault>,
    /// The lifetime of a token that the user provides.
    pub(crate) token: Option<Expiry>,
}

impl Renewer {
    pub(crate) fn new() -> Self {
        let backoff = Backoff::new(PAUSE_MIN, INTERVAL);
        Self { inputs: None, client: None, backoff, next_check: Instant::now(), failure: None, token: None }
    }

    /// Contacts Vault if a check is due or the inputs have changed.
    pub(crate) async fn step(&mut self, context: &Arc<LeaderContext>, state: &Snapshot, identity: &Arc<Resource>) {
        let reading = spawn_blocking({
            let context = Arc::clone(context);
            let state = state.clone();
            let identity = Arc::clone(identity);
            move || Inputs::read(&state, &identity, &context.settings)
        });
        let inputs = reading.await.unwrap_or_else(|error| Err(error.into()));
        if self.inputs.as_ref() != inputs.as_ref().ok() {
            self.inputs = inputs.as_ref().ok().cloned();
            self.backoff.reset();
        } else if inputs.is_ok() && Instant::now() < self.next_check {
            return;
        }
        (self.next_check, self.token) = (Instant::now() + INTERVAL, None);
        match async { self.check(context, state, identity, &inputs?).await }.await {
            Ok(()) => {
                self.failure = None;
                self.backoff.reset();
            }
            Err(error) => self.record_failure(state, identity, &error),
        }
    }

    async fn check(
        &mut self,
        context: &LeaderContext,
        state: &State,
        identity: &Resource,
        inputs: &Inputs,
    ) -> Result<(), RenewalError> {
        let (_, client) = match &mut self.client {
            Some(kept) if kept.0 == inputs.access => kept,
            other => other.insert((inputs.access.clone(), inputs.access.connect()?)),
        };
        if let Some(lease) = client.authenticate().await.map_err(RenewalError::Login)? {
            self.next_check = Instant::now() + (lease.remaining / 3).clamp(PAUSE_MIN, INTERVAL);
            self.token = matches!(inputs.access.login, VaultLogin::Token(_)).then(|| describe_token(identity, lease));
        }
        if let Some(ca) = sign_if_needed(client, inputs).await? {
            context.store.commit(offer(state, identity, &ca)?.require_term(context.term)).await?;
        }
        Ok(())
    }

    fn record_failure(&mut self, state: &State, identity: &Resource, error: &RenewalError) {
        // Vault locks an AppRole after five failed logins, so leave time to fix a typo.
        let may_lock = matches!(error, RenewalError::Login(VaultError::Refused { .. }))
            && self.inputs.as_ref().is_some_and(|it| matches!(it.access.login, VaultLogin::AppRole { .. }));
        if !may_lock {
            self.next_check = self.next_check.min(Instant::now() + self.backoff.next_pause());
        }
        let current =
            read_expiry(state, identity).map(|ca| format!(". The current CA is valid until {:.0}", ca.expires));
        let message = format!("{error}{}", current.unwrap_or_default());
        if self.failure.as_ref().is_none_or(|previous| previous.message != message) {
            tracing::warn!(identity = %identity.key, %error, "could not get a CA from Vault, will retry");
        }
        self.failure = Some(Fault::new(&identity.key, FaultReason::CaRenewalFailed, message));
    }
}

async fn sign_if_needed(
    client: &VaultClient,
    Inputs { wanted, demand, .. }: &Inputs,
) -> Result<Option<CertificatePair>, RenewalError> {
    let issuer = client.read_issuer(&wanted.issuer).await.map_err(RenewalError::ReadIssuer)?;
    match demand {
        CaDemand::Blocked => return Ok(None),
        CaDemand::Copied(copy) => return Err(RenewalError::Copied(copy.clone())),
        CaDemand::Optional(ca) if wanted.is_met_by(ca, &issuer.certificate, clock::now()) => return Ok(None),
        CaDemand::Optional(_) | CaDemand::Required => {}
    }
    let domain = wanted.trust_domain.clone();
    let SigningRequest { csr_pem, key_pem } = spawn_blocking(move || SigningRequest::generate(&domain)).await??;
    let request = wanted.build_request(&csr_pem, &issuer, clock::now())?;
    let signed = client.sign_intermediate(&wanted.issuer, &request).await.map_err(RenewalError::Sign)?;
    // Vault has warnings about every such CA, for example that its path length is zero.
    let trust_domain = &wanted.trust_domain;
    let remarks = &signed.warnings;
    tracing::info!(trust_domain, issuer = %wanted.issuer, ?remarks, "Vault has signed a new CA");
    wanted.accept(&signed, &issuer, key_pem, clock::now()).map(Some)
}

fn describe_token(identity: &Resource, lease: VaultLease) -> Expiry {
    let expires = clock::now() + lease.remaining;
    Expiry {
        key: identity.key.clone(),
        credential: "Vault token",
        not_before: None,
        issued: expires - lease.initial,
        expires,
        remedy: "it is renewed as long as Vault allows; replace it with a periodic token, which has no such limit",
    }
}
