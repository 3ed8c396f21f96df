//! The cache on disk: one protobuf message in a series of gzip members, which have checksums.
//!
//! Each resource type is a member, so only changed types are compressed again. The last member has the bootstrap, so a
//! truncated file is never valid.
//!
//! Every version of the format keeps this framing and the field `version`, so that older programs can tell it from damage.

use std::fs::{DirEntry, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use prost::Message;

pub(crate) const DIRECTORY: &str = "kuma-xds-cache";
const CONFIG: &str = "config.gz";
/// Where a file of a newer format is kept. It must not stay in its place: after the next upgrade, it would undo the changes since.
const NEWER_CONFIG: &str = "config.newer.gz";
/// Increases with each change that an older program would misread.
pub(super) const FORMAT_VERSION: u32 = 1;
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
    /// The version of the format. Release 0.3.0 writes version 1 without this field.
    #[prost(uint32, tag = "3")]
    pub(super) version: u32,
}

/// The part of [`CacheContent`] that all versions have.
#[derive(Message)]
struct CacheHeader {
    #[prost(uint32, tag = "3")]
    version: u32,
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

/// A gzip member of the file.
pub(crate) struct Section {
    pub(super) content: CacheContent,
    compressed: OnceLock<Vec<u8>>,
}

impl Section {
    pub(super) fn new(resources: TypeResources) -> Self {
        Self {
            content: CacheContent { types: vec![resources], ..CacheContent::default() },
            compressed: OnceLock::new(),
        }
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
    /// Whether the file that was read has a newer format, and is still in its place.
    is_newer: AtomicBool,
}

impl CacheFile {
    pub(super) fn new(work_dir: &Path) -> Self {
        Self { directory: work_dir.join(DIRECTORY), is_newer: AtomicBool::new(false) }
    }

    pub(super) fn path(&self) -> PathBuf {
        self.directory.join(CONFIG)
    }

    /// The content; `None` if there is no file. Of a newer format, it has only the version.
    pub(super) fn read(&self) -> io::Result<Option<CacheContent>> {
        let file = match File::open(self.path()) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        let mut encoded = Vec::new();
        MultiGzDecoder::new(file).read_to_end(&mut encoded)?;
        let CacheHeader { version } = CacheHeader::decode(encoded.as_slice())?;
        if version > FORMAT_VERSION {
            self.is_newer.store(true, Ordering::Relaxed);
            return Ok(Some(CacheContent { version, ..CacheContent::default() }));
        }
        Ok(Some(CacheContent::decode(encoded.as_slice())?))
    }

    /// Replaces the file atomically and durably. Returns its size in bytes.
    pub(super) fn write(&self, sections: &[Arc<Section>], manifest: Vec<u8>) -> io::Result<usize> {
        let mut bytes = sections.iter().map(|section| section.compressed()).collect::<io::Result<Vec<_>>>()?.concat();
        bytes.extend(compress(&CacheContent { types: Vec::new(), manifest, version: FORMAT_VERSION })?);
        if bytes.len() > LEN_MAX_IN_POD && machine::is_pod() {
            let remedy = "limit the destinations of this Pod with kuma.io/reachable-backends";
            return Err(io::Error::other(format!("it would have more than {LEN_MAX_IN_POD} bytes; {remedy}")));
        }
        private_files::create_dir(&self.directory)?;
        let directory = File::open(&self.directory)?;
        directory.lock()?;
        self.set_newer_aside()?;
        // A crash can leave a temporary file.
        let is_temporary = |entry: &DirEntry| entry.file_name() != CONFIG && entry.file_name() != NEWER_CONFIG;
        for entry in self.directory.read_dir()?.flatten().filter(is_temporary) {
            std::fs::remove_file(entry.path())?;
        }
        private_files::replace(&self.path(), &bytes)?;
        Ok(bytes.len())
    }

    /// Deletes the file durably. Returns whether it has deleted one.
    pub(super) fn delete(&self) -> io::Result<bool> {
        self.set_newer_aside()?;
        if !self.path().exists() {
            return Ok(false);
        }
        std::fs::remove_file(self.path())?;
        File::open(&self.directory)?.sync_all().map(|()| true)
    }

    fn set_newer_aside(&self) -> io::Result<()> {
        if self.is_newer.load(Ordering::Relaxed) && self.path().exists() {
            std::fs::rename(self.path(), self.directory.join(NEWER_CONFIG))?;
            File::open(&self.directory)?.sync_all()?;
        }
        self.is_newer.store(false, Ordering::Relaxed);
        Ok(())
    }
}
