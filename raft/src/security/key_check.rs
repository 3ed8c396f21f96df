//! Recognizes a missing or wrong key file before anything in the data directory changes. Opening the log already writes to it.
//!
//! The file `key-check` has an empty text for each key that has been active, sealed with that key.

use std::io;
use std::path::Path;

use crate::errors::OpenError;
use crate::format::codec::{self, CodecError};
use crate::format::secret_encryption::{Keyring, Sealed};
use crate::security::key_file::ClusterKeys;
use crate::storage::data_dir::DataDir;
use crate::storage::fs::{invalid, write_private};

const BOUND_TO: &str = "key-check";

/// Reads the key file; `None` if it does not exist.
pub(crate) fn load_keys(file: &Path) -> Result<Option<ClusterKeys>, OpenError> {
    ClusterKeys::load(file).map_err(|error| {
        let detail = match error.kind() {
            io::ErrorKind::InvalidData => {
                "is damaged: it needs the lines `active 1` and `1 <32 bytes in base64>`".to_owned()
            }
            _ => format!("cannot be read: {error}"),
        };
        OpenError::KeyUnusable { file: file.to_owned(), detail }
    })
}

/// Reads the keys of a directory that has data, and checks that they are the ones that have sealed it. Writes nothing.
pub(crate) fn load_matching_keys(dir: &DataDir, file: &Path) -> Result<ClusterKeys, OpenError> {
    let missing = || OpenError::KeyLost {
        path: dir.path().to_owned(),
        detail: format!("key file {} (store.raft.keyFile) is missing", file.display()),
    };
    let keys = load_keys(file)?.ok_or_else(missing)?;
    for sample in read_samples(dir).map_err(|error| OpenError::from_io(dir.path(), &dir.key_check(), error))? {
        let problem = match keys.current().open(&sample, BOUND_TO) {
            Ok(_) => continue,
            Err(CodecError::MissingKey(id)) => format!("lacks the key {id}"),
            Err(_) => format!("has another key {}", sample.key_id),
        };
        let detail = format!(
            "does not belong to the data in {}, because it {problem}: use the right file",
            dir.path().display()
        );
        return Err(OpenError::KeyUnusable { file: file.to_owned(), detail });
    }
    Ok(keys)
}

/// Notes that the active key seals data in this directory. Samples of keys that the ring lacks are dropped.
pub(crate) fn record_active_key(dir: &DataDir, ring: &Keyring) -> io::Result<()> {
    let stored = read_samples(dir)?;
    let mut samples = Vec::from_iter(stored.iter().filter(|sample| ring.open(sample, BOUND_TO).is_ok()).cloned());
    if samples.iter().all(|sample| sample.key_id != ring.active()) {
        samples.push(ring.seal(b"", BOUND_TO).map_err(invalid)?);
    }
    if samples == stored {
        return Ok(());
    }
    write_private(&dir.key_check(), &codec::encode(&samples).map_err(invalid)?)
}

/// A directory of an earlier release has no samples.
fn read_samples(dir: &DataDir) -> io::Result<Vec<Sealed>> {
    match std::fs::read(dir.key_check()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        bytes => codec::decode(&bytes?).map_err(invalid),
    }
}
