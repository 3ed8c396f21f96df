//! The file with the sealing keys, which encrypt stored secrets. The file is in the data directory, unless the operator
//! configures another path. There it may be read-only, so it is written only when its keys must change.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arc_swap::ArcSwap;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::format::codec::CodecError;
use crate::format::secret_encryption::Keyring;
use crate::storage::fs::{invalid, write_private};

/// The current keyring, backed by the key file. Clones share the keyring.
#[derive(Clone, Debug)]
pub(crate) struct ClusterKeys {
    ring: Arc<ArcSwap<Keyring>>,
    path: Arc<PathBuf>,
}

impl ClusterKeys {
    /// Reads the key file; `None` if it does not exist.
    pub(crate) fn load(path: &Path) -> io::Result<Option<Self>> {
        let text = match text_files::read(path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        let ring = parse(&text).ok_or_else(|| invalid(CodecError::Corrupted("the key file is damaged".to_owned())))?;
        Ok(Some(Self::with(path, ring)))
    }

    /// Creates a key file.
    pub(crate) fn create(path: &Path, ring: Keyring) -> io::Result<Self> {
        let keys = Self::with(path, ring);
        keys.save(&keys.current())?;
        Ok(keys)
    }

    fn with(path: &Path, ring: Keyring) -> Self {
        Self { ring: Arc::new(ArcSwap::from_pointee(ring)), path: Arc::new(path.to_owned()) }
    }

    pub(crate) fn current(&self) -> Arc<Keyring> {
        self.ring.load_full()
    }

    /// Replaces the keyring. The file is written before the new keys are used.
    pub(crate) fn replace(&self, ring: Keyring) -> io::Result<()> {
        self.save(&ring).map_err(|error| {
            let remedy = "if the file is read-only, add a key to it by hand, as docs/operate/backup.md describes";
            io::Error::new(error.kind(), format!("could not write {}: {error}; {remedy}", self.path.display()))
        })?;
        self.ring.store(Arc::new(ring));
        Ok(())
    }

    fn save(&self, ring: &Keyring) -> io::Result<()> {
        let mut text = format!("active {}\n", ring.active());
        for (id, key) in ring.keys() {
            text.push_str(&format!("{id} {}\n", STANDARD.encode(key)));
        }
        write_private(&self.path, text.as_bytes())
    }
}

/// Parses the key file: a line `active <ID>`, and a line `<ID> <key in base64>` for each key.
fn parse(text: &str) -> Option<Keyring> {
    let mut ring = Keyring::default();
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        match line.trim().split_once(' ')? {
            ("active", id) => ring.activate(id.parse().ok()?),
            (id, key) => ring.insert(id.parse().ok()?, STANDARD.decode(key).ok()?.try_into().ok()?),
        }
    }
    ring.is_usable().then_some(ring)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_survive_a_reload_and_are_private() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cluster.keys");
        assert!(ClusterKeys::load(&path).unwrap().is_none());
        let keys = ClusterKeys::create(&path, Keyring::generate()).unwrap();
        let mut ring = (*keys.current()).clone();
        let added = ring.add();
        ring.activate(added);
        keys.replace(ring.clone()).unwrap();
        assert_eq!(*ClusterKeys::load(&path).unwrap().unwrap().current(), ring);
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn a_damaged_key_file_is_refused() {
        for text in ["", "1", "1 xyz", "x AAAA", "active 1"] {
            assert!(parse(text).is_none(), "{text:?}");
        }
    }
}
