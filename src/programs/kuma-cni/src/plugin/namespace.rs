//! Redirects traffic in the network namespace of a Pod.

use std::fs::File;
use std::path::Path;

use iptables::MachineRules;
use nix::sched::{CloneFlags, setns};
use transparent_proxy::TproxySettings;

use super::protocol::CniError;

/// Moves this thread into a network namespace, and puts the rules in place there. The programs are those of the node.
///
/// # Errors
/// When the namespace does not exist, a setting cannot be used, or iptables fails.
pub(super) fn redirect(namespace: &Path, settings: &TproxySettings) -> Result<(), CniError> {
    let unusable = |source| CniError::Namespace { path: namespace.to_owned(), source };
    let file = File::open(namespace).map_err(unusable)?;
    setns(file, CloneFlags::CLONE_NEWNET).map_err(|error| unusable(error.into()))?;
    let warn = |warning: &str| tracing::warn!("{warning}");
    let programs = iptables::find(&settings.iptables_executables)?;
    let rules = MachineRules::new(settings, &settings.kuma_dp_user, Some(&programs), &warn)?;
    tracing::debug!(v4 = rules.v4, v6 = rules.v6, "rules");
    Ok(rules.apply(&programs, settings, &warn)?)
}
