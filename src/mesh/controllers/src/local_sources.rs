//! Files and environment variables of this machine that resources may name: `File` and `EnvVar` sources.
//!
//! The API checks who may write such a resource. Here the author does not matter: only regular files below one
//! configured directory are read, and errors do not reveal which other files exist. Files are read on separate threads,
//! because a file on a network share may never answer.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use settings::{SettingsTree, keys};
use tokio::time::Instant;
use tracing::warn;

/// Maximum size of a file, in bytes.
pub(crate) const FILE_LEN_MAX: usize = 64 * 1024;
/// How long a caller waits for a file.
const DEADLINE: Duration = Duration::from_millis(500);
/// How long the content of a file is cached.
const FRESH: Duration = Duration::from_secs(5);
/// Maximum number of cached files, and so of threads that can hang.
const FILES_LEN_MAX: usize = 64;
/// Prefix of the control plane's own settings, which may contain passwords.
const OWN_VARIABLES: &str = "KUMA_";

/// Reads files and variables that resources name. Clones share what was read.
#[derive(Clone, Debug, Default)]
pub struct LocalSources {
    /// `general.dataSourceDirectory`; without it no file is read.
    directory: Option<Arc<Path>>,
    files: Arc<Files>,
}

#[derive(Debug, Default)]
struct Files {
    known: Mutex<BTreeMap<PathBuf, File>>,
    /// A file was read.
    read: Condvar,
}

#[derive(Clone, Debug)]
enum File {
    /// A thread has been reading it since this time.
    Reading(Instant),
    /// The file was read at this time; `None` if it cannot be used.
    Read(Instant, Option<Arc<[u8]>>),
}

impl LocalSources {
    /// Reads `general.dataSourceDirectory`.
    pub fn from_tree(tree: &SettingsTree) -> Self {
        match tree.get(keys::GENERAL_DATA_SOURCE_DIRECTORY) {
            "" => Self::default(),
            directory => Self::below(directory),
        }
    }

    /// Reads files below `directory` only.
    pub fn below(directory: impl Into<PathBuf>) -> Self {
        Self { directory: Some(directory.into().into()), files: Arc::default() }
    }

    /// Whether files are read at all.
    pub fn reads_files(&self) -> bool {
        self.directory.is_some()
    }

    /// The content of a file; `None` when it may not or cannot be read. Waits half a second at most.
    pub fn file(&self, path: &str) -> Option<Arc<[u8]>> {
        let directory = self.directory.clone()?;
        let path = PathBuf::from(path);
        let mut known = self.files.lock();
        let now = Instant::now();
        let must_read = match known.get(&path) {
            Some(File::Read(at, _)) => now.duration_since(*at) > FRESH,
            Some(File::Reading(_)) => false,
            None => true,
        };
        if must_read {
            known.retain(|_, file| match file {
                File::Reading(_) => true,
                File::Read(at, _) => now.duration_since(*at) <= FRESH,
            });
            if known.len() >= FILES_LEN_MAX {
                warn!(path = %path.display(), "too many files of resources do not answer; this one is not read");
                return None;
            }
            known.insert(path.clone(), File::Reading(now));
            let files = Arc::clone(&self.files);
            let path = path.clone();
            std::thread::Builder::new()
                .name("data-source".to_owned())
                .spawn(move || files.read(&directory, path))
                .ok()?;
        }
        self.files.wait(known, &path)
    }

    /// The value of an environment variable; `None` when it is not defined or the control plane's own.
    pub fn variable(&self, name: &str) -> Option<String> {
        if name.starts_with(OWN_VARIABLES) { None } else { std::env::var(name).ok() }
    }
}

impl Files {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<PathBuf, File>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read(&self, directory: &Path, path: PathBuf) {
        let content = read(directory, &path);
        if let Err(error) = &content {
            warn!(path = %path.display(), %error, "a file that a resource names cannot be used");
        }
        self.lock().insert(path, File::Read(Instant::now(), content.ok().map(Arc::from)));
        self.read.notify_all();
    }

    /// Waits for a file that is being read. Callers that come later do not extend the wait.
    fn wait(&self, mut known: MutexGuard<'_, BTreeMap<PathBuf, File>>, path: &Path) -> Option<Arc<[u8]>> {
        loop {
            let since = match known.get(path)? {
                File::Read(_, content) => return content.clone(),
                File::Reading(since) => *since,
            };
            let left = DEADLINE.checked_sub(since.elapsed())?;
            known = self.read.wait_timeout(known, left).unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

/// Reads a regular file below a directory. Links may lead elsewhere in the directory, as those of mounted
/// Kubernetes secrets do, but not out of it.
fn read(directory: &Path, path: &Path) -> io::Result<Vec<u8>> {
    let real = path.canonicalize()?;
    if !real.starts_with(directory.canonicalize()?) {
        return Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            format!("it is not below {}", directory.display()),
        ));
    }
    private_files::read_regular(&real, FILE_LEN_MAX)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use nix::sys::stat::Mode;
    use nix::unistd::mkfifo;

    use super::*;

    #[test]
    fn only_regular_files_of_the_directory_are_read() {
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("sources");
        std::fs::create_dir(&directory).unwrap();
        let at = |name: &str| directory.join(name).display().to_string();
        std::fs::write(at("ca.pem"), "certificate").unwrap();
        std::fs::write(at("long"), vec![b'x'; FILE_LEN_MAX + 1]).unwrap();
        std::fs::write(root.path().join("outside"), "secret").unwrap();
        mkfifo(directory.join("fifo").as_path(), Mode::S_IRWXU).unwrap();
        symlink("ca.pem", at("link")).unwrap();
        symlink("../outside", at("escape")).unwrap();
        symlink("/dev/zero", at("zero")).unwrap();
        let sources = LocalSources::below(&directory);
        for (path, expected) in [
            (at("ca.pem"), Some("certificate")),
            (at("link"), Some("certificate")),
            (at("long"), None),
            (at("fifo"), None),
            (at("escape"), None),
            (at("zero"), None),
            (at("missing"), None),
            (at("../outside"), None),
            (at(""), None),
            (root.path().join("outside").display().to_string(), None),
            ("/dev/zero".to_owned(), None),
            ("/dev/ptmx".to_owned(), None),
        ] {
            assert_eq!(sources.file(&path).as_deref(), expected.map(str::as_bytes), "{path}");
        }
        assert_eq!(LocalSources::default().file(&at("ca.pem")), None);
    }

    #[test]
    fn a_file_that_never_answers_is_waited_for_once() {
        let sources = LocalSources::below("/");
        let path = PathBuf::from("/hangs");
        let asked = Instant::now().checked_sub(DEADLINE).unwrap();
        sources.files.lock().insert(path, File::Reading(asked));
        // It returns although nobody will ever say that the file was read.
        assert_eq!(sources.file("/hangs"), None);
    }

    #[test]
    fn settings_of_the_control_plane_are_no_source() {
        let sources = LocalSources::default();
        assert!(sources.variable("PATH").is_some());
        assert_eq!(sources.variable("KUMA_STORE_POSTGRES_PASSWORD"), None);
    }
}
