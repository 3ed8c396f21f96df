//! Decides whether a new machine may take the name of a member. Clouds derive host names from addresses, so names return.

use std::net::IpAddr;

use identity::token::{JoinGrant, JoinedMember};
use jiff::SignedDuration;
use join_client::JoinRefusal;
use model::kinds::dataplane::Presence;
use model::registry::DATAPLANE;
use model::{Key, Timestamp};
use store::State;

/// How long a machine may need from its join until its proxy connects.
const START_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

/// Checks that the holder of a name is gone, and that the new machine is its successor: it has the same purpose or the same
/// address. Otherwise any join token could lock out the machines of other workloads while they reboot.
///
/// `address` is `None` if it says nothing about the machine.
pub(crate) fn check_name_is_free(
    state: &State,
    holder: &JoinedMember,
    grant: &JoinGrant,
    address: Option<IpAddr>,
    now: Timestamp,
) -> Result<(), JoinRefusal> {
    let mesh = holder.grant.mesh();
    let name = &holder.name;
    let has_its_address = address.is_some_and(|address| holder.address == Some(address) && !address.is_loopback());
    let is_successor = holder.grant.has_same_purpose(grant) || has_its_address || holder.expires <= now;
    let key = Key::new(DATAPLANE, mesh, name);
    let is_connected = state.is_proxy_online(&key);
    let is_expected = match state.get(&key) {
        Some(dataplane) if Presence::from_dataplane(dataplane) == Presence::Serving => true,
        _ => holder.joined.is_some_and(|joined| now.duration_since(joined).abs() < START_TIMEOUT),
    };
    if is_successor && !is_connected && (has_its_address || !is_expected) {
        return Ok(());
    }
    // The connection of a machine that has lost power seems open for a while.
    let retry = is_successor && (has_its_address || !is_connected);
    Err(JoinRefusal::NameTaken { mesh: mesh.to_owned(), name: name.clone(), retry })
}
