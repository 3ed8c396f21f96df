//! Creates and opens files and directories that other users of the machine can neither read nor replace.
//!
//! In a shared directory such as `/tmp`, another user can create a file, link or directory at our path before we do, and then
//! read what we write. This crate rejects such paths, by the rules of Linux's optional `fs.protected_regular` and
//! `fs.protected_symlinks`.

use std::fs::{DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;

use nix::fcntl::OFlag;
use nix::unistd::geteuid;

/// The mode of a file that only its owner can read and write.
pub const OWNER_ONLY: u32 = 0o600;
const OTHERS_WRITE: u32 = 0o002;
const OTHERS_ALL: u32 = 0o007;
/// How many links Linux follows in one path.
const LINKS_MAX: usize = 40;

/// Creates or replaces a file with the mode [`OWNER_ONLY`].
///
/// # Errors
/// Those of [`create`], and of the disk.
pub fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    create(path, OWNER_ONLY)?.write_all(content)
}

/// Replaces the content of a file atomically and durably. It follows links, and keeps owner and mode. A new file gets
/// [`OWNER_ONLY`].
///
/// # Errors
/// Those of [`check`], and of the file system. The directory must be writable.
pub fn update(path: &Path, content: &[u8]) -> io::Result<()> {
    let former = path.metadata().ok();
    let target =
        if former.is_some() { check(path).and_then(|()| path.canonicalize()) } else { std::path::absolute(path) }?;
    let directory = target.parent().ok_or(ErrorKind::InvalidInput)?;
    check(directory)?;
    replace_with(&target, content, |file| {
        let Some(former) = former else { return Ok(()) };
        fchown(file, Some(former.uid()), Some(former.gid()))?;
        file.set_permissions(former.permissions())
    })
}

/// Replaces a file in one step, with the mode [`OWNER_ONLY`]. After a power failure it has the old or the new content.
/// A link at `path` is replaced, not followed.
///
/// # Errors
/// Those of the file system.
pub fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    replace_with(path, content, |_| Ok(()))
}

/// Like [`replace`]. `prepare` can set the mode and owner of the new file before it takes its place.
///
/// # Errors
/// Those of `prepare`, and of the file system.
pub fn replace_with(path: &Path, content: &[u8], prepare: impl FnOnce(&File) -> io::Result<()>) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let directory = path.parent().ok_or(ErrorKind::IsADirectory)?;
    let mut file = tempfile::Builder::new().permissions(Permissions::from_mode(OWNER_ONLY)).tempfile_in(directory)?;
    file.write_all(content)?;
    prepare(file.as_file())?;
    file.as_file().sync_all()?;
    file.persist(&path)?;
    File::open(directory)?.sync_all()
}

/// Opens an empty file for writing. An existing one keeps its rights, unless everybody has more than `mode` allows:
/// then it is replaced, because somebody may have it open.
///
/// # Errors
/// Those of [`open`].
pub fn create(path: &Path, mode: u32) -> io::Result<File> {
    let file = open(path, File::options().write(true).mode(mode))?;
    let metadata = file.metadata()?;
    // It may also be a terminal or a pipe.
    if metadata.is_file() {
        if metadata.mode() & OTHERS_ALL & !mode != 0 {
            let target = path.canonicalize()?;
            // A descriptor such as `/dev/stdout` was opened by the caller, who would not see a new file.
            if path.starts_with("/dev/stdout") || path.starts_with("/dev/fd") {
                file.set_permissions(Permissions::from_mode(mode))?;
            } else {
                return recreate(&target, &metadata, mode);
            }
        }
        file.set_len(0)?;
    }
    Ok(file)
}

/// Replaces a file by an empty one. If root does that, the owner stays.
fn recreate(path: &Path, former: &Metadata, mode: u32) -> io::Result<File> {
    std::fs::remove_file(path).map_err(|error| {
        let path = path.display();
        let text = format!("{path} is open to all users and cannot be replaced ({error}); run `chmod o= {path}`");
        io::Error::new(error.kind(), text)
    })?;
    let file = File::options().write(true).create_new(true).mode(mode).open(path)?;
    if geteuid().is_root() {
        fchown(&file, Some(former.uid()), Some(former.gid()))?;
    }
    Ok(file)
}

/// Opens a file, and creates it if it is missing.
///
/// # Errors
/// Those of [`check`], and of the file system.
pub fn open(path: &Path, options: &OpenOptions) -> io::Result<File> {
    let path = &std::path::absolute(path)?;
    path.parent().map_or(Ok(()), check)?;
    match options.clone().create_new(true).open(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => check(path).and_then(|()| options.open(path)),
        opened => opened,
    }
}

/// Reads a file whose path somebody else has chosen.
///
/// # Errors
/// [`ErrorKind::InvalidInput`] if it is a link, a device or a pipe, or has more than `len_max` bytes; and those of the file system.
pub fn read_regular(path: &Path, len_max: usize) -> io::Result<Vec<u8>> {
    let refused = |why: String| io::Error::new(ErrorKind::InvalidInput, why);
    let check = |metadata: Metadata| {
        metadata.is_file().then_some(()).ok_or_else(|| refused("it is not a regular file".to_owned()))
    };
    // Opening a device can have side effects, so the file type is checked before and after.
    check(path.symlink_metadata()?)?;
    let flags = OFlag::O_NONBLOCK | OFlag::O_NOFOLLOW | OFlag::O_NOCTTY;
    let file = OpenOptions::new().read(true).custom_flags(flags.bits()).open(path)?;
    check(file.metadata()?)?;
    let mut content = Vec::new();
    file.take(len_max as u64 + 1).read_to_end(&mut content)?;
    if content.len() > len_max {
        return Err(refused(format!("it is longer than {len_max} bytes")));
    }
    Ok(content)
}

