//! Writes the log files of Envoy, which gets the path of a named pipe instead. Envoy itself would keep writing to a file that was
//! rotated, and cannot create files everywhere while it is confined.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use generation::Generation;
use logging::RepeatFilter;
use machine::files::make_pipe;
use rustix::fs::{CWD, Mode, OFlags, ResolveFlags, openat2};
use serde_json::Value;
use tokio::sync::oneshot;

use super::allow_list::{FileId, ResolvedPath, is_virtual};
use super::log_paths::replace_paths;

/// The mode with which Envoy creates a log.
const LOG_MODE: Mode = Mode::from_raw_mode(0o640);
/// The capacity of a pipe.
const CHUNK_LEN: usize = 64 << 10;
/// How long the last lines are waited for. A process that Envoy has started may keep a pipe open.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(5);

/// The logs of one Envoy. Clones share them. The default replaces no path.
#[derive(Clone, Default)]
pub struct LogFiles(Arc<Mutex<Option<LogPipes>>>);

struct LogPipes {
    /// Has the pipes, and is deleted with them.
    directory: PathBuf,
    protected: Vec<PathBuf>,
    /// By the path in the configuration; `None` if Envoy opens that. Like Envoy, this keeps a log until the process ends.
    known: BTreeMap<String, Option<LogPipe>>,
}

struct LogPipe {
    path: PathBuf,
    /// Keeps the copy from ending while Envoy has not opened the pipe.
    writer: File,
    /// Closes when everything is copied.
    copied: oneshot::Receiver<()>,
}

impl LogFiles {
    /// No log may be in the `protected` paths, which are absolute.
    pub(super) fn create(work_dir: &Path, protected: Vec<PathBuf>) -> Self {
        let directory = work_dir.join(format!("kuma-log-pipes-{}", Generation::current().inheritance.number));
        if let Err(error) = private_files::create_dir(&directory) {
            tracing::warn!(%error, "could not create {}, so Envoy may reject access logs", directory.display());
            return Self::default();
        }
        Self(Arc::new(Mutex::new(Some(LogPipes { directory, protected, known: BTreeMap::new() }))))
    }

    /// The directory of the pipes, to which Envoy must be able to write.
    pub(super) fn directory(&self) -> Option<PathBuf> {
        self.lock().as_ref().map(|pipes| pipes.directory.clone())
    }

    /// The xDS response to send to Envoy in place of `encoded`.
    pub fn edit_response(&self, encoded: Bytes) -> Bytes {
        let edited = self.lock().as_mut().and_then(|pipes| replace_paths(&encoded, &mut |path| pipes.replace(path)));
        edited.map_or(encoded, Bytes::from)
    }

    /// Replaces the path of the access log of Envoy's admin interface.
    pub fn edit_bootstrap(&self, bootstrap: &mut Value) {
        if let Some(Value::String(path)) = bootstrap.pointer_mut("/admin/accessLog/0/typedConfig/path")
            && let Some(pipe) = self.lock().as_mut().and_then(|pipes| pipes.replace(path))
        {
            *path = pipe;
        }
    }

    /// Waits for the last lines of an Envoy that has exited.
    pub async fn finish(&self) {
        let Some(mut pipes) = self.lock().take() else { return };
        let copies =
            std::mem::take(&mut pipes.known).into_values().flatten().map(|LogPipe { writer, copied, .. }| {
                drop(writer);
                copied
            });
        if tokio::time::timeout(LAST_LINES_TIMEOUT, futures::future::join_all(copies)).await.is_err() {
            tracing::warn!("timed out while writing the log files of Envoy, so their last lines may be missing");
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<LogPipes>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl LogPipes {
    /// The path of the pipe for a log. Without one, Envoy opens the file, or rejects its configuration and names the file.
    fn replace(&mut self, configured: &str) -> Option<String> {
        if !self.known.contains_key(configured) {
            let path = std::path::absolute(configured).ok()?;
            let target = ResolvedPath::new(&path).target;
            let pipe =
                if is_virtual(&path) || is_virtual(&target) || target.metadata().is_ok_and(|file| !file.is_file()) {
                    None
                } else {
                    let log =
                        |error: &anyhow::Error| tracing::warn!(path = configured, "could not open a log: {error:#}");
                    Some(self.start_copy(target).inspect_err(log).ok()?)
                };
            self.known.insert(configured.to_owned(), pipe);
        }
        self.known.get(configured)?.as_ref()?.path.to_str().map(str::to_owned)
    }

    fn start_copy(&self, target: PathBuf) -> Result<LogPipe> {
        // A link among the protected paths may lead elsewhere by now, so they are resolved each time.
        let own = Vec::from_iter(target.ancestors().filter_map(FileId::read));
        let is_protected = self.protected.iter().any(|path| {
            target.starts_with(ResolvedPath::new(path).target) || FileId::read(path).is_some_and(|it| own.contains(&it))
        });
        anyhow::ensure!(!is_protected, "the path belongs to kuma-dp; choose another one in the policy");
        let file = open_log(&target)?;
        let path = self.directory.join(self.known.len().to_string());
        make_pipe(&path)?;
        let writer = File::options().read(true).write(true).open(&path)?;
        let reader = File::open(&path)?;
        let (copying, copied) = oneshot::channel();
        std::thread::Builder::new().name("log-file".to_owned()).spawn(move || {
            copy(reader, file, &target);
            drop(copying);
        })?;
        Ok(LogPipe { path, writer, copied })
    }
}

impl Drop for LogPipes {
    fn drop(&mut self) {
        std::fs::remove_dir_all(&self.directory).ok();
    }
}

/// Opens a resolved path. A link that has appeared in it since could lead to a protected file.
fn open_log(path: &Path) -> std::io::Result<File> {
    let flags = OFlags::WRONLY | OFlags::APPEND | OFlags::CREATE | OFlags::NONBLOCK | OFlags::CLOEXEC;
    Ok(openat2(CWD, path, flags, LOG_MODE, ResolveFlags::NO_SYMLINKS)?.into())
}

/// Copies until the pipe has no writer. Each line goes to the file that is at `path` then, so the log can be rotated.
fn copy(mut pipe: File, mut file: File, path: &Path) {
    let mut chunk = vec![0; CHUNK_LEN];
    let mut logged = RepeatFilter::default();
    let mut is_line_complete = true;
    loop {
        let len = match pipe.read(&mut chunk) {
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Ok(0) | Err(_) => return,
            Ok(len) => len,
        };
        if std::mem::replace(&mut is_line_complete, chunk[..len].ends_with(b"\n")) {
            file = open_log(path).unwrap_or(file);
        }
        if let Err(error) = file.write_all(&chunk[..len])
            && logged.allows(&error.to_string())
        {
            tracing::warn!(%error, "could not write to the log {}", path.display());
        }
    }
}
