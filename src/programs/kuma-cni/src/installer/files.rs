//! Files that others read at any moment: each is there as a whole, or as it was before, also after a power loss.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use tempfile::NamedTempFile;

/// Everybody may run it.
const PROGRAM_MODE: u32 = 0o755;

/// Replaces a file, unless it is the same already.
///
/// # Errors
/// When its directory cannot be written.
pub(super) fn write(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    if fs::read(path).is_ok_and(|current| current == content) {
        return Ok(());
    }
    let mut file = NamedTempFile::new_in(path.parent().unwrap_or(Path::new("/")))?;
    file.write_all(content)?;
    file.as_file().set_permissions(Permissions::from_mode(mode))?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}

/// Copies a program.
///
/// # Errors
/// When it cannot be read, or the other directory cannot be written.
pub(super) fn copy_program(from: &Path, to: &Path) -> io::Result<()> {
    let mut file = NamedTempFile::new_in(to.parent().unwrap_or(Path::new("/")))?;
    io::copy(&mut File::open(from)?, &mut file)?;
    file.as_file().set_permissions(Permissions::from_mode(PROGRAM_MODE))?;
    file.as_file().sync_all()?;
    file.persist(to)?;
    Ok(())
}

/// Deletes a file; one that does not exist is no error.
///
/// # Errors
/// When its directory cannot be written.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}
