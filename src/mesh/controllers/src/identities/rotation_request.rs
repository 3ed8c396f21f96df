//! Names a new rotation, and records the CAs that it replaces. Its result is verified against these keys, and not by labels.

use std::collections::BTreeSet;

use identity::token::short_hash;
use identity::x509::authority_keys;
use model::kinds::config::Config;
use model::kinds::mesh_trust::MeshTrust;
use model::kinds::mesh_trust::rollout::{ROTATING, ROTATION, fulfills, is_managed_copy, time_label};
use model::registry::{CONFIG, MESH, MESH_TRUST};
use model::{Key, Labels, Resource, Spec};
use store::{State, Txn};

use super::rotation::{published, requested};

/// The first Unix time from `now` on that no zone would take for a completed rotation, also after a clock was set back.
pub fn choose_name(state: &State, mesh: &str, now: i64) -> i64 {
    let of_zones = published(state, mesh).flat_map(|trust| [ROTATION, ROTATING].map(|label| time_label(trust, label)));
    let mut used: Vec<_> = of_zones.chain([requested(state, mesh)]).collect();
    used.sort_unstable();
    used.into_iter().fold(now, |name, used| if fulfills(used, name) { used.saturating_add(1) } else { name })
}

/// Adds the record of the current CAs of a mesh to a transaction. Earlier ones stay in it while they are trusted.
///
/// # Errors
/// If it cannot be encoded.
pub fn record_old_cas(txn: Txn, state: &State, mesh: &str) -> serde_json::Result<Txn> {
    let earlier = find_old_cas(state, mesh).flat_map(fingerprints).filter(|ca| is_old(state, mesh, ca));
    let all: BTreeSet<_> = published(state, mesh).flat_map(|trust| fingerprints(trust)).chain(earlier).collect();
    let config = Vec::from_iter(all).join(" ");
    Ok(txn.put_owned(record_key(mesh), Labels::new(), Spec::from_typed(Config { config })?, Key::global(MESH, mesh)))
}

/// The MeshTrusts with a CA from before the last rotation, except the copies that follow one of them.
pub fn find_old_cas<'a>(state: &'a State, mesh: &'a str) -> impl Iterator<Item = &'a Resource> {
    let trusts = state.in_mesh(MESH_TRUST, mesh).map(|trust| &**trust);
    trusts.filter(move |trust| !is_managed_copy(trust) && fingerprints(trust).any(|ca| is_old(state, mesh, &ca)))
}

fn is_old(state: &State, mesh: &str, fingerprint: &str) -> bool {
    state.spec::<Config>(&record_key(mesh)).is_some_and(|record| record.config.contains(fingerprint))
}

fn record_key(mesh: &str) -> Key {
    Key::global(CONFIG, &format!("kuma-old-cas.{mesh}"))
}

/// The hashes of the public keys of its CAs. One bundle can have several.
fn fingerprints(trust: &Resource) -> impl Iterator<Item = String> {
    trust.spec::<MeshTrust>().into_iter().flat_map(MeshTrust::pems).flat_map(authority_keys).map(short_hash)
}
