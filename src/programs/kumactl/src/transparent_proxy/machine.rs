//! The users of this machine, and whether ours may change its rules.

use anyhow::{Context, Result, bail};

/// The usual UID of kuma-dp's user.
const DEFAULT_UID: &str = "5678";
const DEFAULT_USER: &str = "kuma-dp";

/// The UID of kuma-dp's user: the configured one, otherwise one of the defaults.
///
/// # Errors
/// If there is no such user.
pub(super) fn uid(given: &str) -> Result<String> {
    let users = std::fs::read_to_string("/etc/passwd").context("could not read /etc/passwd")?;
    if given.is_empty() {
        return find_user(&users, DEFAULT_UID).or_else(|| find_user(&users, DEFAULT_USER)).with_context(|| {
            format!(
                "no user has the default UID {DEFAULT_UID} or the name '{DEFAULT_USER}': create one for the \
                 proxy, or pass --kuma-dp-user"
            )
        });
    }
    find_user(&users, given)
        .with_context(|| format!("--kuma-dp-user: no user on this host has the UID or name '{given}'"))
}

/// The UID of a user in the text of `/etc/passwd`, by name or UID.
pub(super) fn find_user(users: &str, wanted: &str) -> Option<String> {
    users.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        let uid = fields.nth(1)?;
        (name == wanted || uid == wanted).then(|| uid.to_owned())
    })
}

/// Only root can change the rules, and only on Linux.
///
/// # Errors
/// If this does not hold. A dry run only prints a warning.
pub(super) fn check_rights(dry_run: bool) -> Result<()> {
    if std::env::consts::OS != "linux" {
        bail!("transparent proxy is supported only on Linux systems");
    }
    if is_root() {
        return Ok(());
    }
    if !dry_run {
        bail!("you need to have root privileges to run this command");
    }
    eprintln!("# [WARNING] [dry-run]: running this command as a non-root user may lead to unpredictable results");
    Ok(())
}

/// Whether the effective user is root.
fn is_root() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let uids = status.lines().find_map(|line| line.strip_prefix("Uid:"));
    uids.and_then(|uids| uids.split_whitespace().nth(1)) == Some("0")
}
