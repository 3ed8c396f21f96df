//! `uninstall transparent-proxy`.

use anyhow::{Context, Result};

use super::UninstallFlags;
use super::machine;

const RESOLV_CONF: &str = "/etc/resolv.conf";
const RESOLV_CONF_BACKUP: &str = "/etc/resolv.conf.kuma-backup";
/// How long to wait for the lock of legacy iptables: seconds, and microseconds between attempts.
const LOCK: (u32, u32) = (5, 0);

/// Removes the rules, or prints what would remain.
///
/// # Errors
/// If iptables fails.
pub(crate) fn uninstall(flags: &UninstallFlags) -> Result<()> {
    machine::check_rights(flags.dry_run)?;
    let (v4, v6) = iptables::find(&serde_json::Value::Null)?;
    for programs in [Some(v4), v6].into_iter().flatten() {
        if flags.dry_run || flags.verbose {
            println!("{}", iptables::without_own(&programs.rules()?)?);
        }
        if !flags.dry_run {
            iptables::remove(&programs, LOCK)?;
        }
    }
    if let Ok(backup) = std::fs::read_to_string(RESOLV_CONF_BACKUP) {
        if !flags.dry_run {
            std::fs::write(RESOLV_CONF, &backup).context("could not write /etc/resolv.conf")?;
        }
        println!("{backup}");
    }
    println!("transparent proxy cleanup completed successfully");
    Ok(())
}
