//! The TLS settings that every server has.

use server::tls_files::TlsFiles;
use settings::{Setting, SettingsTree, Strings, keys};

/// The keys of the TLS settings in one section.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TlsSection {
    /// The path of the section.
    pub(crate) name: &'static str,
    /// The certificate and its key; `None` if the server issues its own.
    pub(super) files: Option<[Setting<str>; 2]>,
    /// The lowest and the highest version.
    pub(super) versions: [Setting<str>; 2],
    pub(super) cipher_suites: Setting<Strings>,
}

impl TlsSection {
    /// The defaults for all servers.
    pub(crate) const GENERAL: Self = Self {
        name: "general",
        files: Some([keys::GENERAL_TLS_CERT_FILE, keys::GENERAL_TLS_KEY_FILE]),
        versions: [keys::GENERAL_TLS_MIN_VERSION, keys::GENERAL_TLS_MAX_VERSION],
        cipher_suites: keys::GENERAL_TLS_CIPHER_SUITES,
    };
    pub(crate) const API: Self = Self {
        name: "apiServer.https",
        files: Some([keys::API_HTTPS_TLS_CERT_FILE, keys::API_HTTPS_TLS_KEY_FILE]),
        versions: [keys::API_HTTPS_TLS_MIN_VERSION, keys::API_HTTPS_TLS_MAX_VERSION],
        cipher_suites: keys::API_HTTPS_TLS_CIPHER_SUITES,
    };
    pub(crate) const PROXIES: Self = Self {
        name: "dpServer",
        files: Some([keys::DP_SERVER_TLS_CERT_FILE, keys::DP_SERVER_TLS_KEY_FILE]),
        versions: [keys::DP_SERVER_TLS_MIN_VERSION, keys::DP_SERVER_TLS_MAX_VERSION],
        cipher_suites: keys::DP_SERVER_TLS_CIPHER_SUITES,
    };
    pub(crate) const ZONES: Self = Self {
        name: "multizone.global.kds",
        files: Some([keys::GLOBAL_KDS_TLS_CERT_FILE, keys::GLOBAL_KDS_TLS_KEY_FILE]),
        versions: [keys::GLOBAL_KDS_TLS_MIN_VERSION, keys::GLOBAL_KDS_TLS_MAX_VERSION],
        cipher_suites: keys::GLOBAL_KDS_TLS_CIPHER_SUITES,
    };
    pub(crate) const DIAGNOSTICS: Self = Self {
        name: "diagnostics",
        files: Some([keys::DIAGNOSTICS_TLS_CERT_FILE, keys::DIAGNOSTICS_TLS_KEY_FILE]),
        versions: [keys::DIAGNOSTICS_TLS_MIN_VERSION, keys::DIAGNOSTICS_TLS_MAX_VERSION],
        cipher_suites: keys::DIAGNOSTICS_TLS_CIPHER_SUITES,
    };
    pub(crate) const MONITORING: Self = Self {
        name: "monitoringAssignmentServer",
        files: Some([keys::MADS_TLS_CERT_FILE, keys::MADS_TLS_KEY_FILE]),
        versions: [keys::MADS_TLS_MIN_VERSION, keys::MADS_TLS_MAX_VERSION],
        cipher_suites: keys::MADS_TLS_CIPHER_SUITES,
    };
    pub(crate) const REPLICAS: Self = Self {
        name: "interCp.server",
        files: None,
        versions: [keys::INTER_CP_SERVER_TLS_MIN_VERSION, keys::INTER_CP_SERVER_TLS_MAX_VERSION],
        cipher_suites: keys::INTER_CP_SERVER_TLS_CIPHER_SUITES,
    };

    /// The paths of the certificate and its key; empty if they are not set.
    pub(crate) fn paths(self, tree: &SettingsTree) -> [&str; 2] {
        self.files.map_or(["", ""], |files| files.map(|key| tree.get(key)))
    }

    /// The files of the certificate, if both are set.
    pub(super) fn certificate(self, tree: &SettingsTree) -> Option<TlsFiles> {
        let [certificate, key] = self.paths(tree);
        (!certificate.is_empty() && !key.is_empty())
            .then(|| TlsFiles { certificate: certificate.into(), key: key.into() })
    }

    /// The lowest and highest TLS version; `""` means no limit. The section `general` is the default.
    pub(crate) fn effective_versions(self, tree: &SettingsTree) -> (&str, &str) {
        let [min, max] = self.versions.map(|key| tree.get(key));
        let [general_min, general_max] = Self::GENERAL.versions.map(|key| tree.get(key));
        // The lower limit has a default in every section, so the stricter one applies.
        let min = if min.is_empty() || general_min == "TLSv1_3" { general_min } else { min };
        (min, if max.is_empty() { general_max } else { max })
    }

    /// The cipher suites, by Go's names; empty means all. Those in `general` apply to every server.
    pub(crate) fn effective_cipher_suites(self, tree: &SettingsTree) -> Vec<String> {
        let general = tree.get(Self::GENERAL.cipher_suites);
        if general.is_empty() { tree.get(self.cipher_suites) } else { general }
    }
}
