//! The settings of `kuma-dp run`: its flags and environment, completed with facts about the machine.

use anyhow::{Context, Result};
use envoy_process::{connection_limit, source_address, workers};
use model::kinds::references::without_private_keys;

use crate::settings::flags::RunFlags;
use crate::settings::{Settings, TransparentProxy, env};

/// The settings in force.
pub(crate) fn settle(flags: RunFlags, log_level: &str, open_files: Option<u64>) -> Result<Settings> {
    let lookup = |name: &str| std::env::var(name).ok();
    let mut settings = Settings::default();
    let transparent = flags.transparent_proxy;
    let files = flags.transparent_proxy_config.clone();
    let preserves_source_address = flags.preserve_source_address;
    flags.apply(&mut settings)?;
    for warning in env::unknown_variables() {
        tracing::warn!("{warning}");
    }
    env::apply(&mut settings, lookup)?;
    if !settings.has_resource() {
        settings.complete_name(lookup);
    }
    settings.validate()?;
    if transparent == Some(true) || !files.is_empty() {
        let mut proxy = TransparentProxy::load(&files)?;
        proxy.preserve_source_address |= preserves_source_address;
        if proxy.preserve_source_address {
            source_address::prepare(proxy.has_ipv6())?;
        }
        proxy.redirect.dns.enabled = settings.dns.enabled;
        proxy.redirect.dns.port = settings.dns.proxy_port;
        settings.dataplane_runtime.transparent_proxy = Some(proxy);
    }
    if settings.dataplane_runtime.envoy_log_level.is_empty() {
        log_level.clone_into(&mut settings.dataplane_runtime.envoy_log_level);
    }
    if settings.dataplane_runtime.system_ca_path.is_empty() {
        settings.dataplane_runtime.system_ca_path = machine::system_ca_path();
    }
    if settings.dataplane_runtime.max_connections.is_none() {
        settings.dataplane_runtime.max_connections = connection_limit::fitting(open_files, settings.memory_bytes());
    }
    if settings.dataplane_runtime.concurrency == 0
        && let Some(workers) = workers::fitting(workers::cores(), settings.memory_bytes())
    {
        tracing::info!(
            workers,
            "starting fewer Envoy worker threads than there are cores, to fit the memory limit; override \
             with --concurrency"
        );
        settings.dataplane_runtime.concurrency = workers;
    }
    let control_plane = &mut settings.control_plane;
    control_plane.ca_cert = without_private_keys(&control_plane.ca_cert)
        .context("the CA of the control plane (KUMA_CONTROL_PLANE_CA_CERT) has a private key and no certificate")?;
    settings.dataplane_runtime.ipv6_enabled &= machine::has_ipv6();
    Ok(settings)
}
