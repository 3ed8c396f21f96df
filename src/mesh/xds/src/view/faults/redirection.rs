//! Finds machines whose applications can be reached without their proxies, as `kuma-dp` has reported it.

use model::Fault;
use model::FaultReason::{RedirectionBypassed, RedirectionMissing, RedirectionRepaired};
use model::kinds::dataplane::RedirectState;

use crate::view::DataplaneEntry;

pub(super) fn check(entry: &DataplaneEntry) -> Option<Fault> {
    let (reason, message) = match entry.spec.redirection()?.state? {
        RedirectState::Pending | RedirectState::Installed => return None,
        RedirectState::Missing => (
            RedirectionMissing,
            "the iptables rules that redirect its traffic are missing, and kuma-dp cannot repair them: strangers may reach the \
             application, and calls in the mesh fail",
        ),
        RedirectState::Repaired => (
            RedirectionRepaired,
            "another program, such as a firewall that reloads, has deleted or changed its iptables rules in the last hour; \
             kuma-dp has restored them, and its log has the times",
        ),
        RedirectState::Bypassed => (
            RedirectionBypassed,
            "the application has connections without mTLS that were opened before the machine joined, or while its iptables \
             rules were missing; the log of kuma-dp names the clients",
        ),
    };
    Some(Fault::new(&entry.resource.key, reason, message))
}
