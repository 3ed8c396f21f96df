//! Redirects traffic in the network namespace of a Pod.

use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use iptables::MachineRules;
use nix::sched::{CloneFlags, setns};
use transparent_proxy::TproxySettings;

use super::protocol::CniError;

/// Moves this thread into a network namespace, and puts the rules in place there. The programs are those of the node.
///
/// # Errors
/// When the namespace does not exist or is that of the node, a setting cannot be used, or iptables fails.
pub(super) fn redirect(namespace: &Path, settings: &TproxySettings) -> Result<(), CniError> {
    let unusable = |source| CniError::Namespace { path: namespace.to_owned(), source };
    let file = File::open(namespace).map_err(unusable)?;
    if is_current(&file).map_err(unusable)? {
        return Err(CniError::NodeNetwork(namespace.to_owned()));
    }
    setns(file, CloneFlags::CLONE_NEWNET).map_err(|error| unusable(error.into()))?;
    let warn = |warning: &str| tracing::warn!("{warning}");
    let programs = iptables::find(&settings.iptables_executables)?;
    let rules = MachineRules::new(settings, &settings.kuma_dp_user, Some(&programs), &warn)?;
    tracing::debug!(v4 = rules.v4, v6 = rules.v6, "rules");
    rules.apply(&programs, settings, &warn)?;
    Ok(())
}

/// Whether this thread is in that network namespace. The runtime starts plugins in the one of the node.
fn is_current(namespace: &File) -> std::io::Result<bool> {
    let other = namespace.metadata()?;
    let own = std::fs::metadata("/proc/thread-self/ns/net")?;
    Ok((other.dev(), other.ino()) == (own.dev(), own.ino()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_namespace_of_the_node_is_recognized() {
        let is_own = |path| is_current(&File::open(path).unwrap()).unwrap();
        assert!(is_own("/proc/self/ns/net") && !is_own("/proc/self/ns/uts"));
    }
}
