//! One order, from the account to the stored certificate.

use std::collections::BTreeMap;
use std::time::Duration;

use identity::gateway_certificate::GatewayCertificate;
use identity::token::short_hash;
use instant_acme::{
    Account, AuthorizationStatus, CertificateIdentifier, ChallengeStatus, ChallengeType, Identifier, NewOrder, Order,
    OrderState, OrderStatus, RetryPolicy,
};
use model::kinds::mesh_gateway::MeshGatewayStatus;
use model::kinds::references::ACME_ACCOUNT_PREFIX;
use model::kinds::secret::Secret;
use model::labels::{self, LabelSubject, Site};
use model::registry::{MESH, SECRET};
use model::{Key, Labels, Spec};
use rbac::MeshFilter;
use rcgen::{CertificateParams, CertificateSigningRequest, DistinguishedName, KeyPair};
use rustls_pki_types::PrivateKeyDer;
use status::{Awaited, PropagationCollector};
use store::{Store, Txn};
use tokio::time::Instant;

use crate::error::OrderError;
use crate::progress::{PlacedOrder, Progress};
use crate::transport::AcmeTransport;
use crate::wanted::WantedCertificate;

/// After this time the CA is asked anyway, so that an offline zone blocks no renewal.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(15);
const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(Duration::from_secs(90));
/// Other orders do not wait for a CA that needs longer to sign.
const SIGNING: RetryPolicy = POLLING.timeout(Duration::from_secs(10));
/// Tokens have about 43 characters. Envoy would reject all routes for a response of 4 KiB.
const TOKEN_LEN_MAX: usize = 1024;

/// Places orders during one term of the leader.
pub(crate) struct Orders<'a> {
    pub(crate) store: &'a dyn Store,
    pub(crate) site: &'a Site,
    pub(crate) propagation: &'a PropagationCollector,
    pub(crate) term: u64,
}

impl Orders<'_> {
    /// Continues the order in `progress`, or places one for the certificate that it `replaces`. It notes in `progress` when to try
    /// again, and leaves the challenges in the status of the gateway.
    pub(crate) async fn advance(
        &self,
        wanted: &WantedCertificate<'_>,
        progress: &mut Progress,
        replaces: Option<CertificateIdentifier<'static>>,
    ) -> Result<(), OrderError> {
        let (result, asked) = match AcmeTransport::new(wanted.issuer) {
            Ok(transport) => (self.obtain(wanted, progress, replaces, &transport).await, transport.read_retry_after()),
            Err(error) => (Err(error), None),
        };
        result.inspect_err(|error| progress.postpone(error, asked, clock::now()))
    }

    pub(crate) async fn store_progress(
        &self,
        wanted: &WantedCertificate<'_>,
        progress: &Progress,
    ) -> Result<(), OrderError> {
        self.store_secret(Txn::new(), &wanted.locate_progress(), Labels::new(), serde_json::to_vec(progress)?).await
    }

    async fn obtain(
        &self,
        wanted: &WantedCertificate<'_>,
        progress: &mut Progress,
        replaces: Option<CertificateIdentifier<'static>>,
        transport: &AcmeTransport,
    ) -> Result<(), OrderError> {
        let state = self.store.snapshot();
        if wanted.is_taken(&state) {
            return Err(OrderError::ForeignSecret);
        }
        let if_unchanged = Txn::new().require_as_in(&state, wanted.secret.clone());
        // Labels of the operator say which zones may get the key.
        let mut labels = state.get(&wanted.secret).map(|stored| stored.meta.labels.clone()).unwrap_or_default();
        labels.extend(wanted.build_labels());
        drop(state);
        let account = self.open_account(wanted, transport).await?;
        let (mut order, key_pem) = match &progress.placed {
            Some(placed) => (account.order(placed.url.clone()).await?, placed.key_pem.clone()),
            None => {
                // The CA refuses to replace a certificate twice, which may be the cause of a failure.
                let order = place_order(&account, wanted, replaces.filter(|_| progress.failures == 0)).await?;
                let key_pem = KeyPair::generate()?.serialize_pem();
                progress.placed = Some(PlacedOrder { url: order.url().to_owned(), key_pem: key_pem.clone() });
                (order, key_pem)
            }
        };
        if order.state().status == OrderStatus::Pending {
            let challenges = collect_challenges(&mut order).await?;
            if !challenges.is_empty() {
                self.publish(&wanted.gateway.key, challenges).await?;
            }
            verify(&mut order).await?;
        }
        if order.state().status == OrderStatus::Ready {
            // A certificate whose key is lost counts for the limits of the CA too.
            self.store_progress(wanted, progress).await?;
            order.finalize_csr(build_request(wanted, &key_pem)?.der()).await?;
        }
        let pem = format!("{}\n{key_pem}", download(&mut order).await?);
        if wanted.choose_renewal_time(&GatewayCertificate::parse(pem.as_bytes())?) <= clock::now() {
            return Err(OrderError::Unusable);
        }
        self.store_secret(if_unchanged, &wanted.secret, labels, pem.into()).await
    }

    /// Writes nothing if the status stays the same.
    pub(crate) async fn update_status(
        &self,
        gateway: &Key,
        edit: impl FnOnce(&mut MeshGatewayStatus),
    ) -> Result<(), OrderError> {
        let Some(stored) = self.store.snapshot().get(gateway).cloned() else { return Ok(()) };
        let previous = stored.status::<MeshGatewayStatus>().cloned().unwrap_or_default();
        let mut next = previous.clone();
        edit(&mut next);
        if next != previous {
            let txn = Txn::new().require_term(self.term).put_status(gateway.clone(), Spec::from_typed(next)?);
            self.store.commit(txn).await?;
        }
        Ok(())
    }

    async fn open_account(
        &self,
        WantedCertificate { issuer, secret, .. }: &WantedCertificate<'_>,
        transport: &AcmeTransport,
    ) -> Result<Account, OrderError> {
        let contact = issuer.email.as_ref().map(|email| format!("mailto:{email}"));
        let id = short_hash([issuer.directory(), contact.as_deref().unwrap_or_default()].join(" "));
        let key = Key::new(SECRET, &secret.mesh, &format!("{ACME_ACCOUNT_PREFIX}{id}"));
        let builder = Account::builder_with_http(Box::new(transport.clone()));
        let stored = self.store.snapshot().spec::<Secret>(&key).cloned();
        // Only the key is stored. The CA answers with its account, and creates one if it has lost it.
        let der = match stored {
            Some(secret) => secret.bytes().to_vec(),
            None => {
                let der = instant_acme::Key::generate_pkcs8()?.1.secret_pkcs8_der().to_vec();
                self.store_secret(Txn::new().require_absent(key.clone()), &key, Labels::new(), der.clone()).await?;
                der
            }
        };
        let pair = (instant_acme::Key::from_pkcs8_der(der.clone().into())?, PrivateKeyDer::Pkcs8(der.into()));
        let (account, _) = builder.create_from_key(pair, issuer.directory().to_owned()).await?;
        if let Some(contact) = contact {
            account.update_contacts(&[&contact]).await?;
        }
        Ok(account)
    }

    /// Returns when the instances answer the challenges.
    async fn publish(&self, gateway: &Key, challenges: BTreeMap<String, String>) -> Result<(), OrderError> {
        self.update_status(gateway, |status| status.acme_challenges = challenges).await?;
        let deadline = Instant::now() + PROPAGATION_TIMEOUT;
        if let Err(error) = self.propagation.await_propagation(Awaited::Newest, &MeshFilter::All, deadline, None).await
        {
            tracing::warn!(%gateway, %error, "the CA is asked before all instances can answer its challenge");
        }
        Ok(())
    }

    async fn store_secret(&self, txn: Txn, key: &Key, own: Labels, value: Vec<u8>) -> Result<(), OrderError> {
        let spec = Spec::from_typed(Secret::new(value))?;
        let labels =
            labels::compute(&own, &LabelSubject::new(SECRET, &spec, &key.mesh, &key.name), self.site).unwrap_or(own);
        let txn = txn.require_term(self.term).put_owned(key.clone(), labels, spec, Key::global(MESH, &key.mesh));
        self.store.commit(txn).await?;
        Ok(())
    }
}

