//! The work directory: Envoy's configuration and its cache, the token, pipes and sockets.
//!
//! Whoever can replace files there decides what Envoy does with the rights of kuma-dp.

use std::fs::File;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use nix::unistd::{getegid, geteuid};
use tempfile::TempDir;

use crate::facts::is_pod;

/// Others may pass, because Envoy's sockets and files have rights of their own.
const MODE: u32 = 0o711;
/// Maximum length of the path, in bytes. Paths of sockets are cut to 98 bytes, and the longest fixed name has 23.
const LEN_MAX: usize = 74;
const GROUP_WRITES: u32 = 0o020;
const OTHERS_WRITE: u32 = 0o002;
/// In a directory such as `/tmp`, users can replace only their own files.
const STICKY: u32 = 0o1000;

/// Why a directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum WorkDirError {
    #[error("could not make a temporary work directory")]
    Temporary(#[source] std::io::Error),
    #[error("could not make or read {}", .0.display())]
    Io(PathBuf, #[source] std::io::Error),
    #[error(
        "{} belongs to user {owner}, who could replace the files of kuma-dp there; choose a directory of \
         user {user}",
        .path.display()
    )]
    Foreign { path: PathBuf, owner: u32, user: u32 },
    #[error(
        "other users can write to {path}, and so replace the files of kuma-dp; prevent that with \
         'chmod g-w,o-w {path}', or choose another directory",
        path = .0.display()
    )]
    Writable(PathBuf),
    #[error("{} is too long for sockets; choose a path of at most {LEN_MAX} bytes", .0.display())]
    TooLong(PathBuf),
}

/// Where kuma-dp and Envoy keep their files.
#[derive(Debug)]
pub struct WorkDir {
    path: PathBuf,
    /// Removes the directory at exit if it is ours.
    _temporary: Option<TempDir>,
    /// Keeps a second proxy with the same name out of a default directory.
    _lock: Option<File>,
}

impl WorkDir {
    /// Makes the configured directory unless it exists, or a temporary one if none is configured.
    ///
    /// # Errors
    /// If other users could replace files in it, or if its path is too long.
    pub fn open(configured: &str) -> Result<Self, WorkDirError> {
        let opened = Self::make(configured)?;
        if opened.path.as_os_str().len() > LEN_MAX {
            return Err(WorkDirError::TooLong(opened.path));
        }
        Ok(opened)
    }

    /// Like [`Self::open`], but the default is the same at each start of a proxy, because its cached configuration names
    /// sockets there.
    pub fn for_proxy(configured: &str, mesh: &str, name: &str) -> Result<Self, WorkDirError> {
        if !configured.is_empty() {
            return Self::open(configured);
        }
        let short = model::names::synced_name(mesh, "kuma-dp", &[".", name]);
        // systemd sets the variable for `CacheDirectory=`. Of a container, only the volume at `/tmp` survives a restart.
        let parents = [
            std::env::var_os("CACHE_DIRECTORY").map(PathBuf::from),
            std::env::home_dir().map(|home| home.join(".kuma")),
        ];
        let parents = parents.into_iter().flatten().filter(|_| !is_pod());
        let mut durable = parents.flat_map(|parent| [parent.join(format!("{mesh}.{name}")), parent.join(&short)]);
        let open = |path: PathBuf| Self::open(path.to_str().filter(|path| path.len() <= LEN_MAX)?).ok();
        if let Some(opened) = durable.find_map(open).and_then(|opened| Self::lock(opened.path)) {
            return Ok(opened);
        }
        let path = std::env::temp_dir().join(&short);
        let is_usable = path.as_os_str().len() <= LEN_MAX && private_files::create_dir(&path).is_ok();
        let opened = is_usable.then_some(path).and_then(Self::lock);
        if opened.is_none() || !is_pod() {
            tracing::warn!(
                "the configuration cache is in a temporary directory: set --work-dir to one that survives a reboot"
            );
        }
        opened.map_or_else(|| Self::open(""), Ok)
    }

