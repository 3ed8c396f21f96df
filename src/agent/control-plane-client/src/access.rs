//! The settings for connections to the control plane.

use std::time::Duration;

use serde::{Serialize, Serializer};

/// How to reach the control plane. Serialized for the log.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ControlPlaneAccess {
    pub url: String,
    /// For a joined proxy, the current value of `url`.
    #[serde(skip)]
    pub learned_url: Option<tokio::sync::watch::Receiver<String>>,
    /// For a machine that has joined a cluster, the name in the certificate of the control plane.
    #[serde(skip)]
    pub server_name: Option<String>,
    /// PEM text; wins over the file.
    pub ca_cert: String,
    pub ca_cert_file: String,
    pub tls_skip_verify: bool,
    #[serde(serialize_with = "serialize_duration")]
    pub retry_backoff: Duration,
    /// How long the control plane is waited for at the start; zero is without end.
    #[serde(serialize_with = "serialize_duration")]
    pub retry_max_duration: Duration,
}

impl Default for ControlPlaneAccess {
    fn default() -> Self {
        Self {
            url: "https://localhost:5678".to_owned(),
            learned_url: None,
            server_name: None,
            ca_cert: String::new(),
            ca_cert_file: String::new(),
            tls_skip_verify: false,
            retry_backoff: Duration::from_secs(3),
            retry_max_duration: Duration::ZERO,
        }
    }
}

fn serialize_duration<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&format_args!("{duration:?}"))
}
