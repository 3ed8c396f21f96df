//! What a backup reveals with and without its sealing key.
//!
//! MeshIdentities and MeshExternalServices are encrypted, because they may have an inline key. So that they survive the loss of
//! the sealing key, a backup also has an unencrypted copy of each, in which inline keys are redacted as in the history.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use model::defaults::security::build_generated_identity;
use model::envoy::quotes::REDACTED;
use model::kinds::references::{has_private_key, redact_inline_keys};
use model::{Key, Resource, Spec, registry};
use store::State;

use crate::format::codec::CodecError;
use crate::format::record::ResourceRecord;
use crate::format::secret_encryption::{Keyring, is_sealed, is_secret};
use crate::storage::fs::invalid;
use crate::storage::snapshot;

/// What a restore without the sealing key could not read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupLosses {
    /// The resources that are missing: all secrets, and the MeshExternalServices of a backup from before release 0.4.
    pub missing: Vec<Key>,
    /// The resources that are restored without their inline keys.
    pub redacted: Vec<Key>,
    /// The MeshIdentities of a backup from before release 0.4. Each now selects all proxies and generates its CA.
    pub replaced_identities: Vec<Key>,
}

/// Writes a backup, atomically.
pub(super) fn write(path: &Path, state: &State, keys: &Keyring) -> io::Result<()> {
    let sealed = state.iter().filter(|resource| is_sealed(resource.key.kind) && !is_secret(resource.key.kind));
    let copies: Vec<_> = sealed.filter_map(|resource| copy_redacted(resource)).collect();
    snapshot::write_backup(path, &copies, state, keys)
}

/// `None` if the spec may have a key in a place that is not known.
fn copy_redacted(resource: &Resource) -> Option<ResourceRecord> {
    let redacted = redact_inline_keys(resource).map(|json| Spec::unreadable(&json.to_string()));
    let spec = redacted.unwrap_or_else(|| resource.spec.clone());
    let is_safe = resource.spec::<()>().is_none() && !has_private_key(spec.json());
    is_safe.then(|| ResourceRecord::from_redacted(&Resource { spec, ..resource.clone() }))
}

/// Reads a whole backup. Fails with [`CodecError::MissingKey`] if `keys` are those of another group.
pub(super) fn read(path: &Path, keys: &Keyring) -> io::Result<State> {
    let (revision, records) = snapshot::read_records(path)?;
    // The checksums have matched, so only a wrong key keeps an encrypted record from being read.
    let decode = |record: ResourceRecord| {
        let sealing_key = record.sealing_key();
        record.resource(keys).map_err(|error| match (error, sealing_key) {
            (CodecError::Corrupted(_), Some(id)) => invalid(CodecError::MissingKey(id)),
            (error, _) => invalid(error),
        })
    };
    Ok(State::restore(revision, records.into_iter().map(decode).collect::<io::Result<Vec<_>>>()?))
}

/// Reads what is not encrypted.
pub(super) fn read_without_key(path: &Path) -> io::Result<(State, BackupLosses)> {
    let (revision, records) = snapshot::read_records(path)?;
    let mut resources = BTreeMap::<Key, Resource>::new();
    let mut losses = BackupLosses::default();
    for record in records {
        let key = record.key().map_err(invalid)?;
        let readable = match resources.get(&key) {
            _ if record.sealing_key().is_none() => record,
            Some(copy) => {
                losses.redacted.extend(copy.spec.json().contains(REDACTED).then_some(key));
                continue;
            }
            None if key.kind == registry::MESH_IDENTITY => {
                losses.replaced_identities.push(key.clone());
                // Without an identity, the mesh would lose mTLS.
                record.with_spec(&build_generated_identity().to_string())
            }
            None => {
                losses.missing.push(key);
                continue;
            }
        };
        resources.insert(key, readable.resource(&Keyring::default()).map_err(invalid)?);
    }
    Ok((State::restore(revision, resources.into_values()), losses))
}

#[cfg(test)]
mod tests {
    use model::{Labels, Timestamp};
    use serde_json::{Value, json};
    use store::Txn;

    use super::*;
    use crate::format::snapshot_file::SnapshotFile;

    const KEY: &str = "inline PRIVATE KEY";

    fn external_service(verification: &Value) -> Value {
        json!({"match": {"port": 80}, "tls": {"enabled": true, "verification": verification}})
    }

    #[test]
    fn without_its_key_a_backup_has_everything_but_secrets_and_inline_keys() {
        let secret = Key::new(registry::SECRET, "m", "secret");
        let identity = Key::new(registry::MESH_IDENTITY, "m", "spire");
        let [plain, inline] = ["plain", "inline"].map(|name| Key::new(registry::MESH_EXTERNAL_SERVICE, "m", name));
        let client_key = json!({"clientKey": {"type": "InsecureInline", "insecureInline": {"value": KEY}}});
        let mut txn = Txn::new();
        for (key, spec) in [
            (&secret, json!({"data": "aHVzaA=="})),
            (&identity, json!({"provider": {"type": "Spire"}})),
            (&plain, external_service(&json!({}))),
            (&inline, external_service(&client_key)),
        ] {
            txn = txn.put(key.clone(), Labels::new(), (key.kind.codec.decode)(spec).unwrap());
        }
        let mut state = State::new();
        state.apply(&txn, Timestamp::UNIX_EPOCH, 1).unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        let keys = Keyring::generate();
        write(file.path(), &state, &keys).unwrap();

        let text = String::from_utf8_lossy(&std::fs::read(file.path()).unwrap()).into_owned();
        assert!(!text.contains(KEY) && !text.contains("aHVzaA=="));
        assert!(read(file.path(), &keys).unwrap().iter().eq(state.iter()));
        let as_snapshot = snapshot::read(&SnapshotFile::open(file.path()).unwrap(), &keys).unwrap();
        assert!(as_snapshot.state.iter().eq(state.iter()), "earlier releases read it like this");

        let (restored, losses) = read_without_key(file.path()).unwrap();
        assert_eq!(restored.len(), 3);
        assert!([&identity, &plain].iter().all(|key| restored.get(key) == state.get(key)));
        assert_eq!(losses, BackupLosses { missing: vec![secret], redacted: vec![inline], ..BackupLosses::default() });
    }
}
