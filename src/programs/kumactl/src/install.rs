//! `install` and `uninstall`. Only `install mtls` needs a control plane.

use anyhow::{Result, bail};

use crate::cli::{InstallCommand, UninstallCommand};
use crate::client::Client;
use crate::commands::write::mtls;
use crate::{chart, demo, transparent_proxy};

/// Kuma's injector and ours pass this `--config-file` to the validator, because Kuma's kumactl must be able to create one.
const INJECTED_CONFIG_FILE: &str = "/tmp/.kumactl";

/// Runs `install`. `config_file` is kumactl's global flag, which named the transparent proxy settings in Kuma 2.x.
///
/// # Errors
/// If a flag or value cannot be used, or this machine cannot be changed.
pub(crate) async fn install(
    command: &InstallCommand,
    config_file: &str,
    connect: impl FnOnce() -> Result<Client>,
) -> Result<()> {
    match command {
        InstallCommand::ControlPlane(flags) => chart::print_control_plane(flags),
        InstallCommand::Crds(flags) => chart::install_crds(flags).await,
        InstallCommand::Demo(flags) => {
            demo::print(flags);
            Ok(())
        }
        InstallCommand::Mtls(flags) => mtls::run(flags, &connect()?).await,
        InstallCommand::TransparentProxy(_) if !config_file.is_empty() => {
            bail!("--config-file does not name transparent proxy settings since Kuma 3.0: use --config {config_file}")
        }
        InstallCommand::TransparentProxyValidator(_) if !["", INJECTED_CONFIG_FILE].contains(&config_file) => {
            bail!(
                "--config-file does not name transparent proxy settings: use --transparent-proxy-config {config_file}"
            )
        }
        InstallCommand::TransparentProxy(flags) => transparent_proxy::install(flags),
        InstallCommand::TransparentProxyValidator(flags) => transparent_proxy::validate(flags),
    }
}

/// Runs `uninstall`.
///
/// # Errors
/// If this machine cannot be changed.
pub(crate) fn uninstall(command: &UninstallCommand) -> Result<()> {
    match command {
        UninstallCommand::TransparentProxy(flags) => transparent_proxy::uninstall(flags),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use crate::cli::{Cli, Command};

    #[tokio::test]
    async fn the_validator_accepts_the_flags_of_the_injector() {
        let line = "kumactl install transparent-proxy-validator --config-file=/tmp/.kumactl --transparent-proxy-config=/missing";
        let cli = Cli::parse_from(line.split(' '));
        let Command::Install { command } = cli.command else { panic!("not install") };
        let error = super::install(&command, &cli.global.config_file, || unreachable!()).await.unwrap_err();
        assert!(format!("{error:#}").contains("/missing"), "{error:#}");
    }

    #[tokio::test]
    async fn transparent_proxy_settings_are_never_dropped() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "redirect: {inbound: {excludePort: [22]}}").unwrap();
        for (flag, expected) in [("--config-file", "use --config "), ("--config", "did you mean \"excludePorts\"")] {
            let cli = Cli::parse_from([
                "kumactl",
                "install",
                "transparent-proxy",
                "--dry-run",
                flag,
                file.path().to_str().unwrap(),
            ]);
            let Command::Install { command } = cli.command else { panic!("not install") };
            let error = super::install(&command, &cli.global.config_file, || unreachable!()).await.unwrap_err();
            assert!(format!("{error:#}").contains(expected), "{error:#}");
        }
    }
}