/// Creates a directory and those above it, for their owner only, unless they exist.
///
/// # Errors
/// Those of [`check`], and of the file system.
pub fn create_dir(path: &Path) -> io::Result<()> {
    std::path::absolute(path)?.ancestors().find(|above| above.exists()).map_or(Ok(()), check)?;
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    check(path)
}

/// Checks an existing path, and the targets of its links.
///
/// # Errors
/// [`ErrorKind::PermissionDenied`] if another user has put a part of it into a directory where everybody can write.
pub fn check(path: &Path) -> io::Result<()> {
    let mut paths = vec![std::path::absolute(path)?];
    for _ in 0..LINKS_MAX {
        let Some(path) = paths.pop() else { return Ok(()) };
        // From the root down, so that nobody can replace a part after it was checked.
        let mut entry = std::path::PathBuf::from("/");
        for part in path.components().skip(1) {
            let directory = entry.metadata()?;
            entry.push(part);
            let metadata = entry.symlink_metadata()?;
            let owner = metadata.uid();
            if directory.mode() & OTHERS_WRITE != 0 && ![0, geteuid().as_raw(), directory.uid()].contains(&owner) {
                return Err(prepared(&entry, owner));
            }
            if directory.mode() & OTHERS_WRITE != 0 && !metadata.is_dir() && metadata.nlink() > 1 {
                let text = format!("{} is a hard link that another user may have made; remove it", entry.display());
                return Err(io::Error::new(ErrorKind::PermissionDenied, text));
            }
            // The links of `/proc`, to which `/dev/stdout` leads, are made by the kernel, and may name no path.
            if metadata.is_symlink() && !entry.starts_with("/proc") && !entry.starts_with("/dev/fd") {
                paths.push(entry.with_file_name(entry.read_link()?));
            }
        }
    }
    Err(nix::Error::ELOOP.into())
}

fn prepared(path: &Path, owner: u32) -> io::Error {
    let text = format!(
        "{} belongs to user {owner} and is in a directory where everybody can write; remove it, or choose another path",
        path.display()
    );
    io::Error::new(ErrorKind::PermissionDenied, text)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{lchown, symlink};

    use super::*;

    #[test]
    fn nothing_is_written_where_another_user_has_prepared_it() {
        if !geteuid().is_root() {
            return test_support::skip("only root can make files of other users");
        }
        let shared = tempfile::tempdir().unwrap();
        let at = |name| shared.path().join(name);
        fs::set_permissions(at(""), Permissions::from_mode(0o1777)).unwrap();
        fs::write(at("own"), "kept").unwrap();
        fs::write(at("file"), "").unwrap();
        fs::create_dir(at("directory")).unwrap();
        for (link, target) in [("link", "own"), ("dangling", "new"), ("own-link", "file"), ("here", ".")] {
            symlink(target, at(link)).unwrap();
        }
        for name in ["file", "directory", "link", "dangling", "here"] {
            lchown(at(name), Some(65534), None).unwrap();
        }
        fs::write(at("linked"), "").unwrap();
        fs::hard_link(at("linked"), at("hard")).unwrap();
        for name in ["hard", "file", "directory/key", "link", "dangling", "own-link", "here/own"] {
            assert_eq!(write(&at(name), b"secret").unwrap_err().kind(), ErrorKind::PermissionDenied, "{name}");
        }
        assert!(create_dir(&at("directory/data")).is_err() && create_dir(&at("here/")).is_err());
        assert!(!at("directory/data").exists());
        assert_eq!(fs::read(at("own")).unwrap(), b"kept");
    }

    #[test]
    fn a_file_that_root_replaces_keeps_its_owner() {
        if !geteuid().is_root() {
            return test_support::skip("only root can make files of other users");
        }
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        File::create(&path).unwrap().set_permissions(Permissions::from_mode(0o644)).unwrap();
        lchown(&path, Some(65534), None).unwrap();
        write(&path, b"secret").unwrap();
        let written = path.metadata().unwrap();
        assert_eq!((written.uid(), written.mode() & 0o777), (65534, OWNER_ONLY));
    }

    #[test]
    fn own_files_links_and_pipes_are_written() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name| dir.path().join(name);
        fs::write(at("old"), "a longer text").unwrap();
        fs::set_permissions(at("old"), Permissions::from_mode(0o644)).unwrap();
        symlink("old", at("link")).unwrap();
        let of_other_user = File::open(at("old")).unwrap();
        for (name, file) in [("new", "new"), ("link", "old")] {
            write(&at(name), b"secret").unwrap();
            assert_eq!(fs::read(at(file)).unwrap(), b"secret");
            assert_eq!(at(file).metadata().unwrap().mode() & 0o777, OWNER_ONLY);
        }
        assert_eq!(io::read_to_string(of_other_user).unwrap(), "a longer text");
        let (_reader, writer) = io::pipe().unwrap();
        write(Path::new(&format!("/dev/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&writer))), b"secret").unwrap();
    }
}
