//! Connections to ports of Pods through the API server, as a user of the kubeconfig.

use k8s_openapi::api::core::v1::Pod;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Api, Client, Config};
use tokio::io::DuplexStream;

use crate::api::KubernetesApi;
use crate::connection::{ConnectError, HttpVersion, build_client};
use crate::error::{ApiError, classify};

/// The current context of the kubeconfig, if it has one.
///
/// # Errors
/// If the kubeconfig cannot be read.
pub fn current_context() -> Result<Option<String>, ConnectError> {
    Ok(Kubeconfig::read().map_err(Box::new)?.current_context.filter(|name| !name.is_empty()))
}

/// Does what `kubectl port-forward` does, without a local port.
pub struct PortForwarder(Client);

impl PortForwarder {
    /// Uses a context of the kubeconfig. This runs its credential plugin, which may wait for the user.
    ///
    /// # Errors
    /// If the context does not exist, or its credentials cannot be used.
    pub async fn new(context: &str) -> Result<Self, ConnectError> {
        let options = KubeConfigOptions { context: Some(context.to_owned()), ..KubeConfigOptions::default() };
        let config = Config::from_kubeconfig(&options).await.map_err(Box::new)?;
        Ok(Self(build_client(&config, HttpVersion::Upgradable).map_err(Box::new)?))
    }

    /// A client for other requests of the same user.
    pub fn api(&self) -> KubernetesApi {
        KubernetesApi::new(self.0.clone())
    }

    /// Connects to a port on the loopback address of a Pod. If nothing listens there, the stream ends at once.
    ///
    /// # Errors
    /// If the user may not use `pods/portforward`, or the Pod cannot be reached.
    pub async fn open(&self, namespace: &str, pod: &str, port: u16) -> Result<DuplexStream, ApiError> {
        let pods = Api::<Pod>::namespaced(self.0.clone(), namespace);
        let mut forwarded = pods.portforward(pod, &[port]).await.map_err(classify)?;
        forwarded.take_stream(port).ok_or_else(|| ApiError::NotSent(format!("port {port} is not forwarded")))
    }
}
