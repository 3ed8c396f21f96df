//! The certificates of the servers: from configured files, or generated once in the work directory. Replicas of a Raft group
//! use [`super::group_certificate`] instead of the latter.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use identity::x509::{CertificatePair, GeneratedServer, KeyAlgorithm, generate_server};
use rustls::server::danger::ClientCertVerifier;
use rustls::{ConfigBuilder, ServerConfig, SupportedProtocolVersion, WantsVerifier};
use server::interfaces::interface_addresses;
use server::tls_files::{ServedCertificate, TlsFiles};
use settings::keys;

use crate::server::ciphers;
use crate::settings::{Settings, TlsSection};

/// Sections of the servers that may use the general certificate.
const SECTIONS: [TlsSection; 4] =
    [TlsSection::PROXIES, TlsSection::API, TlsSection::DIAGNOSTICS, TlsSection::MONITORING];

/// The TLS configuration of a server. With a file of CAs, which only the API has, clients are asked for a certificate of one of
/// them.
///
/// # Errors
/// If no TLS version or cipher suite is left, or the file contains no CA.
pub(crate) fn server_config(
    certificate: Arc<ServedCertificate>,
    client_ca_file: Option<&Path>,
    settings: &Settings,
    section: TlsSection,
) -> Result<ServerConfig> {
    let builder = server_builder(settings, section)?;
    let builder = match client_ca_file {
        None => builder.with_no_client_auth(),
        Some(file) => builder.with_client_cert_verifier(client_verifier(file, settings)?),
    };
    let mut config = builder.with_cert_resolver(certificate);
    if client_ca_file.is_some() {
        identity::client_verifier::forbid_resumption(&mut config);
    }
    // Proxies and zones use HTTP/2; for the other servers the protocols are those of Kuma.
    let speaks_grpc = [TlsSection::PROXIES.name, TlsSection::ZONES.name].contains(&section.name);
    config.alpn_protocols = if speaks_grpc { vec![b"h2".to_vec()] } else { Vec::new() };
    config.alpn_protocols.push(b"http/1.1".to_vec());
    Ok(config)
}

/// The TLS versions and cipher suites of the server with this section of the settings.
pub(crate) fn server_builder(
    settings: &Settings,
    section: TlsSection,
) -> Result<ConfigBuilder<ServerConfig, WantsVerifier>> {
    let versions = protocol_versions(settings, section)?;
    let provider = ciphers::provider(&section.effective_cipher_suites(&settings.tree));
    Ok(ServerConfig::builder_with_provider(Arc::new(provider)).with_protocol_versions(&versions)?)
}

fn client_verifier(file: &Path, settings: &Settings) -> Result<Arc<dyn ClientCertVerifier>> {
    let context =
        || format!("{}: could not read the CAs of clients from {}", keys::API_HTTPS_TLS_CA_FILE, file.display());
    let pem = text_files::read(file).with_context(context)?;
    if settings.tree.get(keys::API_HTTPS_REQUIRE_CLIENT_CERT) {
        identity::client_verifier::client_verifier(&pem).with_context(context)
    } else {
        identity::client_verifier::optional_client_verifier(&pem).with_context(context)
    }
}

fn protocol_versions(settings: &Settings, section: TlsSection) -> Result<Vec<&'static SupportedProtocolVersion>> {
    let (min, max) = section.effective_versions(&settings.tree);
    let mut versions = Vec::new();
    if min != "TLSv1_3" {
        versions.push(&rustls::version::TLS12);
    }
    if max != "TLSv1_2" {
        versions.push(&rustls::version::TLS13);
    }
    if versions.is_empty() {
        let name = section.name;
        bail!("{name}.tlsMinVersion {min} and {name}.tlsMaxVersion {max} allow no TLS version");
    }
    Ok(versions)
}

/// The files of the certificate for all servers: the configured ones, or those in the work directory, which
/// are generated if they are missing.
///
/// # Errors
/// If the directory cannot be written.
pub(crate) fn general(settings: &Settings) -> Result<TlsFiles> {
    if let Some(files) = &settings.general_tls {
        return Ok(files.clone());
    }
    let dir = &settings.work_dir;
    let files = in_work_dir(settings);
    if has_pair(&files)? {
        return Ok(files);
    }
    let hosts = own_hosts();
    tracing::info!(dir = %dir.display(), ?hosts, "generating a certificate for all servers");
    let server = GeneratedServer { common_name: "kuma-control-plane", hosts: &hosts, algorithm: algorithm(settings) };
    let pair = generate_server(server, clock::now())?;
    write_pair(settings, &pair)?;
    Ok(files)
}

