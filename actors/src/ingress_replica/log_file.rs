//! The on-disk log of an ingress replica. Each line contains the BLAKE3 hash of an entry, followed by the entry. The first
//! entry is a snapshot.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::PathBuf;

/// A new snapshot replaces the file when the appended entries exceed both the size of the snapshot and this many bytes.
const GROWTH_MIN: usize = 1 << 20;

pub(super) struct LogFile {
    pub(super) path: PathBuf,
    /// How many bytes may still be appended before a snapshot replaces the file. Zero after an error, because the file may then
    /// end with a partial line.
    room: usize,
}

impl LogFile {
    pub(super) fn at(path: PathBuf) -> Self {
        Self { path, room: 0 }
    }

    /// Reads the entries up to the first damaged one. A power loss can damage the last entry.
    pub(super) fn read(&self) -> io::Result<Vec<Vec<u8>>> {
        let content = match std::fs::read(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            content => content?,
        };
        let entry = |stored: &[u8]| {
            let json = stored.get(2 * blake3::OUT_LEN..stored.len() - 1).filter(|json| line(json) == stored);
            if json.is_none() {
                tracing::warn!(file = %self.path.display(), "the log of the replica has a damaged entry: ignoring that entry and all later ones");
            }
            json.map(<[u8]>::to_vec)
        };
        Ok(content.split_inclusive(|byte| *byte == b'\n').map_while(entry).collect())
    }

    /// Appends an entry, or replaces the file with a snapshot that includes it. Returns once the data is on disk.
    pub(super) fn append(&mut self, json: &[u8], snapshot: impl FnOnce() -> io::Result<Vec<u8>>) -> io::Result<()> {
        let Some(room) = std::mem::take(&mut self.room).checked_sub(json.len()) else {
            return self.replace(&snapshot()?);
        };
        let mut file = File::options().append(true).open(&self.path)?;
        file.write_all(&line(json))?;
        file.sync_data()?;
        self.room = room;
        Ok(())
    }

    /// Replaces the file atomically.
    pub(super) fn replace(&mut self, snapshot: &[u8]) -> io::Result<()> {
        self.room = 0;
        private_files::update(&self.path, &line(snapshot))?;
        self.room = snapshot.len().max(GROWTH_MIN);
        Ok(())
    }
}

fn line(json: &[u8]) -> Vec<u8> {
    [blake3::hash(json).to_hex().as_bytes(), json, b"\n"].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_is_cut_anywhere_has_its_complete_entries() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = LogFile::at(dir.path().join("log"));
        log.replace(b"one").unwrap();
        log.append(b"two", || panic!("there is room")).unwrap();
        let whole = std::fs::read(&log.path).unwrap();
        for len in 0..=whole.len() {
            std::fs::write(&log.path, &whole[..len]).unwrap();
            assert_eq!(log.read().unwrap(), [b"one", b"two"][..2 * len / whole.len()]);
        }
    }

    #[test]
    fn a_snapshot_follows_growth_and_errors() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = LogFile::at(dir.path().join("log"));
        let snapshot = || Ok(b"all".to_vec());
        log.replace(b"one").unwrap();
        log.append(&vec![b'x'; GROWTH_MIN + 1], snapshot).unwrap();
        assert_eq!(log.read().unwrap(), [b"all"]);
        std::fs::remove_file(&log.path).unwrap();
        log.append(b"lost", snapshot).unwrap_err();
        log.append(b"next", snapshot).unwrap();
        assert_eq!(log.read().unwrap(), [b"all"]);
    }
}
