//! What is on the node: the plugin, its configuration, and the file by which it reaches the API server.

use std::convert::Infallible;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::files;
use super::network_config::{with_plugin, without_plugin};
use super::settings::InstallerSettings;
use crate::plugin_log;

const CONFIG_MODE: u32 = 0o644;
/// It contains a token.
const KUBECONFIG_MODE: u32 = 0o600;

/// The node as `install-cni` changes it.
pub(super) struct CniNode<'a>(pub(super) &'a InstallerSettings);

impl CniNode<'_> {
    /// Copies the plugin.
    ///
    /// # Errors
    /// If none of the directories can be written.
    pub(super) fn install_plugin(&self) -> Result<()> {
        let mut errors = Vec::new();
        for place in self.plugin_places() {
            match files::copy_program(&self.0.plugin, &place) {
                Ok(()) => return Ok(()),
                Err(error) => errors.push(format!("{}: {error}", place.display())),
            }
        }
        bail!("could not write the plugin: {}", errors.join(", "))
    }

    fn plugin_places(&self) -> impl Iterator<Item = PathBuf> {
        self.0.plugin_dirs.iter().map(|directory| directory.join("kuma-cni"))
    }

    /// Shows the log of the plugin in the own one. Pods start without that, too.
    pub(super) async fn show_plugin_log(&self) -> Infallible {
        let socket = self.log_socket();
        let shown = async {
            files::remove(&socket)?;
            plugin_log::show(&socket).await
        };
        let Err(error) = shown.await;
        tracing::warn!(socket = %socket.display(), %error, "the log of the plugin is not shown here");
        std::future::pending().await
    }

    fn log_socket(&self) -> PathBuf {
        plugin_log::socket_beside(&self.0.net_dir.join(&self.0.kubeconfig_name))
    }

    /// Writes the file by which the plugin reaches the API server, with the newest token.
    ///
    /// # Errors
    /// If a file is missing, or the directory cannot be written.
    pub(super) fn write_kubeconfig(&self) -> Result<()> {
        let settings = self.0;
        if settings.api_host.is_empty() {
            bail!("KUBERNETES_SERVICE_HOST: the address of the API server is not set");
        }
        let read = |file: &Path| fs::read_to_string(file).with_context(|| format!("could not read {}", file.display()));
        let is_v6 = settings.api_host.contains(':');
        let host = if is_v6 { format!("[{}]", settings.api_host) } else { settings.api_host.clone() };
        let document = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "local", "cluster": {
                "server": format!("{}://{host}:{}", settings.api_protocol, settings.api_port),
                "certificate-authority-data": BASE64_STANDARD.encode(read(&settings.ca_file)?),
            }}],
            "users": [{"name": "kuma-cni", "user": {"token": read(&settings.token_file)?.trim()}}],
            "contexts": [{"name": "kuma-cni-context", "context": {"cluster": "local", "user": "kuma-cni"}}],
            "current-context": "kuma-cni-context",
        });
        let path = settings.net_dir.join(&settings.kubeconfig_name);
        let written = files::write(&path, document.to_string().as_bytes(), KUBECONFIG_MODE);
        written.with_context(|| format!("could not write {}", path.display()))
    }

    /// Makes the container runtime call the plugin. Says whether it does: a network that ours can follow may not be there
    /// yet.
    ///
    /// # Errors
    /// If the configuration is no JSON, or cannot be written.
    pub(super) fn configure(&self) -> Result<bool> {
        let settings = self.0;
        let kubeconfig = settings.net_dir_of_node.join(&settings.kubeconfig_name);
        let text = settings.network_config.replace("__KUBECONFIG_FILEPATH__", &kubeconfig.display().to_string());
        let plugin: Value = serde_json::from_str(&text).context("CNI_NETWORK_CONFIG: expected JSON")?;
        if !settings.is_chained {
            let name = if settings.config_name.is_empty() { "YYY-kuma-cni.conf" } else { &settings.config_name };
            write_config(&settings.net_dir.join(name), &plugin, CONFIG_MODE)?;
            return Ok(true);
        }
        let Some((path, network)) = self.network()? else { return Ok(false) };
        let Ok(chained) = with_plugin(&network, &plugin) else { return Ok(false) };
        // Runtimes read lists from files with this ending only, and prefer the other one when both are there.
        let list = path.with_extension("conflist");
        write_config(&list, &chained, mode_of(&path)?)?;
        if path != list {
            files::remove(&path).with_context(|| format!("could not replace {}", path.display()))?;
        }
        Ok(true)
    }

    /// The network that runtimes use, and its file: the first one in the order of names.
    fn network(&self) -> Result<Option<(PathBuf, Value)>> {
        let settings = self.0;
        let mut paths: Vec<_> = if settings.config_name.is_empty() {
            let entries = fs::read_dir(&settings.net_dir);
            let entries = entries.with_context(|| format!("could not read {}", settings.net_dir.display()))?;
            entries.filter_map(|entry| Some(entry.ok()?.path())).collect()
        } else {
            let named = settings.net_dir.join(&settings.config_name);
            vec![named.with_extension("conflist"), named]
        };
        paths.sort();
        paths.dedup();
        for path in paths {
            let is_config =
                path.extension().is_some_and(|ending| ["conf", "conflist", "json"].iter().any(|own| ending == *own));
            let network =
                fs::read(&path).ok().filter(|_| is_config).and_then(|text| serde_json::from_slice(&text).ok());
            if let Some(network) = network.filter(|network| without_plugin(network).is_ok()) {
                return Ok(Some((path, network)));
            }
        }
        Ok(None)
    }

    /// Removes everything, the configuration first: without it runtimes do not call the plugin. Tells what stays.
    pub(super) fn clean_up(&self) {
        let settings = self.0;
        let of_config = if settings.is_chained {
            self.network().and_then(|found| {
                let Some((path, network)) = found else { return Ok(()) };
                write_config(&path, &without_plugin(&network)?.into(), mode_of(&path)?)
            })
        } else {
            let name = if settings.config_name.is_empty() { "YYY-kuma-cni.conf" } else { &settings.config_name };
            files::remove(&settings.net_dir.join(name)).map_err(Into::into)
        };
        if let Err(error) = of_config {
            tracing::error!(error = format!("{error:#}"), "the configuration of the network still names the plugin");
            return;
        }
        let kubeconfig = settings.net_dir.join(&settings.kubeconfig_name);
        for path in self.plugin_places().chain([kubeconfig, self.log_socket(), settings.ready_file.clone()]) {
            if let Err(error) = files::remove(&path) {
                tracing::warn!(path = %path.display(), %error, "could not remove a file");
            }
        }
    }

    /// Reports to Kubernetes whether Pods can start here.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub(super) fn set_ready(&self, is_ready: bool) -> io::Result<()> {
        let path = &self.0.ready_file;
        if is_ready { files::write(path, b"ready\n", CONFIG_MODE) } else { files::remove(path) }
    }
}

/// The configuration of another plugin can contain a token, so it keeps its permissions.
fn mode_of(path: &Path) -> Result<u32> {
    Ok(fs::metadata(path).with_context(|| format!("could not read {}", path.display()))?.mode() & 0o777)
}

fn write_config(path: &Path, config: &Value, mode: u32) -> Result<()> {
    let written = files::write(path, format!("{config:#}\n").as_bytes(), mode);
    written.with_context(|| format!("could not write {}", path.display()))
}