/// The files of a generated certificate.
pub(crate) fn in_work_dir(settings: &Settings) -> TlsFiles {
    TlsFiles { certificate: settings.work_dir.join("kuma-cp.crt"), key: settings.work_dir.join("kuma-cp.key") }
}

/// Whether both files exist. It is an error if another user may have put them there.
pub(crate) fn has_pair(files: &TlsFiles) -> Result<bool> {
    let is_there = |path: &PathBuf| fs::metadata(path).is_ok_and(|metadata| metadata.len() > 0);
    if !is_there(&files.certificate) || !is_there(&files.key) {
        return Ok(false);
    }
    let checked = private_files::check(&files.certificate).and_then(|()| private_files::check(&files.key));
    checked.map(|()| true).context("refusing to use the certificate in general.workDir")
}

/// Handshakes are much cheaper with ECDSA keys, which matters when thousands of proxies connect at once.
/// But the configured cipher suites may allow only RSA.
pub(super) fn algorithm(settings: &Settings) -> KeyAlgorithm {
    let is_limited = SECTIONS.iter().any(|section| !section.effective_cipher_suites(&settings.tree).is_empty());
    if is_limited { KeyAlgorithm::Rsa } else { KeyAlgorithm::P256 }
}

/// Writes the files of a generated certificate. Clients may be reading the certificate meanwhile.
pub(super) fn write_pair(settings: &Settings, pair: &CertificatePair) -> Result<()> {
    let dir = &settings.work_dir;
    let files = in_work_dir(settings);
    let write = || -> std::io::Result<()> {
        private_files::create_dir(dir)?;
        private_files::update(&files.certificate, pair.certificate_pem.as_bytes())?;
        // An inherited key cannot be made again, so it is never truncated.
        if fs::read(&files.key).is_ok_and(|key| key == pair.key_pem.as_bytes()) {
            return Ok(());
        }
        let mut file = private_files::create(&files.key, private_files::OWNER_ONLY)?;
        file.write_all(pair.key_pem.as_bytes())?;
        file.sync_all()
    };
    write()
        .with_context(|| format!("could not write the generated certificate into {} (general.workDir)", dir.display()))
}

/// Names and addresses of this machine.
pub(crate) fn own_hosts() -> Vec<String> {
    let mut hosts = vec![hostname(), "localhost".to_owned()];
    hosts.extend(interface_addresses().map(|(_, address)| address.to_string()));
    hosts.sort();
    hosts.dedup();
    hosts.retain(|host| !host.is_empty());
    hosts
}

/// The host name of this machine.
pub(crate) fn hostname() -> String {
    fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::load;

    fn settings(dir: &Path) -> Settings {
        let dir = dir.display().to_string();
        let variable = move |name: &str| (name == "KUMA_GENERAL_WORK_DIR").then(|| dir.clone());
        load(None, &variable).unwrap().settings
    }

    #[test]
    fn a_generated_certificate_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let settings = settings(&dir.path().join("work"));
        let files = general(&settings).unwrap();
        let first = ServedCertificate::load(files.clone()).unwrap().pem();
        assert_eq!(general(&settings).unwrap(), files);
        let served = ServedCertificate::load(files).unwrap();
        assert_eq!(served.pem(), first);
        server_config(served, None, &settings, TlsSection::PROXIES).unwrap();
        assert!(own_hosts().contains(&"127.0.0.1".to_owned()));
    }

    #[test]
    fn a_server_that_asks_for_certificates_resumes_no_session() {
        let dir = tempfile::tempdir().unwrap();
        let settings = settings(&dir.path().join("work"));
        let served = ServedCertificate::load(general(&settings).unwrap()).unwrap();
        let authority = dir.path().join("clients.pem");
        fs::write(&authority, &*served.pem()).unwrap();
        let config = server_config(served, Some(&authority), &settings, TlsSection::API).unwrap();
        assert!(!config.session_storage.can_cache() && !config.ticketer.enabled());
    }
}
