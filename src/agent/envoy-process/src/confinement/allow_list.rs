//! Turns the paths to deny into the paths to allow.

use std::collections::BTreeSet;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

/// As in Linux, which refuses a path with more symbolic links.
const LINKS_MAX: usize = 40;

/// Identifies a file under all of its names, as a rule of Landlock does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileId {
    device: u64,
    inode: u64,
}

impl FileId {
    pub(super) fn new(metadata: &Metadata) -> Self {
        Self { device: metadata.dev(), inode: metadata.ino() }
    }

    /// `None` if there is no such file.
    pub(super) fn read(path: &Path) -> Option<Self> {
        path.metadata().ok().as_ref().map(Self::new)
    }
}

/// Where an absolute path leads. The file need not exist.
#[derive(Debug)]
pub struct ResolvedPath {
    pub target: PathBuf,
    /// The symbolic links on the way. Whoever replaces one of them chooses the target.
    pub links: Vec<PathBuf>,
}

impl ResolvedPath {
    pub fn new(path: &Path) -> Self {
        let mut resolved = Self { target: PathBuf::new(), links: Vec::new() };
        resolved.follow(path);
        resolved
    }

    fn follow(&mut self, path: &Path) {
        for component in path.components().filter(|component| *component != Component::CurDir) {
            if component == Component::ParentDir {
                self.target.pop();
                continue;
            }
            self.target.push(component);
            if self.links.len() < LINKS_MAX
                && let Ok(destination) = self.target.read_link()
            {
                self.links.push(self.target.clone());
                self.target.pop();
                self.follow(&destination);
            }
        }
    }
}

/// Whether a path is a device, shared memory or a part of a process. Envoy needs all of those, also the ones that appear later.
pub(super) fn is_virtual(path: &Path) -> bool {
    path.starts_with("/dev") || path.starts_with("/proc")
}

/// The places at which a change would alter what these paths lead to.
pub(super) fn list_locations(paths: &[PathBuf]) -> Vec<PathBuf> {
    let resolved = paths.iter().map(|path| ResolvedPath::new(path));
    resolved.flat_map(|it| it.links.into_iter().chain([it.target])).filter(|path| !is_virtual(path)).collect()
}

/// The existing files and directories that together are everything except `denied` and the directories above. The paths in
/// `denied` are resolved.
pub(super) fn list_allowed(denied: &[PathBuf]) -> Vec<PathBuf> {
    if denied.is_empty() {
        return vec!["/".into()];
    }
    let on_the_way = BTreeSet::from_iter(denied.iter().flat_map(|path| path.ancestors()));
    // A hard link or a bind mount gives a file another name.
    let closed =
        BTreeSet::from_iter(on_the_way.iter().flat_map(|path| path.symlink_metadata()).map(|it| FileId::new(&it)));
    let is_open = |metadata: Metadata| !metadata.is_symlink() && !closed.contains(&FileId::new(&metadata));
    let above = on_the_way.iter().filter(|directory| !denied.iter().any(|path| directory.starts_with(path)));
    let entries = above.flat_map(|directory| directory.read_dir()).flatten().flatten().map(|entry| entry.path());
    entries.filter(|path| !on_the_way.contains(path.as_path()) && path.symlink_metadata().is_ok_and(is_open)).collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn everything_is_allowed_except_the_way_to_a_denied_file_and_its_other_names() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        for directory in ["links", "logs", "volume/v1", "cache/inner"] {
            std::fs::create_dir_all(root.join(directory)).unwrap();
        }
        for file in ["volume/v1/token", "volume/v1/other", "links/other", "cache/other"] {
            std::fs::write(root.join(file), "").unwrap();
        }
        symlink("v1", root.join("volume/data")).unwrap();
        symlink("../volume/data/token", root.join("links/token")).unwrap();
        std::fs::hard_link(root.join("volume/v1/token"), root.join("alias")).unwrap();
        let denied = list_locations(&["links/token", "cache", "cache/inner", "missing"].map(|it| root.join(it)));
        let allowed = BTreeSet::from_iter(list_allowed(&denied));
        let inside = Vec::from_iter(allowed.iter().filter_map(|path| path.strip_prefix(&root).ok()));
        assert_eq!(inside, ["links/other", "logs", "volume/v1/other"].map(Path::new));
        assert!(allowed.contains(Path::new("/proc")) && !allowed.iter().any(|path| root.starts_with(path)));
    }
}
