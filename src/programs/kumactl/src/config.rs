//! The configuration of kumactl: the known control planes, and which one is active.

mod file;
mod login;

use anyhow::{Result, bail};
use reqwest::Url;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use file::ConfigFile;
pub(crate) use login::{Login, LoginLock, OIDC_AUTH_TYPE};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Config {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) contexts: Vec<Context>,
    #[serde(alias = "control_planes", skip_serializing_if = "Vec::is_empty")]
    pub(crate) control_planes: Vec<ControlPlane>,
    #[serde(alias = "current_context", skip_serializing_if = "String::is_empty")]
    pub(crate) current_context: String,
}

/// How to use a control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Context {
    pub(crate) name: String,
    #[serde(alias = "control_plane", skip_serializing_if = "String::is_empty")]
    pub(crate) control_plane: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) defaults: Option<serde_json::Value>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ControlPlane {
    pub(crate) name: String,
    pub(crate) coordinates: Coordinates,
}

/// The address of a control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Coordinates {
    #[serde(alias = "api_server")]
    pub(crate) api_server: ApiServer,
}

/// Its API server, and the credentials for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ApiServer {
    pub(crate) url: String,
    #[serde(alias = "ca_cert_file", skip_serializing_if = "String::is_empty")]
    pub(crate) ca_cert_file: String,
    #[serde(alias = "client_cert_file", skip_serializing_if = "String::is_empty")]
    pub(crate) client_cert_file: String,
    #[serde(alias = "client_key_file", skip_serializing_if = "String::is_empty")]
    pub(crate) client_key_file: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) headers: Vec<Header>,
    #[serde(alias = "auth_type", skip_serializing_if = "String::is_empty")]
    pub(crate) auth_type: String,
    #[serde(alias = "auth_conf", skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub(crate) auth_conf: std::collections::BTreeMap<String, String>,
    #[serde(alias = "skip_verify", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) skip_verify: bool,
    /// `None` if this was not read from a file.
    #[serde(skip)]
    pub(crate) source: Option<ConfigSource>,
}

/// The file that has a control plane, and its name there. Renewed tokens are written back to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConfigSource {
    path: std::path::PathBuf,
    name: String,
}

impl ApiServer {
    /// Whether requests leave this machine without TLS.
    pub(crate) fn is_unencrypted(&self) -> bool {
        self.url.starts_with("http:") && self.url.split(',').any(is_remote)
    }
}

fn is_remote(url: &str) -> bool {
    let url = Url::parse(url).ok();
    !url.as_ref().and_then(Url::host_str).is_some_and(model::address::is_localhost)
}

/// A header that is added to every request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Header {
    pub(crate) key: String,
    pub(crate) value: String,
}

/// The address in the default configuration.
pub(crate) const LOCAL_URL: &str = "http://localhost:5681";

/// The remedy when nothing answers at [`LOCAL_URL`].
pub(crate) const HOW_TO_CONFIGURE: &str = "For a control plane in Kubernetes, run `kumactl connect`; for any other, \
    `kumactl config control-planes add --name NAME --address URL`";

const NOT_SET: &str = "active Control Plane is not set. Use `kumactl config control-planes add` to add a Control Plane and make it active, or `kumactl connect` for one in Kubernetes";
const BROKEN: &str = "the selected Control Plane is not in the configuration file. See `kumactl config \
    control-planes list`, or add it with `kumactl config control-planes add`";

impl Config {
    /// The default: a control plane on this machine.
    pub(crate) fn local() -> Self {
        let name = "local".to_owned();
        Self {
            contexts: vec![Context { name: name.clone(), control_plane: name.clone(), defaults: None }],
            control_planes: vec![ControlPlane {
                name: name.clone(),
                coordinates: Coordinates {
                    api_server: ApiServer { url: LOCAL_URL.to_owned(), ..ApiServer::default() },
                },
            }],
            current_context: name,
        }
    }

    /// The active control plane, or the one called `named` if that is not empty.
    ///
    /// # Errors
    /// If none is active, or the configuration has no such control plane.
    pub(crate) fn active(&self, named: &str) -> Result<&ControlPlane> {
        if self.current_context.is_empty() {
            bail!(NOT_SET);
        }
        let Some(context) = self.contexts.iter().find(|c| c.name == self.current_context) else { bail!(BROKEN) };
        let name = if named.is_empty() { &context.control_plane } else { named };
        match self.control_planes.iter().find(|cp| cp.name == *name) {
            Some(control_plane) => Ok(control_plane),
            None if named.is_empty() => bail!(BROKEN),
            None => bail!("{BROKEN}. If {named} is a Kubernetes context, run `kumactl connect --context {named}`"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_active_control_plane_is_that_of_the_current_context() {
        let mut config = Config::local();
        assert_eq!(config.active("").unwrap().coordinates.api_server.url, "http://localhost:5681");
        assert!(config.active("other").unwrap_err().to_string().starts_with(BROKEN));
        config.current_context.clear();
        assert_eq!(config.active("").unwrap_err().to_string(), NOT_SET);
    }
}
