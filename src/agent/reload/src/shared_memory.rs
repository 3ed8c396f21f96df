//! The file in `/dev/shm` that Envoy needs for hot restarts. Each Envoy gets its own: one that fails while it starts leaves a flag
//! there, which would refuse all later ones.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use machine::files::PRIVATE;

/// Envoy multiplies the base id by this, and adds the epoch to get the number in the name of a socket.
pub(crate) const ID_SCALE: u32 = 10;
const BASE_ID_MAX: u32 = i32::MAX.unsigned_abs() / ID_SCALE;

/// Deletes the file when it is dropped. Envoy opens it only at its start.
pub(crate) struct SharedMemory {
    pub(crate) base_id: u32,
    path: PathBuf,
    file: File,
}

impl SharedMemory {
    /// Reserves a random base id.
    pub(crate) fn create() -> Result<Self> {
        let base_id = uuid::Uuid::new_v4().as_fields().0 % BASE_ID_MAX;
        let path = PathBuf::from(format!("/dev/shm/envoy_shared_memory_{}", base_id * ID_SCALE));
        let file = File::options().write(true).create_new(true).mode(PRIVATE).open(&path);
        let mut memory = Self { base_id, path, file: file.context("could not write to /dev/shm")? };
        // Envoy would crash if there were no room for a page.
        memory.file.write_all(&[0]).context("could not write to /dev/shm")?;
        Ok(memory)
    }

    /// Writes what the first Envoy would have: the size and version of `SharedMemory` in `source/server/hot_restart_impl.h`.
    /// Zeros are unlocked mutexes and cleared flags.
    pub(crate) async fn initialize(&self, envoy: &Path) -> Result<()> {
        let output =
            tokio::process::Command::new(envoy).arg("--hot-restart-version").kill_on_drop(true).output().await?;
        let text = String::from_utf8_lossy(&output.stderr);
        let parse = |(version, size): (&str, &str)| version.parse::<u64>().ok().zip(size.parse::<u64>().ok());
        let numbers = text.lines().last().and_then(|line| line.split_once('.')).and_then(parse);
        let (version, size) = numbers.with_context(|| {
            format!(
                "{} --hot-restart-version has printed no version ({}): {}",
                envoy.display(),
                output.status,
                text.trim()
            )
        })?;
        std::fs::write(&self.path, [size, version].map(u64::to_ne_bytes).concat())?;
        Ok(self.file.set_len(size)?)
    }
}

impl Drop for SharedMemory {
    fn drop(&mut self) {
        std::fs::remove_file(&self.path).ok();
    }
}
