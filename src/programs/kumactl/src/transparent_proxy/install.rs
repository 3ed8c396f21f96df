//! `install transparent-proxy`.

use anyhow::{Context, Result};
use iptables::MachineRules;

use super::{InstallFlags, machine, node_network};

/// Installs the rules, or prints them.
///
/// # Errors
/// If a setting is invalid, the user does not exist, a Pod would redirect its node, or iptables fails.
pub(crate) fn install(flags: &InstallFlags) -> Result<()> {
    const FAILED: &str = "failed to setup transparent proxy";
    let config = flags.settle(read, |name| std::env::var(name).ok())?;
    machine::check_rights(config.dry_run)?;
    let uid = machine::uid(&config.kuma_dp_user).context("failed to initialize config")?;
    let warn = |warning: &str| eprintln!("# [WARNING]: {warning}");
    for warning in transparent_proxy::unknown_variables(model::input::variable_names(std::env::vars_os())) {
        warn(&warning);
    }
    let programs = match iptables::find(&config.iptables_executables) {
        Ok(programs) => Some(programs),
        Err(error) if config.dry_run => {
            eprintln!("# [WARNING] [dry-run]: {error}");
            None
        }
        Err(error) => return Err(error).context("failed to initialize config"),
    };
    let rules = MachineRules::new(&config, &uid, programs.as_ref(), &warn).context(FAILED)?;
    if config.dry_run || config.verbose {
        println!("### IPv4 ###\n\n{}", rules.v4);
        if let Some(v6) = &rules.v6 {
            println!("### IPv6 ###\n\n{v6}");
        }
    }
    if let Some(programs) = programs.filter(|_| !config.dry_run) {
        node_network::refuse(Some(&programs.0))?;
        rules.apply(&programs, &config, &warn).context(FAILED)?;
    }
    println!(
        "transparent proxy setup completed successfully. You can now run kuma-dp with the transparent-proxy feature enabled"
    );
    Ok(())
}

pub(super) fn read(file: &str) -> std::io::Result<String> {
    if file == "-" { text_files::read_from(std::io::stdin()) } else { text_files::read(file) }
}
