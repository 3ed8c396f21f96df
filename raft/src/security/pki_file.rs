//! The file `cluster.pki`. It is sealed, because whoever has the group's CA or join secret can join and get the sealing keys.
//!
//! Releases before 0.4 wrote it as plain text, and cannot read a sealed one.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use crate::format::codec::{self, CodecError};
use crate::format::secret_encryption::{Keyring, Sealed};
use crate::storage::fs::{invalid, write_private};

const BOUND_TO: &str = "cluster.pki";

/// Where the file is, and the keys that seal it.
#[derive(Debug)]
pub(crate) struct PkiFile {
    pub(crate) path: PathBuf,
    pub(crate) keys: Arc<Keyring>,
}

/// The content of the file.
pub(super) struct StoredPki {
    pub(super) text: String,
    /// `None` if it is not sealed.
    pub(super) key_id: Option<u32>,
}

impl PkiFile {
    /// Returns `None` if the file does not exist.
    pub(super) fn read(&self) -> io::Result<Option<StoredPki>> {
        let bytes = match std::fs::read(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            bytes => bytes?,
        };
        // A record begins with the number of its format, and the text with base64.
        let (text, key_id) = if bytes.first().is_some_and(u8::is_ascii_graphic) {
            (bytes, None)
        } else {
            let sealed: Sealed = codec::decode(&bytes).map_err(|error| match error {
                CodecError::Corrupted(_) => self.damaged(),
                error => invalid(error),
            })?;
            (self.keys.open(&sealed, BOUND_TO).map_err(invalid)?, Some(sealed.key_id))
        };
        Ok(Some(StoredPki { text: String::from_utf8(text).map_err(|_| self.damaged())?, key_id }))
    }

    pub(super) fn write(&self, text: &str) -> io::Result<()> {
        let sealed = self.keys.seal(text.as_bytes(), BOUND_TO).map_err(invalid)?;
        write_private(&self.path, &codec::encode(&sealed).map_err(invalid)?)
    }

    pub(super) fn damaged(&self) -> io::Error {
        invalid(CodecError::Corrupted(format!("{} is damaged", self.path.display())))
    }
}