async fn place_order(
    account: &Account,
    wanted: &WantedCertificate<'_>,
    replaces: Option<CertificateIdentifier<'static>>,
) -> Result<Order, OrderError> {
    let names = Vec::from_iter(wanted.hostnames.iter().map(|name| Identifier::Dns((*name).to_owned())));
    Ok(account.new_order(&replaces.into_iter().fold(NewOrder::new(&names), NewOrder::replaces)).await?)
}

fn build_request(wanted: &WantedCertificate<'_>, key_pem: &str) -> Result<CertificateSigningRequest, rcgen::Error> {
    let mut params = CertificateParams::new(Vec::from_iter(wanted.hostnames.iter().map(|name| (*name).to_owned())))?;
    params.distinguished_name = DistinguishedName::new();
    params.serialize_request(&KeyPair::from_pem(key_pem)?)
}

/// The chain of a finalized order.
async fn download(order: &mut Order) -> Result<String, OrderError> {
    let result = order.poll_certificate(&SIGNING).await;
    match (result, order.state()) {
        (_, OrderState { status: OrderStatus::Invalid, error, .. }) => {
            Err(OrderError::Invalid(error.clone().map(Box::new)))
        }
        (Err(instant_acme::Error::Timeout(_)), _) => Err(OrderError::Processing),
        (result, _) => Ok(result?),
    }
}

/// The responses by token, for the hostnames that the CA has not verified recently.
async fn collect_challenges(order: &mut Order) -> Result<BTreeMap<String, String>, OrderError> {
    let mut all = order.authorizations();
    let mut responses = BTreeMap::new();
    while let Some(mut authorization) = all.next().await.transpose()? {
        if authorization.status == AuthorizationStatus::Pending {
            let challenge = authorization.challenge(ChallengeType::Http01).filter(|it| it.token.len() < TOKEN_LEN_MAX);
            let challenge = challenge.ok_or(OrderError::NoChallenge)?;
            responses.insert(challenge.token.clone(), challenge.key_authorization().as_str().to_owned());
        }
    }
    Ok(responses)
}

/// Asks the CA to send its challenges, and waits for the result.
async fn verify(order: &mut Order) -> Result<(), OrderError> {
    let mut all = order.authorizations();
    while let Some(mut authorization) = all.next().await.transpose()? {
        if authorization.status == AuthorizationStatus::Pending {
            let mut challenge = authorization.challenge(ChallengeType::Http01).ok_or(OrderError::NoChallenge)?;
            // An earlier attempt may have asked already.
            if challenge.status == ChallengeStatus::Pending {
                challenge.set_ready().await?;
            }
        }
    }
    let polled = order.poll_ready(&POLLING).await;
    if order.state().status != OrderStatus::Invalid {
        return Ok(polled.map(drop)?);
    }
    let mut all = order.authorizations();
    let mut problem = None;
    while let Some(mut authorization) = all.next().await.transpose()? {
        problem = problem.or(authorization.refresh().await?.challenges.iter().find_map(|it| it.error.clone()));
    }
    Err(OrderError::Unverified(problem.map(Box::new)))
}
