//! The routing rule and table for `preserveSourceAddress`. The application replies to the address of its caller, and they
//! deliver these packets to Envoy instead.

use std::path::PathBuf;
use std::process::Command;

use crate::exclusions::Family;
use crate::programs::{ProgramsError, not_run, places, succeeded};

/// The mark of the replies. Also the number of their routing table, and of the conntrack zone of Envoy's connections.
pub(crate) const MARK: u16 = 15006;
/// Before the rules of VPNs, which match all packets.
const PRIORITY: u16 = 100;

/// The program `ip`.
///
/// # Errors
/// [`ProgramsError::NoIproute`] if it is not installed.
pub fn find_ip() -> Result<PathBuf, ProgramsError> {
    places("ip").into_iter().next().ok_or(ProgramsError::NoIproute)
}

/// Whether saved or new iptables rules need the route.
pub(crate) fn is_used_by(rules: &str) -> bool {
    rules.contains(&format!("--zone-orig {MARK}"))
}

/// Adds what is missing. systemd-networkd deletes the routes and rules of others, except those with the protocol `kernel`.
pub(crate) fn add(family: Family) -> Result<(), ProgramsError> {
    // Interface 1 is the loopback interface, whatever its name.
    ip(family, &format!("route replace local default dev if1 table {MARK} protocol kernel"))?;
    if !has_rule(family)? {
        ip(family, &format!("rule add priority {PRIORITY} fwmark {MARK} table {MARK} protocol kernel"))?;
    }
    Ok(())
}

/// Removes the route and its rule, if they exist.
pub(crate) fn remove(family: Family) -> Result<(), ProgramsError> {
    if has_rule(family)? {
        ip(family, &format!("route flush table {MARK}"))?;
        ip(family, &format!("rule delete fwmark {MARK} table {MARK}"))?;
    }
    Ok(())
}

fn has_rule(family: Family) -> Result<bool, ProgramsError> {
    Ok(!ip(family, &format!("rule list table {MARK}"))?.is_empty())
}

fn ip(family: Family, arguments: &str) -> Result<Vec<u8>, ProgramsError> {
    let program = find_ip()?;
    let family = if family == Family::V4 { "-4" } else { "-6" };
    let output = Command::new(&program).arg(family).args(arguments.split(' ')).output().map_err(not_run(&program))?;
    succeeded(&program, &output)?;
    Ok(output.stdout)
}
