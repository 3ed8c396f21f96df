//! The flags by which kuma-dp tells `kuma-dp exec-envoy` which files Envoy must not use.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;

/// A directory stands for everything below it. Without a work directory, Envoy is not confined.
#[derive(Clone, Debug, Default, Args)]
pub struct ConfinementFlags {
    /// Where Envoy replaces its sockets
    #[arg(long)]
    pub(crate) work_dir: Option<PathBuf>,
    /// A path that Envoy cannot read
    #[arg(long)]
    pub(crate) deny_read: Vec<PathBuf>,
    /// A path that Envoy cannot change
    #[arg(long)]
    pub(crate) deny_write: Vec<PathBuf>,
    /// An exception to --deny-write
    #[arg(long)]
    pub allow_write: Vec<PathBuf>,
}

impl ConfinementFlags {
    pub(crate) fn to_arguments(&self) -> Vec<OsString> {
        let lists = [
            ("--work-dir", self.work_dir.as_slice()),
            ("--deny-read", &self.deny_read),
            ("--deny-write", &self.deny_write),
            ("--allow-write", &self.allow_write),
        ];
        let pairs =
            lists.into_iter().flat_map(|(flag, paths)| paths.iter().map(move |path| [flag.into(), path.into()]));
        pairs.flatten().collect()
    }
}
