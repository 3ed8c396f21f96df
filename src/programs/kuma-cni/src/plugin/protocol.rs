//! The protocol of the container network interface: what a runtime asks in variables and on standard input, and the
//! answers. See <https://www.cni.dev/docs/spec/>.

use std::collections::BTreeMap;
use std::path::PathBuf;

use iptables::{BadExclusion, ProgramsError};
use kubernetes_client::{ApiError, ConnectError};
use kubernetes_convert::injector::BadPodNetwork;
use serde::Deserialize;
use serde_json::{Value, json};

/// The versions that this plugin speaks.
const VERSIONS: [&str; 7] = ["0.1.0", "0.2.0", "0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0"];

/// The command of the container runtime.
#[derive(Clone, Debug)]
pub(super) enum CniCommand {
    /// Set up the network of a container.
    Add(Box<NewContainer>),
    /// Tell the versions.
    Version,
    /// Check or delete a network, or tell whether the plugin is ready. The rules end with the network of their Pod, so
    /// there is nothing to do.
    Nothing,
}

/// A container whose network is being set up: that of a Pod.
#[derive(Clone, Debug)]
pub(super) struct NewContainer {
    /// The file of its network namespace.
    pub(super) namespace: PathBuf,
    /// Namespace and name of the Pod; `None` without Kubernetes.
    pub(super) pod: Option<(String, String)>,
}

/// The configuration of the plugin in a network.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct NetworkConfig {
    #[serde(rename = "cniVersion")]
    version: String,
    /// What the plugins before this one did.
    #[serde(rename = "prevResult")]
    previous: Option<Value>,
    pub(super) log_level: String,
    pub(super) kubernetes: ClusterConfig,
}

/// How the plugin reaches the cluster.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ClusterConfig {
    pub(super) kubeconfig: PathBuf,
    /// Namespaces whose Pods are left alone.
    pub(super) exclude_namespaces: Vec<String>,
}

