//! The name servers of the machine, and the options of `resolv.conf(5)` that decide which one answers.

use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// The port of name servers.
pub(crate) const DNS_PORT: u16 = 53;

/// The content of `resolv.conf`. `attempts` is missing because clients repeat their queries themselves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ResolvConf {
    pub(crate) servers: Vec<SocketAddr>,
    /// How long a client waits for one server.
    pub(crate) timeout: Duration,
    /// Whether the servers take turns.
    pub(crate) rotate: bool,
}

impl ResolvConf {
    /// Has the defaults of glibc, and skips invalid lines as it does.
    pub(crate) fn parse(text: &str) -> Self {
        let mut servers: Vec<_> =
            iptables::name_servers(text).into_iter().map(|ip| SocketAddr::new(ip, DNS_PORT)).collect();
        if servers.is_empty() {
            servers.push((Ipv4Addr::LOCALHOST, DNS_PORT).into());
        }
        let lines = text.lines().map(str::split_whitespace);
        let options: Vec<_> =
            lines.filter_map(|mut words| (words.next()? == "options").then_some(words)).flatten().collect();
        let timeout_s = options.iter().rev().find_map(|option| option.strip_prefix("timeout:")?.parse::<u64>().ok());
        let timeout = Duration::from_secs(timeout_s.unwrap_or(5).clamp(1, 30));
        Self { servers, timeout, rotate: options.contains(&"rotate") }
    }
}

/// The device, inode, length and change time of a file; `None` if it is missing. glibc detects changes in the same way.
type FileVersion = Option<(u64, u64, u64, i64, i64)>;

/// A `resolv.conf` that is read again only when it has changed.
pub(crate) struct ResolvConfFile {
    path: PathBuf,
    last: Mutex<(FileVersion, ResolvConf)>,
}

impl ResolvConfFile {
    pub(crate) fn new(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into(), last: Mutex::new((None, ResolvConf::parse(""))) }
    }

    /// The current content; the defaults if the file cannot be read.
    pub(crate) fn read(&self) -> ResolvConf {
        let metadata = std::fs::metadata(&self.path).ok();
        let version = metadata.map(|it| (it.dev(), it.ino(), it.len(), it.ctime(), it.ctime_nsec()));
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if last.0 != version {
            // A failed read is repeated for the next query.
            let text = std::fs::read_to_string(&self.path).ok();
            *last = (version.filter(|_| text.is_some()), ResolvConf::parse(&text.unwrap_or_default()));
        }
        last.1.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_is_read_again_only_after_a_change() {
        let directory = tempfile::tempdir().unwrap();
        let file = ResolvConfFile::new(directory.path().join("resolv.conf"));
        for text in ["nameserver 10.0.0.1", "nameserver 10.0.0.22"] {
            std::fs::write(&file.path, text).unwrap();
            assert_eq!(file.read(), ResolvConf::parse(text));
        }
        file.last.lock().unwrap().1.rotate = true;
        assert!(file.read().rotate, "the unchanged file was parsed again");
        std::fs::remove_file(&file.path).unwrap();
        assert_eq!(file.read(), ResolvConf::parse(""));
    }

    #[test]
    fn servers_and_options_are_read_with_the_defaults_of_glibc() {
        for (text, servers, timeout_s, rotate) in [
            ("", "[127.0.0.1:53]", 5, false),
            (
                "#nameserver ::2\nnameserver 10.0.0.2 # a\nnameserver x\nnameserver ::1",
                "[10.0.0.2:53, [::1]:53]",
                5,
                false,
            ),
            ("options timeout:1 rotate\noptions ndots:5 timeout:99", "[127.0.0.1:53]", 30, true),
        ] {
            let conf = ResolvConf::parse(text);
            assert_eq!(
                (&*format!("{:?}", conf.servers), conf.timeout.as_secs(), conf.rotate),
                (servers, timeout_s, rotate)
            );
        }
    }
}
