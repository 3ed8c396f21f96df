//! Reads a Pod from the API server.

use std::path::Path;
use std::time::Duration;

use kube::Config;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kubernetes::objects::PodView;
use kubernetes_api::Backoff;
use tokio::time::Instant;

use super::protocol::CniFault;

/// How long the API server may be away. After that the runtime tries again with a new network.
const PATIENCE: Duration = Duration::from_secs(30);

/// Reads a Pod as the user that a kubeconfig names.
///
/// # Errors
/// When the kubeconfig cannot be used, or the API server does not answer in time.
pub(super) async fn find(kubeconfig: &Path, namespace: &str, name: &str) -> Result<PodView, CniFault> {
    let (kubeconfig, options) = (Kubeconfig::read_from(kubeconfig)?, KubeConfigOptions::default());
    let config = Config::from_custom_kubeconfig(kubeconfig, &options).await?;
    // The plugin runs as root, and with Multus the owner of a namespace may be able to name the kubeconfig.
    let user = &config.auth_info;
    let names_file = [&user.token_file, &user.client_key, &user.client_certificate].iter().any(|file| file.is_some());
    if names_file || user.exec.is_some() || user.auth_provider.is_some() {
        return Err(CniFault::ForeignCredential);
    }
    let api = kubernetes_api::connect(Some(config)).await?;
    let path = format!("/api/v1/namespaces/{namespace}/pods/{name}");
    let (deadline, mut backoff) = (Instant::now() + PATIENCE, Backoff::default());
    loop {
        let error = match api.get(&path).await {
            Ok(pod) => return Ok(pod),
            Err(error) => error,
        };
        let next = Instant::now() + backoff.failed(error.retry_after());
        if next > deadline {
            return Err(error.into());
        }
        tracing::warn!(%error, "could not read the Pod, will retry");
        tokio::time::sleep_until(next).await;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn the_plugin_uses_no_program_or_file_that_its_kubeconfig_names() {
        let provider = json!({"name": "gcp", "config": {"cmd-path": "id"}});
        let files = ["tokenFile", "client-key", "client-certificate"].map(|field| json!({field: "/etc/passwd"}));
        for user in files.into_iter().chain([json!({"exec": {"command": "id"}}), json!({"auth-provider": provider})]) {
            let kubeconfig = json!({
                "current-context": "own",
                "contexts": [{"name": "own", "context": {"cluster": "own", "user": "own"}}],
                "clusters": [{"name": "own", "cluster": {"server": "https://127.0.0.1:1"}}],
                "users": [{"name": "own", "user": user}],
            });
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, kubeconfig.to_string()).unwrap();
            assert!(matches!(find(file.path(), "shop", "web").await, Err(CniFault::ForeignCredential)), "{user}");
        }
    }
}