/// Why a network could not be set up. The runtime shows it in the events of the Pod.
#[derive(Debug, thiserror::Error)]
pub(super) enum CniError {
    #[error("incompatible CNI versions: config is {0:?}, plugin supports {VERSIONS:?}")]
    Version(String),
    #[error("required env variables [{0}] missing")]
    Variable(&'static str),
    #[error("unknown CNI_COMMAND: {0}")]
    Command(String),
    #[error("failed to parse kuma-cni configuration: {0}")]
    Config(#[from] serde_json::Error),
    #[error("failed to create Kubernetes client: {0}")]
    Kubeconfig(#[from] kube::config::KubeconfigError),
    #[error("failed to create Kubernetes client: could not read '{}': {source}", .path.display())]
    KubeconfigFile { path: PathBuf, source: std::io::Error },
    #[error("failed to create Kubernetes client: expected '{}' to be a kubeconfig, in a regular file of at most 1 MiB", .0.display())]
    NoKubeconfig(PathBuf),
    #[error("failed to create Kubernetes client: {0}")]
    Client(#[from] ConnectError),
    #[error(
        "failed to create Kubernetes client: expected the credential and the authority themselves in the kubeconfig, not a file or a program"
    )]
    ForeignCredential,
    #[error("failed to retrieve pod data from Kubernetes API: {0}")]
    Api(#[from] ApiError),
    #[error(transparent)]
    Pod(#[from] BadPodNetwork),
    #[error("failed to open network namespace '{}': {source}", .path.display())]
    Namespace { path: PathBuf, source: std::io::Error },
    #[error("'{}' is the network namespace of the node, whose traffic must not be redirected", .0.display())]
    NodeNetwork(PathBuf),
    #[error("failed to set up transparent proxy: {0}")]
    Rules(#[from] BadExclusion),
    #[error("failed to set up transparent proxy: {0}")]
    Programs(#[from] ProgramsError),
    #[error("could not start: {0}")]
    Start(std::io::Error),
}

impl CniError {
    /// The error code of the protocol. From 100 on they are the plugin's own.
    fn code(&self) -> u32 {
        match self {
            Self::Version(_) => 1,
            Self::Variable(_) | Self::Command(_) => 4,
            Self::Namespace { .. } | Self::Start(_) => 5,
            Self::Config(_) => 6,
            Self::Kubeconfig(_)
            | Self::KubeconfigFile { .. }
            | Self::NoKubeconfig(_)
            | Self::Client(_)
            | Self::ForeignCredential => 7,
            Self::Api(_) => 11,
            Self::Pod(_) => 100,
            Self::Rules(_) => 101,
            Self::Programs(_) => 102,
            Self::NodeNetwork(_) => 103,
        }
    }

    /// The answer to a request that failed.
    pub(super) fn answer(&self, config: &NetworkConfig) -> Value {
        json!({"cniVersion": config.version(), "code": self.code(), "msg": self.to_string()})
    }
}

impl NetworkConfig {
    /// Reads what stands on standard input.
    ///
    /// # Errors
    /// [`CniError::Config`] when it is no configuration, [`CniError::Version`] when it is one of another time.
    pub(super) fn read(input: &str) -> Result<Self, CniError> {
        let config: Self = serde_json::from_str(input)?;
        if VERSIONS.contains(&config.version()) { Ok(config) } else { Err(CniError::Version(config.version)) }
    }

    /// The oldest version did not have to be told.
    fn version(&self) -> &str {
        if self.version.is_empty() { VERSIONS[0] } else { &self.version }
    }

    /// The answer to a request that succeeded. The plugin adds no interface, so the result is that of those before it.
    pub(super) fn result(&self) -> Value {
        self.previous.clone().unwrap_or_else(|| json!({"cniVersion": self.version()}))
    }

    /// The answer to `VERSION`.
    pub(super) fn versions(&self) -> Value {
        json!({"cniVersion": self.version(), "supportedVersions": VERSIONS})
    }
}

impl CniCommand {
    /// Reads the variables of a request.
    ///
    /// # Errors
    /// [`CniError::Variable`] and [`CniError::Command`].
    pub(super) fn read(variable: &dyn Fn(&str) -> Option<String>) -> Result<Self, CniError> {
        let needed = |name| variable(name).filter(|value| !value.is_empty()).ok_or(CniError::Variable(name));
        match needed("CNI_COMMAND")?.as_str() {
            "ADD" => {
                let arguments = variable("CNI_ARGS").unwrap_or_default();
                let arguments: BTreeMap<_, _> = arguments.split(';').filter_map(|pair| pair.split_once('=')).collect();
                let argument =
                    |name| arguments.get(name).filter(|value| !value.is_empty()).map(|value| (*value).to_owned());
                let pod = argument("K8S_POD_NAMESPACE").zip(argument("K8S_POD_NAME"));
                Ok(Self::Add(Box::new(NewContainer { namespace: needed("CNI_NETNS")?.into(), pod })))
            }
            "VERSION" => Ok(Self::Version),
            "CHECK" | "DEL" | "GC" | "STATUS" => Ok(Self::Nothing),
            other => Err(CniError::Command(other.to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(variables: &[(&str, &str)]) -> Result<CniCommand, CniError> {
        CniCommand::read(&|name| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned()))
    }

    #[test]
    fn requests_are_read_and_faults_have_the_codes_of_the_protocol() {
        let arguments = "IgnoreUnknown=1;K8S_POD_NAMESPACE=shop;K8S_POD_NAME=web-1;K8S_POD_INFRA_CONTAINER_ID=7";
        let add = read(&[("CNI_COMMAND", "ADD"), ("CNI_NETNS", "/run/netns/1"), ("CNI_ARGS", arguments)]).unwrap();
        let CniCommand::Add(container) = add else { panic!("{add:?}") };
        assert_eq!(container.pod, Some(("shop".to_owned(), "web-1".to_owned())));
        assert!(matches!(read(&[("CNI_COMMAND", "DEL")]), Ok(CniCommand::Nothing)));
        for variables in [&[][..], &[("CNI_COMMAND", "ADD")], &[("CNI_COMMAND", "PAINT")]] {
            assert_eq!(read(variables).unwrap_err().code(), 4);
        }
        assert_eq!(NetworkConfig::read("{").unwrap_err().code(), 6);
        assert_eq!(NetworkConfig::read("{\"cniVersion\": \"9.0.0\"}").unwrap_err().code(), 1);
    }

    #[test]
    fn the_result_of_other_plugins_is_passed_on() {
        let previous = json!({"cniVersion": "0.4.0", "ips": [{"address": "10.0.0.2/24"}], "unknown": 1});
        let config = json!({"cniVersion": "0.4.0", "type": "kuma-cni", "prevResult": previous});
        assert_eq!(NetworkConfig::read(&config.to_string()).unwrap().result(), previous);
        let alone = NetworkConfig::read("{\"cniVersion\": \"1.0.0\"}").unwrap();
        assert_eq!(alone.result(), json!({"cniVersion": "1.0.0"}));
        assert_eq!(alone.versions()["supportedVersions"][6], "1.1.0");
    }
}
