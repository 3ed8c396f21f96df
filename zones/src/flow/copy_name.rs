//! Computes and checks the names of copies, which are resources synced from another control plane. A copy must not collide with
//! a resource of the same name from a different control plane, so the copy is stored under its display name plus a hash of its
//! origin. The hash function is the one that Kuma uses, and it is weak: an attacker can craft a name that collides. The global
//! control plane therefore checks the names of the copies that zones send.

use std::borrow::Cow;

use model::labels::{DISPLAY_NAME, NAMESPACE, ZONE};
use model::names::{DISPLAY_NAME_LEN_MAX, synced_name};
use model::registry::MESH;
use model::{Key, Labels};
use store::State;

/// The (from, to) replacement that renames a signing key when the key is sent to zones. The name changes because zones get
/// only the public key.
pub(super) const PUBLIC_KEY_RENAME: (&str, &str) = ("-signing-key", "-signing-public-key");

/// Why a zone may not use a name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadCopyName {
    /// The name that the zone sent differs from the one that is computed from the labels.
    #[error("its name must be {expected:?}, which is computed from its labels")]
    Other {
        /// The name that is computed from the labels.
        expected: String,
    },
    /// The display name is too long. The copy's name would contain a truncated display name, and could then collide with the
    /// name of another resource.
    #[error("a name of more than {DISPLAY_NAME_LEN_MAX} bytes cannot be used in other zones")]
    Long,
    /// In other zones, the copy would have the same name as a resource from the global control plane.
    #[error("in other zones, its name would collide with a resource of the global control plane: rename it")]
    Reserved,
    /// In other zones, the copy could have the same name as a resource from the given zone.
    #[error("in other zones, its name could collide with a resource of zone {0:?}: use another namespace")]
    OfZone(String),
    /// In zones on Kubernetes, the copy would have the same name as a resource in the given mesh.
    #[error("in other zones, its name would collide with a resource of mesh {0:?}: rename it")]
    OfMesh(String),
}

/// Computes the name of a copy: the display name plus a hash of its origin. Adds the display name label if it is missing.
pub(super) fn copy_name(mesh: &str, name: &str, labels: &mut Labels) -> String {
    let display_name = labels.insert_if_absent(DISPLAY_NAME, name).clone();
    let origin: Vec<_> =
        [ZONE, NAMESPACE].into_iter().filter_map(|label| labels.get(label)).map(String::as_str).collect();
    synced_name(mesh, &display_name, &origin)
}

/// Lists the names that a zone's `copy` may have had on the global control plane, before it was synced. The list misses the
/// original name if the sync truncated that name.
pub fn names_before_copy(copy: &str) -> impl Iterator<Item = Cow<'_, str>> {
    let without_hash = copy.rsplit_once('-').map(|(display_name, _)| display_name.into());
    let private =
        copy.contains(PUBLIC_KEY_RENAME.1).then(|| copy.replacen(PUBLIC_KEY_RENAME.1, PUBLIC_KEY_RENAME.0, 1).into());
    [Some(copy.into()), without_hash, private].into_iter().flatten()
}

/// Checks the name of a copy that a zone has sent. `labels` must already contain the label of that zone.
pub(super) fn check_copy_name(key: &Key, labels: &Labels) -> Result<(), BadCopyName> {
    let mut labels = labels.clone();
    let expected = copy_name(&key.mesh, &key.name, &mut labels);
    if *expected != *key.name {
        return Err(BadCopyName::Other { expected });
    }
    let display_name = &labels[DISPLAY_NAME];
    if display_name.len() > DISPLAY_NAME_LEN_MAX {
        return Err(BadCopyName::Long);
    }
    if expected == synced_name(&key.mesh, display_name, &[]) {
        return Err(BadCopyName::Reserved);
    }
    Ok(())
}

/// Checks that a resource that a zone syncs to the global control plane does not take a name that another mesh needs. On
/// Kubernetes, two resources cannot have the same name even if they belong to different meshes.
///
/// # Errors
/// Fails if another mesh already has a resource with this name. Syncing to zones renames resources, so the check also fails if
/// that renaming could give this name to a resource of another mesh.
pub fn check_other_meshes(key: &Key, labels: &Labels, state: &State) -> Result<(), BadCopyName> {
    let display_name = labels.get(DISPLAY_NAME).map_or(&*key.name, String::as_str);
    let mut others = state.list_kind(MESH).map(|mesh| &*mesh.key.name).filter(|mesh| **mesh != *key.mesh);
    let needs_name = |mesh: &&str| {
        *key.name == synced_name(mesh, display_name, &[]) || state.get(&Key::new(key.kind, mesh, &key.name)).is_some()
    };
    others.find(needs_name).map_or(Ok(()), |mesh| Err(BadCopyName::OfMesh(mesh.to_owned())))
}
