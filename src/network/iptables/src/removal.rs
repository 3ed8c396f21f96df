//! Removes or replaces our rules. All others stay untouched, with their counters, because Docker or a firewall may change them
//! at the same time.

use crate::instances::InstanceRedirection;
use crate::programs::{Programs, ProgramsError, ProgramsOfFamilies};
use crate::reply_route;
use crate::rules::{CHAIN_PREFIX, COMMENT_PREFIX};

/// Removes our rules and routes. `lock` is how long to wait for the lock of legacy iptables: seconds, and microseconds between
/// attempts.
///
/// # Errors
/// If our rules have no comments, or iptables fails.
pub fn remove(programs: &Programs, lock: (u32, u32)) -> Result<(), ProgramsError> {
    InstanceRedirection::remove();
    let rules = programs.rules()?;
    if reply_route::is_used_by(&rules) {
        reply_route::remove(programs.family)?;
    }
    if is_own(&rules) { programs.restore(&delete_own(&rules)?, lock) } else { Ok(()) }
}

/// Installs `new` in place of our former rules. Each table changes in one step: a connection that began while there were no rules
/// would never be redirected.
pub(crate) fn replace(programs: &Programs, new: &str, lock: (u32, u32)) -> Result<(), ProgramsError> {
    let rules = programs.rules()?;
    let is_foreign = |table: &&str| rules.contains(&format!("# Table `{table}' is incompatible"));
    if let Some(table) = split_tables(new).into_iter().map(|(table, _)| table).find(is_foreign) {
        return Err(ProgramsError::ForeignTable(table.to_owned()));
    }
    programs.restore(&merged(&delete_own(&rules)?, new), lock)?;
    match (reply_route::is_used_by(&rules), reply_route::is_used_by(new)) {
        (_, true) => reply_route::add(programs.family),
        (true, false) => reply_route::remove(programs.family),
        (false, false) => Ok(()),
    }
}

/// The commands for `iptables-restore --noflush` that delete our saved rules and chains.
fn delete_own(saved: &str) -> Result<String, ProgramsError> {
    check_comments(saved)?;
    let mut text = String::new();
    for (table, lines) in split_tables(saved) {
        let rules = lines.iter().filter_map(|line| line.strip_prefix("-A "));
        let in_other_chains = rules.filter(|rule| is_own(rule) && !rule.starts_with(CHAIN_PREFIX));
        let mut commands: Vec<_> = in_other_chains.map(|rule| format!("-D {rule}\n")).collect();
        let chains = lines.iter().filter_map(|line| line.strip_prefix(':')?.split(' ').next());
        let chains: Vec<_> = chains.filter(|chain| chain.starts_with(CHAIN_PREFIX)).collect();
        commands.extend(
            ["-F", "-X"].iter().flat_map(|command| chains.iter().map(move |chain| format!("{command} {chain}\n"))),
        );
        if !commands.is_empty() {
            text.push_str(&format!("*{table}\n{}COMMIT\n", commands.concat()));
        }
    }
    Ok(text)
}

/// The lines of each table in a text for `iptables-restore`.
fn split_tables(text: &str) -> Vec<(&str, Vec<&str>)> {
    let mut tables: Vec<(&str, Vec<&str>)> = Vec::new();
    for line in text.lines().filter(|line| !matches!(*line, "COMMIT" | "")) {
        match (line.strip_prefix('*'), tables.last_mut()) {
            (Some(name), _) => tables.push((name.trim(), Vec::new())),
            (None, Some((_, lines))) => lines.push(line),
            (None, None) => {}
        }
    }
    tables
}

/// Two texts for `iptables-restore` as one, in which each table occurs once, in the order of `second`.
fn merged(first: &str, second: &str) -> String {
    let mut tables = split_tables(second);
    for (name, lines) in split_tables(first) {
        match tables.iter_mut().find(|(other, _)| *other == name) {
            Some((_, later)) => *later = [lines, std::mem::take(later)].concat(),
            None => tables.push((name, lines)),
        }
    }
    tables.iter().map(|(table, lines)| format!("*{table}\n{}\nCOMMIT\n", lines.join("\n"))).collect()
}

