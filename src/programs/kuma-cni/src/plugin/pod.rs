//! Reads a Pod from the API server.

use std::path::Path;
use std::time::Duration;

use kube::Config;
use kube::config::{AuthInfo, KubeConfigOptions, Kubeconfig};
use kubernetes_convert::objects::PodView;

use super::protocol::CniError;

/// How long the API server may be away. After that the runtime tries again with a new network.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum size of a kubeconfig, in bytes.
const KUBECONFIG_LEN_MAX: usize = 1 << 20;

/// Reads a Pod as the user that a kubeconfig names.
///
/// # Errors
/// When the kubeconfig cannot be used, or the API server does not answer in time.
pub(super) async fn find(kubeconfig: &Path, namespace: &str, name: &str) -> Result<PodView, CniError> {
    let mut config =
        Config::from_custom_kubeconfig(read_kubeconfig(kubeconfig)?, &KubeConfigOptions::default()).await?;
    // The plugin inherits the `HTTPS_PROXY` of the container runtime, which is meant for registries.
    config.proxy_url = None;
    let api = kubernetes_client::connect(Some(config)).await?;
    let path = format!("/api/v1/namespaces/{namespace}/pods/{name}");
    Ok(api.retrying(TIMEOUT).get(&path).await?)
}

/// The plugin runs as root, and with Multus the owner of a namespace may be able to name the kubeconfig, and read the error. So it may
/// lead to no other file or program, and no error repeats its text.
fn read_kubeconfig(path: &Path) -> Result<Kubeconfig, CniError> {
    let invalid = || CniError::NoKubeconfig(path.to_owned());
    let unreadable = |source: std::io::Error| match source.kind() {
        std::io::ErrorKind::InvalidInput => invalid(),
        _ => CniError::KubeconfigFile { path: path.to_owned(), source },
    };
    let read = path.canonicalize().and_then(|real| private_files::read_regular(&real, KUBECONFIG_LEN_MAX));
    let text = String::from_utf8(read.map_err(unreadable)?).map_err(|_| invalid())?;
    let kubeconfig = Kubeconfig::from_yaml(&text).map_err(|_| invalid())?;
    let mut clusters = kubeconfig.clusters.iter().filter_map(|named| named.cluster.as_ref());
    let mut users = kubeconfig.auth_infos.iter().filter_map(|named| named.auth_info.as_ref());
    let is_foreign = |user: &AuthInfo| {
        let files = [&user.token_file, &user.client_key, &user.client_certificate];
        files.iter().any(|file| file.is_some()) || user.exec.is_some() || user.auth_provider.is_some()
    };
    if clusters.any(|cluster| cluster.certificate_authority.is_some()) || users.any(is_foreign) {
        return Err(CniError::ForeignCredential);
    }
    Ok(kubeconfig)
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
            assert!(matches!(find(file.path(), "shop", "web").await, Err(CniError::ForeignCredential)), "{user}");
        }
    }

    #[test]
    fn the_authority_is_not_read_from_a_file() {
        let cluster = json!({"server": "https://127.0.0.1:1", "certificate-authority": "/dev/zero"});
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, json!({"clusters": [{"name": "own", "cluster": cluster}]}).to_string()).unwrap();
        assert!(matches!(read_kubeconfig(file.path()), Err(CniError::ForeignCredential)));
    }

    #[test]
    fn what_is_no_kubeconfig_is_refused_and_not_shown() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "root:hunter2").unwrap();
        for path in [file.path(), Path::new("/dev/zero")] {
            let error = read_kubeconfig(path).unwrap_err();
            assert!(matches!(error, CniError::NoKubeconfig(_)) && !error.to_string().contains("hunter2"), "{error}");
        }
    }
}
