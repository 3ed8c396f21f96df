//! The capabilities of Envoy: `CAP_NET_RAW` to connect from the address of a caller, and `CAP_NET_BIND_SERVICE` for a gateway.
//!
//! kuma-dp gets them from root, from its systemd unit, or the first as a file capability in the image: Kubernetes gives a user other than
//! root no capability in any other way. Capabilities belong to a thread, so only the main thread, which starts Envoy, calls
//! these functions.

use anyhow::Result;
use caps::errors::CapsError;
use caps::{CapSet, Capability, Capability::CAP_NET_RAW};
use nix::sys::prctl;

/// Runs `switch_user`, which gives up root, and keeps only this capability.
pub fn keep_during(kept: Capability, switch_user: impl FnOnce() -> Result<()>) -> Result<()> {
    prctl::set_keepcaps(true)?;
    switch_user()?;
    prctl::set_keepcaps(false)?;
    let mut permitted = caps::read(None, CapSet::Permitted)?;
    permitted.retain(|capability| *capability == kept);
    Ok(caps::set(None, CapSet::Permitted, &permitted)?)
}

/// Enables the capability for this thread and the programs that it starts.
///
/// # Errors
/// If the thread does not have it.
pub fn pass_on(capability: Capability) -> Result<(), CapsError> {
    let sets = [CapSet::Effective, CapSet::Inheritable, CapSet::Ambient];
    sets.into_iter().try_for_each(|set| caps::raise(None, set, capability))
}

/// Keeps the next program from getting the file capability by starting kuma-dp. Docker permits it in every container.
pub fn withhold_net_raw() -> Result<()> {
    let has = |set| caps::has_cap(None, set, CAP_NET_RAW);
    if has(CapSet::Permitted)? && !has(CapSet::Effective)? {
        prctl::set_no_new_privs()?;
    }
    Ok(())
}
