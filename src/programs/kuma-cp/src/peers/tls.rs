//! Mutual TLS between replicas. Each issues its own certificate with the CA in the GlobalSecret `inter-cp-ca`, which only
//! administrators can read and which never leaves its control plane.

use std::sync::Arc;

use anyhow::{Context, Result};
use identity::client_tls::{Trust, client_config};
use identity::client_verifier::{client_verifier, forbid_resumption};
use identity::token::secret_data;
use identity::x509::{Authority, CertificatePair, Purpose, issue_for_hosts};
use model::Key;
use model::kinds::secret::INTER_CP_CA;
use model::registry::GLOBAL_SECRET;
use rustls::ServerConfig;
use store::{KindFilter, Store};

use crate::server::certificates::server_builder;
use crate::settings::{Settings, TlsSection};

/// Waits until the store has another CA than `known`, and returns its certificate and key.
pub(super) async fn next_ca(store: &dyn Store, known: &[u8]) -> Vec<u8> {
    let key = Key::global(GLOBAL_SECRET, INTER_CP_CA);
    let mut changes = store.watch(None, KindFilter::Only(vec![GLOBAL_SECRET]));
    while changes.next().await.is_some() {
        let ca = store.snapshot().get(&key).map(|secret| secret_data(secret).unwrap_or_default());
        if let Some(ca) = ca.filter(|ca| ca != known) {
            return ca;
        }
    }
    std::future::pending().await
}

/// The server configuration and the client of the replica at `host`. Both accept only certificates of the CA.
pub(super) fn endpoints(ca: &[u8], host: &str, settings: &Settings) -> Result<(Arc<ServerConfig>, reqwest::Client)> {
    let ca = CertificatePair::from_bundle(std::str::from_utf8(ca)?).context("inter-cp-ca contains no certificate")?;
    let own = issue_for_hosts(&Authority::load(&ca)?, &[host.to_owned()], Purpose::Both, clock::now())?;
    let chain = pem_blocks::read_certificates(&own.certificate_pem)?;
    let mut server = server_builder(settings, TlsSection::REPLICAS)?
        .with_client_cert_verifier(client_verifier(&ca.certificate_pem)?)
        .with_single_cert(chain, pem_blocks::read_private_key(&own.key_pem)?)?;
    forbid_resumption(&mut server);
    let tls = client_config(&Trust::Pem(ca.certificate_pem), Some((&own.certificate_pem, &own.key_pem)))?;
    Ok((Arc::new(server), http_client::connect_directly(tls).build()?))
}
