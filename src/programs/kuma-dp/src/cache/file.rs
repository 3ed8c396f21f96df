//! The cache on disk: one protobuf message in a series of gzip members, which have checksums.
//!
//! Each resource type is a member, so only changed types are compressed again. The last member has the bootstrap, so a
//! truncated file is never valid.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use prost::Message;

const DIRECTORY: &str = "kuma-xds-cache";
const CONFIG: &str = "config.gz";
/// Locked by the newest process that has written the cache. During a hot restart there are two.
const WRITER_LOCK: &str = "writer.lock";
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
    writer_lock: OnceLock<File>,
}

impl CacheFile {
    pub(super) fn new(work_dir: &Path) -> Self {
        Self { directory: work_dir.join(DIRECTORY), writer_lock: OnceLock::new() }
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

    /// Replaces the file atomically and durably, unless a newer process writes it. Returns its size in bytes.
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
        if self.writer_lock.get().is_none() {
            self.take_over()?;
        }
        if !self.has_other_writer() {
            private_files::replace(&self.path(), &bytes)?;
        }
        Ok(bytes.len())
    }

    /// Deletes the file durably, unless another process writes it. Returns whether it has deleted one.
    pub(super) fn delete(&self) -> io::Result<bool> {
        if !self.path().exists() || self.has_other_writer() {
            return Ok(false);
        }
        std::fs::remove_file(self.path())?;
        File::open(&self.directory)?.sync_all().map(|()| true)
    }

    /// Replaces the lock of the previous writer, and deletes the temporary files that a crash has left.
    fn take_over(&self) -> io::Result<()> {
        for entry in self.directory.read_dir()?.flatten().filter(|entry| entry.file_name() != CONFIG) {
            std::fs::remove_file(entry.path())?;
        }
        let lock = private_files::create(&self.directory.join(WRITER_LOCK), private_files::OWNER_ONLY)?;
        lock.lock()?;
        self.writer_lock.get_or_init(|| lock);
        Ok(())
    }

    fn has_other_writer(&self) -> bool {
        let Ok(current) = File::open(self.directory.join(WRITER_LOCK)) else { return false };
        let inode = |file: &File| file.metadata().ok().map(|metadata| metadata.ino());
        self.writer_lock.get().and_then(inode) != inode(&current) && current.try_lock_shared().is_err()
    }
}
