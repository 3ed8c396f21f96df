//! Checks and names a new rotation, and records the CAs that it replaces. Its result is verified against these keys, and not by labels.

use std::collections::BTreeSet;

use identity::token::short_hash;
use identity::x509::authority_keys;
use model::kinds::config::{Record, WordsFormat};
use model::kinds::mesh_trust::MeshTrust;
use model::kinds::mesh_trust::rollout::{
    REQUESTED, ROTATING, ROTATION, TRUST_ZONES, fulfills, is_managed_copy, time_label,
};
use model::registry::{MESH, MESH_IDENTITY, MESH_TRUST};
use model::{Key, Labels, Resource};
use store::{State, Txn};

use super::mesh_ca::has_provider;
use super::rotation::{check_rotatable, published, requested};
use super::zone_trust::{authorities, find_manual_copies};

/// Whether a MeshIdentity of the mesh gives certificates to proxies.
pub fn issues_certificates(state: &State, mesh: &str) -> bool {
    state.in_mesh(MESH_IDENTITY, mesh).any(|identity| has_provider(identity))
}

/// Why a rotation cannot replace all CAs of a mesh, with the remedies.
///
/// A MeshTrust of another mesh counts only if `may_read` accepts it, so that the owner of that mesh cannot prevent a rotation.
pub fn list_obstacles(state: &State, mesh: &str, may_read: impl Fn(&Resource) -> bool) -> Vec<String> {
    let identities = state.in_mesh(MESH_IDENTITY, mesh).filter(|identity| has_provider(identity));
    let describe = |identity: &Resource| Some(format!("{}: {}", identity.key, check_rotatable(state, identity).err()?));
    let mut obstacles: Vec<_> = identities.filter_map(|identity| describe(identity)).collect();
    let cas: Vec<_> = published(state, mesh).flat_map(|trust| authorities(trust)).collect();
    if obstacles.is_empty() && (cas.is_empty() || !issues_certificates(state, mesh)) {
        obstacles.push(format!("the mesh {mesh:?} has no CA: create a MeshIdentity"));
    }
    let copies = find_manual_copies(state, &cas).filter(|trust| *trust.key.mesh == *mesh || may_read(trust));
    obstacles.extend(copies.map(|trust| {
        format!(
            "{} is a manual copy of the old CA, and would not get the new one: delete it. If zones need it, first give the Mesh \
             the label `{TRUST_ZONES}: enabled`",
            trust.key
        )
    }));
    obstacles
}

/// Adds a request to a transaction of a zone: to replace only its own CAs, after a rotation that may be in progress. Also returns
/// the name of the new rotation.
///
/// # Errors
/// If it cannot be encoded.
pub fn request_in_zone(txn: Txn, state: &State, mesh: &str, now: i64) -> serde_json::Result<(Txn, i64)> {
    let rotation = choose_name(state, mesh, now);
    let mut txn = record_old_cas(txn, state, mesh)?;
    for trust in published(state, mesh) {
        let mut labels = trust.meta.labels.clone();
        labels.insert(REQUESTED.to_owned(), rotation.to_string());
        txn = txn.require_as_in(state, trust.key.clone()).put(trust.key.clone(), labels, trust.spec.clone());
    }
    Ok((txn, rotation))
}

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
    let record = old_cas_record(mesh);
    Ok(txn.put_owned(record.key(), Labels::new(), record.encode(&all)?, Key::global(MESH, mesh)))
}

/// The MeshTrusts with a CA from before the last rotation, except the copies that follow one of them.
pub fn find_old_cas<'a>(state: &'a State, mesh: &'a str) -> impl Iterator<Item = &'a Resource> {
    let trusts = state.in_mesh(MESH_TRUST, mesh).map(|trust| &**trust);
    trusts.filter(move |trust| !is_managed_copy(trust) && fingerprints(trust).any(|ca| is_old(state, mesh, &ca)))
}

fn is_old(state: &State, mesh: &str, fingerprint: &str) -> bool {
    state.record(&old_cas_record(mesh)).is_some_and(|old| old.contains(fingerprint))
}

/// The fingerprints of the CAs from before the last rotation.
fn old_cas_record(mesh: &str) -> Record<BTreeSet<String>, WordsFormat> {
    Record::named(format!("kuma-old-cas.{mesh}"))
}

/// The hashes of the public keys of its CAs. One bundle can have several.
fn fingerprints(trust: &Resource) -> impl Iterator<Item = String> {
    trust.spec::<MeshTrust>().into_iter().flat_map(MeshTrust::pems).flat_map(authority_keys).map(short_hash)
}
