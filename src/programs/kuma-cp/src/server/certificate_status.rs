//! What `kumactl check` and the metrics say about the certificates of the servers.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use identity::x509::{CaStage, ServerCa, leading_chain};
use model::kinds::secret::CONTROL_PLANE_CA;
use model::registry::GLOBAL_SECRET;
use model::{Expiry, Fault, FaultReason, Key};
use server::tls_files::ServedCertificate;
use settings::{SettingsTree, keys};
use status::{StatusComponents, control_plane_ca, read_bundle, read_chain};

/// How a certificate of the group is replaced.
pub(super) const ROTATE: &str = "run `kumactl rotate control-plane-ca`";
/// How one from files is replaced.
pub(super) const REPLACE: &str = "replace the files in tlsCertFile and tlsKeyFile, or else kuma-cp.crt and kuma-cp.key";

type WithRemedy = (Arc<ServedCertificate>, &'static str);

/// The certificates of all servers. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct CertificateStatus(Arc<Mutex<Vec<WithRemedy>>>);

impl CertificateStatus {
    pub(super) fn add(&self, certificate: &Arc<ServedCertificate>, remedy: &'static str) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).push((Arc::clone(certificate), remedy));
    }

    /// Makes the API report on them, also on those that are added later.
    pub(crate) fn report_to(&self, status: &mut StatusComponents) {
        let own = self.clone();
        let store = Arc::clone(&status.store);
        status.expiry_sources.push(Arc::new(move || own.expiries()));
        status.unapplied_sources.push(Arc::new(move || {
            let Ok(Some(ca)) = control_plane_ca::read(&store.snapshot()) else { return Vec::new() };
            unfinished_rotation(&ca).into_iter().chain(not_shared(&ca)).collect()
        }));
    }

    fn expiries(&self) -> Vec<Expiry> {
        let mut expiries = Vec::new();
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        for (certificate, remedy) in all {
            for (credential, pem) in
                ["server certificate", "control plane CA"].into_iter().zip(leading_chain(&certificate.pem()))
            {
                expiries.extend(read_chain(&key(), credential, &pem, remedy));
            }
        }
        expiries
    }
}

/// Makes the API report on the other certificates that settings name.
pub(crate) fn report_files(tree: &SettingsTree, status: &mut StatusComponents) {
    const REMEDY: &str = "replace the file of that setting on each replica, and restart them";
    let authorities = [
        (keys::API_HTTPS_TLS_CA_FILE, "CA in apiServer.https.tlsCaFile"),
        (keys::NOTIFICATIONS_CA_CERT_FILE, "CA in notifications.caCertFile"),
        (keys::OIDC_CA_FILE, "CA in apiServer.authn.oidc.caFile"),
        (keys::POSTGRES_TLS_CA_PATH, "CA in store.postgres.tls.caPath"),
        (keys::ZONE_KDS_ROOT_CA_FILE, "CA in multizone.zone.kds.rootCaFile"),
    ];
    let authorities = authorities.map(|(setting, credential)| (tree.get(setting).to_owned(), credential));
    let client = tree.get(keys::POSTGRES_TLS_CERT_PATH).to_owned();
    status.expiry_sources.push(Arc::new(move || {
        // Reading a pipe again would wait forever.
        let read = |path: &str| Path::new(path).is_file().then(|| text_files::read(path).ok())?;
        let own = read(&client)
            .and_then(|pem| read_chain(&key(), "certificate in store.postgres.tls.certPath", &pem, REMEDY));
        let trusted = authorities.iter().filter_map(|(path, name)| read_bundle(&key(), name, &read(path)?, REMEDY));
        trusted.chain(own).collect()
    }));
}

fn unfinished_rotation(ca: &ServerCa) -> Option<Fault> {
    let message = format!("the rotation of this CA is not complete: {ROTATE} to resume it");
    (ca.step.stage != CaStage::Done).then(|| Fault::new(&key(), FaultReason::WaitingForTrust, message))
}

fn not_shared(ca: &ServerCa) -> Vec<Fault> {
    let inherited = ca.replicas.iter().filter(|(_, replica)| replica.inherited && ca.replicas.len() > 1);
    let warning = |(id, _)| {
        let message = format!(
            "replica {id} serves a certificate from before the group had a CA, so its clients may not trust the other \
             replicas: {ROTATE}"
        );
        Fault::new(&key(), FaultReason::CertificateNotShared, message)
    };
    inherited.map(warning).collect()
}

fn key() -> Key {
    Key::global(GLOBAL_SECRET, CONTROL_PLANE_CA)
}
