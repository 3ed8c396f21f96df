//! Names of copies. A copy must not collide with a resource of the same name from elsewhere, so it is stored under its
//! display name and a hash of where it comes from. The hash is Kuma's, and short: a name that is made for it can
//! collide. So the global control plane checks the names of copies from zones.

use std::borrow::Cow;

use model::labels::{DISPLAY_NAME, NAMESPACE, ZONE};
use model::names::{DISPLAY_NAME_LEN_MAX, synced_name};
use model::registry::MESH;
use model::{Key, Labels};
use store::State;

/// What stands in the names of keys that sign tokens, and instead of it in a zone, which has the public half only.
pub(super) const PUBLIC: (&str, &str) = ("-signing-key", "-signing-public-key");

/// Why a zone may not use a name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadCopyName {
    /// The zone sent another name than the one that follows from the labels.
    #[error("its name must be {expected:?}, which follows from its labels")]
    Other {
        /// The right name.
        expected: String,
    },
    /// Names that are cut could be those of other resources.
    #[error("a name of more than {DISPLAY_NAME_LEN_MAX} bytes cannot be used in other zones")]
    Long,
    /// Other zones could not keep it apart from a resource of the global control plane.
    #[error("its name in other zones is that of a resource of the global control plane: rename it")]
    Reserved,
    /// Other zones could not keep it apart from a resource of that zone.
    #[error("its name in other zones could be that of a resource of zone {0:?}: use another namespace")]
    OfZone(String),
    /// Zones on Kubernetes could not keep it apart from a resource of that mesh.
    #[error("its name in other zones is that of a resource of mesh {0:?}: rename it")]
    OfMesh(String),
}

/// The name of a copy: the display name with a hash of where the resource comes from.
pub(super) fn copy_name(mesh: &str, name: &str, labels: &mut Labels) -> String {
    let display_name = labels.insert_if_absent(DISPLAY_NAME, name).clone();
    let origin: Vec<_> =
        [ZONE, NAMESPACE].into_iter().filter_map(|label| labels.get(label)).map(String::as_str).collect();
    synced_name(mesh, &display_name, &origin)
}

/// The names that a resource can have at the global control plane whose copy has this name in a zone. That of a resource
/// with a very long name is not among them.
pub fn names_before_copy(copy: &str) -> impl Iterator<Item = Cow<'_, str>> {
    let without_hash = copy.rsplit_once('-').map(|(display_name, _)| display_name.into());
    let private = copy.contains(PUBLIC.1).then(|| copy.replacen(PUBLIC.1, PUBLIC.0, 1).into());
    [Some(copy.into()), without_hash, private].into_iter().flatten()
}

/// Checks the name of a copy from a zone. Its labels already name the zone.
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

/// Checks the name of a new copy from a zone against the other meshes of the global control plane. On Kubernetes, the
/// resources of all meshes share their names.
///
/// # Errors
/// If a resource there has this name in zones, or one of the global control plane would get it.
pub fn check_other_meshes(key: &Key, labels: &Labels, state: &State) -> Result<(), BadCopyName> {
    let display_name = labels.get(DISPLAY_NAME).map_or(&*key.name, String::as_str);
    let mut others = state.list_kind(MESH).map(|mesh| &*mesh.key.name).filter(|mesh| **mesh != *key.mesh);
    let needs_name = |mesh: &&str| {
        *key.name == synced_name(mesh, display_name, &[]) || state.get(&Key::new(key.kind, mesh, &key.name)).is_some()
    };
    others.find(needs_name).map_or(Ok(()), |mesh| Err(BadCopyName::OfMesh(mesh.to_owned())))
}
