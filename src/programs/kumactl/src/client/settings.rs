//! The part of `GET /config` that commands read. A text is empty if it is not set.

use anyhow::{Context, Result};
use serde::Deserialize;

use super::Client;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ServerSettings {
    mode: String,
    store: StoreSettings,
    multizone: MultizoneSettings,
}

#[derive(Default, Deserialize)]
struct StoreSettings {
    #[serde(rename = "type")]
    kind: String,
    kubernetes: KubernetesSettings,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct KubernetesSettings {
    system_namespace: String,
}

#[derive(Default, Deserialize)]
struct MultizoneSettings {
    zone: ZoneSettings,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ZoneSettings {
    pub(crate) name: String,
    pub(crate) global_address: String,
    pub(crate) kds: KdsSettings,
}

/// The credentials for the global control plane.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct KdsSettings {
    pub(crate) auth: KdsAuthSettings,
    pub(crate) root_ca_file: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct KdsAuthSettings {
    pub(crate) token_path: String,
    pub(crate) token_inline: String,
}

impl ServerSettings {
    pub(crate) async fn fetch(client: &Client) -> Result<Self> {
        client.fetch("/config").await.context("could not read the settings of the control plane")
    }

    pub(crate) fn is_global(&self) -> bool {
        self.mode == "global"
    }

    pub(crate) fn zone(&self) -> &ZoneSettings {
        &self.multizone.zone
    }

    /// `None` unless the resources are Kubernetes objects.
    pub(crate) fn system_namespace(&self) -> Option<&str> {
        (self.store.kind == "kubernetes").then_some(&self.store.kubernetes.system_namespace)
    }
}