    fn lock(path: PathBuf) -> Option<Self> {
        let lock = File::open(&path).ok().filter(|directory| directory.try_lock().is_ok())?;
        nix::unistd::access(&path, nix::unistd::AccessFlags::W_OK).ok()?;
        Some(Self { path, _temporary: None, _lock: Some(lock) })
    }

    fn make(configured: &str) -> Result<Self, WorkDirError> {
        if configured.is_empty() {
            let permissions = std::fs::Permissions::from_mode(MODE);
            let made = tempfile::Builder::new().prefix("kuma-dp-").permissions(permissions).tempdir();
            let temporary = made.map_err(WorkDirError::Temporary)?;
            return Ok(Self { path: temporary.path().to_owned(), _temporary: Some(temporary), _lock: None });
        }
        let configured = Path::new(configured);
        let made = std::fs::DirBuilder::new().recursive(true).mode(MODE).create(configured);
        // Without symbolic links, which somebody could change after the check.
        let path = made
            .and_then(|()| private_files::check(configured))
            .and_then(|()| configured.canonicalize())
            .map_err(|error| WorkDirError::Io(configured.to_owned(), error))?;
        check(&path, geteuid().as_raw(), getegid().as_raw())?;
        Ok(Self { path, _temporary: None, _lock: None })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// Checks that only `user`, its group and root can replace the directory or files in it.
fn check(path: &Path, user: u32, group: u32) -> Result<(), WorkDirError> {
    for directory in path.ancestors() {
        let metadata = directory.metadata().map_err(|error| WorkDirError::Io(directory.to_owned(), error))?;
        let owner = metadata.uid();
        let mode = metadata.mode();
        if owner != user && owner != 0 {
            return Err(WorkDirError::Foreign { path: directory.to_owned(), owner, user });
        }
        // Many systems give each user a group, which may write everywhere.
        let group_is_other = metadata.gid() != group && metadata.gid() != 0;
        let others_write = mode & OTHERS_WRITE != 0 || mode & GROUP_WRITES != 0 && group_is_other;
        let is_protected = directory != path && mode & STICKY != 0;
        if others_write && !is_protected {
            return Err(WorkDirError::Writable(directory.to_owned()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set_mode(path: &Path, mode: u32) {
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
    }

    #[test]
    fn a_directory_that_others_can_change_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().canonicalize().unwrap().join("parent/work");
        let open = || WorkDir::open(path.to_str().unwrap());
        assert_eq!(open().unwrap().path(), path);
        for (changed, mode, is_allowed) in [
            (path.as_path(), 0o775, true),
            (&path, 0o777, false),
            (&path, 0o1777, false),
            (&path, 0o700, true),
            (path.parent().unwrap(), 0o777, false),
            (path.parent().unwrap(), 0o1777, true),
        ] {
            set_mode(changed, mode);
            match open() {
                Ok(_) => assert!(is_allowed, "{mode:o}"),
                Err(WorkDirError::Writable(named)) => assert!(!is_allowed && named == changed, "{mode:o}"),
                Err(other) => panic!("{other}"),
            }
        }
    }

    #[test]
    fn a_directory_of_somebody_else_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().canonicalize().unwrap();
        let owner = geteuid().as_raw();
        let group = getegid().as_raw();
        assert!(check(&path, owner, group).is_ok());
        if owner == 0 {
            std::os::unix::fs::chown(&path, Some(65534), None).unwrap();
        }
        let refused = check(&path, owner + 1, group);
        assert!(matches!(refused, Err(WorkDirError::Foreign { path: named, .. }) if named == path));
    }

    #[test]
    fn a_link_that_changes_later_leads_nowhere_else() {
        let dir = tempfile::tempdir().unwrap();
        let link = dir.path().join("link");
        let target = dir.path().join("target");
        std::fs::create_dir(&target).unwrap();
        std::os::unix::fs::symlink(&target, &link).unwrap();
        assert_eq!(WorkDir::open(link.to_str().unwrap()).unwrap().path(), target.canonicalize().unwrap());
    }

    #[test]
    fn a_directory_whose_sockets_would_be_outside_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let opened = WorkDir::open(dir.path().join("a".repeat(100)).to_str().unwrap());
        assert!(matches!(opened, Err(WorkDirError::TooLong(_))), "{opened:?}");
    }
}
