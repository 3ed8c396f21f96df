//! The secrets that a running replica shares with its group, and their files.

use std::io;
use std::sync::Arc;

use crate::format::secret_encryption::Keyring;
use crate::security::key_check::record_active_key;
use crate::security::key_file::ClusterKeys;
use crate::security::pki_file::PkiFile;
use crate::security::trust::Pki;
use crate::storage::data_dir::DataDir;

/// The sealing keys, the CA and the join secret.
pub(crate) struct Credentials {
    dir: Arc<DataDir>,
    keys: ClusterKeys,
    pki: Option<Pki>,
}

impl Credentials {
    pub(crate) fn new(dir: Arc<DataDir>, keys: ClusterKeys, pki: Option<Pki>) -> Self {
        Self { dir, keys, pki }
    }

    pub(crate) fn keys(&self) -> Arc<Keyring> {
        self.keys.current()
    }

    /// The CA and the join secret; `None` if this replica has never had a listener.
    pub(crate) fn pki(&self) -> Option<&Pki> {
        self.pki.as_ref()
    }

    pub(crate) fn pki_file(&self) -> PkiFile {
        PkiFile { path: self.dir.pki(), keys: self.keys() }
    }

    /// Adds sealing keys, and activates one of them.
    pub(crate) fn store_keys(&self, keys: Vec<(u32, [u8; 32])>, active: u32) -> io::Result<()> {
        let mut ring = (*self.keys()).clone();
        for (id, key) in keys {
            ring.insert(id, key);
        }
        ring.activate(active);
        self.keys.replace(ring)?;
        record_active_key(&self.dir, &self.keys())
    }

    /// Stores a join secret, unless this replica has a newer one.
    pub(crate) fn store_join_secret(&self, generation: u64, secret: [u8; 32]) -> io::Result<()> {
        let Some(pki) = self.pki() else { return Ok(()) };
        pki.take_secret(generation, secret, &self.pki_file()).map(drop)
    }

    /// Leaves the CA and the join secret on disk only under the active key. Afterwards, only a program that can read a sealed
    /// `cluster.pki` starts in this directory.
    pub(crate) fn seal_pki(&self) -> io::Result<()> {
        let Some(pki) = self.pki() else { return Ok(()) };
        pki.reseal(&self.pki_file())?;
        self.dir.remove_join_token()
    }
}
