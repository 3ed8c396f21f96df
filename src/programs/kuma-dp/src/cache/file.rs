//! The cache on disk: one protobuf message in a series of gzip members, which have checksums.
//!
//! Each resource type is a member, so only changed types are compressed again. The last member has the bootstrap, so a
//! truncated file is never valid.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use prost::Message;

pub(crate) const DIRECTORY: &str = "kuma-xds-cache";
const CONFIG: &str = "config.gz";
/// The kubelet evicts a Pod whose sidecar has more than 10 MB of files, and a write needs room for two versions.
const LEN_MAX_IN_POD: usize = 4_000_000;

/// The content of the file.
#[derive(Message)]
pub(super) struct CacheContent {
    #[prost(message, repeated, tag = "1")]
    pub(super) types: Vec<TypeResources>,
    /// The bootstrap and its origin, as JSON.
    #[prost(bytes = "vec", tag = "2")]
    pub(super) manifest: Vec<u8>,
}

/// The encoded `Resource` messages of one type.
#[derive(Clone, Message)]
pub(super) struct TypeResources {
    #[prost(string, tag = "1")]
    pub(super) type_url: String,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub(super) accepted: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    pub(super) unconfirmed: Vec<Bytes>,
}

/// One gzip member.
pub(crate) struct Section {
    pub(super) content: CacheContent,
    compressed: OnceLock<Vec<u8>>,
}

impl Section {
    pub(super) fn new(resources: TypeResources) -> Self {
        Self { content: CacheContent { types: vec![resources], manifest: Vec::new() }, compressed: OnceLock::new() }
    }

    fn compressed(&self) -> io::Result<&[u8]> {
        match self.compressed.get() {
            Some(known) => Ok(known),
            None => compress(&self.content).map(|new| self.compressed.get_or_init(|| new).as_slice()),
        }
    }
}

fn compress(content: &CacheContent) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(&content.encode_to_vec())?;
    encoder.finish()
}

/// The cache of a work directory. All methods block.
pub(super) struct CacheFile {
    directory: PathBuf,
}

impl CacheFile {
    pub(super) fn new(work_dir: &Path) -> Self {
        Self { directory: work_dir.join(DIRECTORY) }
    }

    pub(super) fn path(&self) -> PathBuf {
        self.directory.join(CONFIG)
    }

    /// The content; `None` if there is no file.
    pub(super) fn read(&self) -> io::Result<Option<CacheContent>> {
        let file = match File::open(self.path()) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        let mut encoded = Vec::new();
        MultiGzDecoder::new(file).read_to_end(&mut encoded)?;
        Ok(Some(CacheContent::decode(encoded.as_slice())?))
    }

    /// Replaces the file atomically and durably. Returns its size in bytes.
    pub(super) fn write(&self, sections: &[Arc<Section>], manifest: Vec<u8>) -> io::Result<usize> {
        let mut bytes = sections.iter().map(|section| section.compressed()).collect::<io::Result<Vec<_>>>()?.concat();
        bytes.extend(compress(&CacheContent { types: Vec::new(), manifest })?);
        if bytes.len() > LEN_MAX_IN_POD && crate::machine::is_pod() {
            let remedy = "limit the destinations of this Pod with kuma.io/reachable-backends";
            return Err(io::Error::other(format!("it would have more than {LEN_MAX_IN_POD} bytes; {remedy}")));
        }
        private_files::create_dir(&self.directory)?;
        let directory = File::open(&self.directory)?;
        directory.lock()?;
        // A crash can leave a temporary file.
        for entry in self.directory.read_dir()?.flatten().filter(|entry| entry.file_name() != CONFIG) {
            std::fs::remove_file(entry.path())?;
        }
        private_files::replace(&self.path(), &bytes)?;
        Ok(bytes.len())
    }

    /// Deletes the file durably. Returns whether it has deleted one.
    pub(super) fn delete(&self) -> io::Result<bool> {
        if !self.path().exists() {
            return Ok(false);
        }
        std::fs::remove_file(self.path())?;
        File::open(&self.directory)?.sync_all().map(|()| true)
    }
}
