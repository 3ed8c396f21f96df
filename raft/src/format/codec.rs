//! The encoding of records, on disk and between replicas. Only this module uses bincode.
//!
//! A record is `format (1 byte) | xxh3-64 of the body (8 bytes, little endian) | body`. The format byte is also the
//! seed of the hash, so that a flipped bit in the format byte is detected. The body is bincode with fixed-width
//! little-endian integers. Records are structs without serde attributes. Resource specs are embedded as JSON text,
//! because bincode cannot encode self-describing values.

use bincode::Options;
use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The version of the record format that this build reads and writes. Replicas announce this version in their status
/// reports. A later release can therefore wait until all members can read a new format before it writes that format.
pub(crate) const FORMAT: u8 = 1;

const NEWER: &str = "written by a newer version";

/// Maximum size of a record. The limit also bounds the memory that the decoder allocates if a length field is
/// corrupted.
pub(crate) const RECORD_BYTES_MAX: u64 = 64 * 1024 * 1024;

const HEAD_BYTES: usize = 9;

/// Why a record could not be written or read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CodecError {
    /// A newer version wrote the record.
    #[error("{NEWER} (format {found}, this one reads up to {reads})")]
    Newer {
        /// The format of the record.
        found: u8,
        /// The newest format that this version can read.
        reads: u8,
    },
    /// A resource kind that this version does not know.
    #[error("{NEWER} (unknown resource kind {0})")]
    UnknownKind(String),
    /// This replica does not have the encryption key with this ID. Either the key was created on another replica and
    /// has not arrived here, or the key file was lost.
    #[error("sealed with key {0}, which this replica does not have")]
    MissingKey(u32),
    #[error("corrupted: {0}")]
    Corrupted(String),
    #[error("larger than {RECORD_BYTES_MAX} bytes")]
    TooLarge,
}

fn options() -> impl Options {
    bincode::DefaultOptions::new().with_fixint_encoding().with_limit(RECORD_BYTES_MAX).reject_trailing_bytes()
}

/// Encodes a record.
///
/// # Errors
/// [`CodecError::TooLarge`].
pub(crate) fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, CodecError> {
    let body_bytes = options().serialized_size(value).map_err(|_| CodecError::TooLarge)?;
    let mut record = Vec::with_capacity(HEAD_BYTES + usize::try_from(body_bytes).map_err(|_| CodecError::TooLarge)?);
    record.resize(HEAD_BYTES, FORMAT);
    options().serialize_into(&mut record, value).map_err(|_| CodecError::TooLarge)?;
    let checksum = checksum(FORMAT, &record[HEAD_BYTES..]);
    record[1..HEAD_BYTES].copy_from_slice(&checksum.to_le_bytes());
    Ok(record)
}

/// Makes a record from a body that is already encoded.
pub(crate) fn frame(body: &[u8]) -> Vec<u8> {
    [&[FORMAT], checksum(FORMAT, body).to_le_bytes().as_slice(), body].concat()
}

fn checksum(format: u8, body: &[u8]) -> u64 {
    xxh3_64_with_seed(body, u64::from(format))
}

/// Decodes a record.
///
/// # Errors
/// [`CodecError::Newer`] and [`CodecError::Corrupted`].
pub(crate) fn decode<T: DeserializeOwned>(record: &[u8]) -> Result<T, CodecError> {
    let Some((&format, rest)) = record.split_first() else {
        return Err(CodecError::Corrupted("empty record".to_owned()));
    };
    if format > FORMAT {
        return Err(CodecError::Newer { found: format, reads: FORMAT });
    }
    let Some((expected, body)) = rest.split_first_chunk::<8>() else {
        return Err(CodecError::Corrupted("truncated record".to_owned()));
    };
    if format == 0 || checksum(format, body) != u64::from_le_bytes(*expected) {
        return Err(CodecError::Corrupted("checksum does not match".to_owned()));
    }
    options().deserialize(body).map_err(|e| CodecError::Corrupted(e.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_has_these_bytes() {
        let record = encode(&(7u64, "ab".to_owned(), Some(1u32))).unwrap();
        assert_eq!(record[0], 1);
        assert_eq!(
            &record[9..],
            [7, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, b'a', b'b', 1, 1, 0, 0, 0].as_slice()
        );
        assert_eq!(decode::<(u64, String, Option<u32>)>(&record).unwrap(), (7, "ab".to_owned(), Some(1)));
    }

    #[test]
    fn every_flipped_bit_and_every_truncation_is_detected() {
        let record = encode(&(7u64, vec![1u8, 2, 3])).unwrap();
        for byte in 0..record.len() {
            for bit in 0..8 {
                let mut bad = record.clone();
                bad[byte] ^= 1 << bit;
                assert!(decode::<(u64, Vec<u8>)>(&bad).is_err(), "byte {byte} bit {bit}");
            }
            assert!(decode::<(u64, Vec<u8>)>(&record[..byte]).is_err(), "cut at {byte}");
        }
    }

    #[test]
    fn a_newer_format_is_not_reported_as_damage() {
        let mut record = encode(&1u64).unwrap();
        record[0] = FORMAT + 1;
        assert_eq!(decode::<u64>(&record), Err(CodecError::Newer { found: FORMAT + 1, reads: FORMAT }));
    }
}