/// The rules in the kernel.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KernelRules {
    /// Our rules of both address families, as `iptables-save` prints them.
    pub own: Vec<String>,
    /// The IPv4 rules and chains of other programs, in the same format.
    pub others: String,
    /// Whether some of our rules are for IPv6.
    pub has_own_ipv6: bool,
}

impl KernelRules {
    /// Reads the rules.
    ///
    /// # Errors
    /// If iptables fails for IPv4, or our rules have no comments.
    pub fn read((v4, v6): &ProgramsOfFamilies) -> Result<Self, ProgramsError> {
        let of_v4 = v4.rules()?;
        let of_v6 = v6.as_ref().and_then(|v6| v6.rules().ok()).unwrap_or_default();
        let own = of_v4.lines().chain(of_v6.lines()).filter(|line| line.starts_with("-A ") && is_own(line));
        Ok(Self { own: own.map(str::to_owned).collect(), others: without_own(&of_v4)?, has_own_ipv6: is_own(&of_v6) })
    }
}

/// Whether saved rules contain one of ours.
pub fn is_own(text: &str) -> bool {
    text.contains(COMMENT_PREFIX) || text.contains(CHAIN_PREFIX)
}

/// Saved rules without ours and without comments.
///
/// # Errors
/// [`ProgramsError::NoComments`] when ours cannot be told from others.
pub fn without_own(rules: &str) -> Result<String, ProgramsError> {
    check_comments(rules)?;
    let kept = rules.lines().filter(|line| !line.starts_with('#') && !is_own(line));
    Ok(kept.map(|line| format!("{line}\n")).collect())
}

/// Our chains alone are no obstacle: `iptables --flush` leaves them behind.
fn check_comments(rules: &str) -> Result<(), ProgramsError> {
    let has_own_rule = rules.lines().any(|line| line.starts_with("-A ") && line.contains(CHAIN_PREFIX));
    if has_own_rule && !rules.contains(COMMENT_PREFIX) { Err(ProgramsError::NoComments) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_replaced_in_one_step_for_each_table() {
        let saved = "*filter\n-A INPUT -j ACCEPT\nCOMMIT\n*nat\n:KUMA_MESH_A - [0:0]\n-A OUTPUT -j DOCKER\n\
                     -A OUTPUT -j KUMA_MESH_A\n-A KUMA_MESH_A --comment kuma/mesh/transparent/proxy/x\nCOMMIT\n";
        let new = "* nat\n-N KUMA_MESH_A\nCOMMIT\n* mangle\n-I INPUT 1 -j DROP\nCOMMIT\n";
        let expected = "*nat\n-D OUTPUT -j KUMA_MESH_A\n-F KUMA_MESH_A\n-X KUMA_MESH_A\n-N KUMA_MESH_A\nCOMMIT\n\
                        *mangle\n-I INPUT 1 -j DROP\nCOMMIT\n";
        assert_eq!(merged(&delete_own(saved).unwrap(), new), expected);
    }

    #[test]
    fn only_our_rules_are_removed() {
        let saved = "# remark\n*nat\n:KUMA_MESH_INBOUND - [0:0]\n-A INPUT -j ACCEPT\n\
                     -A OUTPUT -m comment --comment \"kuma/mesh/transparent/proxy/x\" -j RETURN\nCOMMIT\n";
        assert_eq!(without_own(saved).unwrap(), "*nat\n-A INPUT -j ACCEPT\nCOMMIT\n");
        assert!(without_own(":KUMA_MESH_INBOUND -\n-A KUMA_MESH_INBOUND -j RETURN\n").is_err());
        assert_eq!(without_own(":KUMA_MESH_INBOUND -\n").unwrap(), "");
    }
}
