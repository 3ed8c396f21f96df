//! Files, pipes and sockets that only the user of kuma-dp may use, whatever the umask.

use std::fs::{File, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, Result};
use nix::sys::stat::Mode;
use tokio::net::UnixListener;

/// Read and write for the owner, nothing for others.
pub const PRIVATE: u32 = 0o600;

/// Writes a file, in place of one that is there: readers who had that open see nothing of the new one.
///
/// # Errors
/// When the directory cannot be written.
pub fn write(path: &Path, content: &[u8]) -> Result<()> {
    private_files::replace(path, content).with_context(|| format!("could not write {}", path.display()))
}

/// Like [`write`], for a file that is generated at each start. On a full disk, it takes the space of the previous version.
pub fn write_generated(path: &Path, content: &[u8]) -> Result<()> {
    let is_full = |error: &std::io::Error| matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded);
    // Removing the file would free nothing while the Landlock rules of the previous Envoy refer to it.
    let truncate = || File::options().write(true).truncate(true).open(path);
    match write(path, content) {
        Err(error) if error.downcast_ref().is_some_and(is_full) && truncate().is_ok() => write(path, content),
        written => written,
    }
}

/// Like [`write`], for a file that everybody may read.
pub fn write_public(path: &Path, content: &[u8]) -> Result<()> {
    private_files::replace_with(path, content, |file| file.set_permissions(Permissions::from_mode(0o644)))
        .with_context(|| format!("could not write {}", path.display()))
}

/// Makes a named pipe, in place of what is there.
///
/// # Errors
/// When the directory cannot be written.
pub fn make_pipe(path: &Path) -> Result<()> {
    match std::fs::remove_file(path) {
        Ok(()) => {}
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(error).with_context(|| format!("could not remove {}", path.display())),
    }
    nix::unistd::mkfifo(path, Mode::from_bits_truncate(PRIVATE))
        .with_context(|| format!("could not make the pipe {}", path.display()))
}

/// Listens on a socket, in place of what is there.
///
/// The system gives a new socket the mode that the umask leaves. So it is made in a directory that nobody else
/// can enter, and moved to its place when its mode is right.
///
/// # Errors
/// When the directory cannot be written, or a directory is in the place of the socket.
pub fn listen(path: &Path) -> Result<UnixListener> {
    let make = || -> std::io::Result<UnixListener> {
        let private = Permissions::from_mode(0o700);
        let room = tempfile::Builder::new().prefix(".").permissions(private).tempdir_in(directory(path))?;
        let made = room.path().join("s");
        let listener = UnixListener::bind(&made)?;
        std::fs::set_permissions(&made, Permissions::from_mode(PRIVATE))?;
        std::fs::rename(&made, path)?;
        Ok(listener)
    };
    make().with_context(|| format!("could not listen on {}", path.display()))
}

fn directory(path: &Path) -> &Path {
    path.parent().filter(|directory| !directory.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn what_is_there_is_replaced_and_private() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let mode = || std::fs::metadata(&path).unwrap().permissions().mode() & 0o777;
        std::fs::write(&path, "open to all").unwrap();
        std::fs::set_permissions(&path, Permissions::from_mode(0o666)).unwrap();
        write(&path, b"secret").unwrap();
        assert_eq!((std::fs::read(&path).unwrap().as_slice(), mode()), (b"secret".as_slice(), PRIVATE));
        make_pipe(&path).unwrap();
        assert_eq!(mode(), PRIVATE);
        let listener = listen(&path).unwrap();
        assert_eq!(mode(), PRIVATE);
        let (connected, accepted) = tokio::join!(tokio::net::UnixStream::connect(&path), listener.accept());
        assert!(connected.is_ok() && accepted.is_ok());
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1, "nothing is left behind");
    }
}
