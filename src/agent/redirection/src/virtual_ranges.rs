//! Stores the virtual IP ranges that the control plane announces. Root reads the file, and redirects these ranges to the proxy.

use std::io::ErrorKind;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use dynamic_config::DocumentHandler;
use ipnet::IpNet;
use machine::files::write;

/// Enough for 20,000 ranges. A control plane has three, and a cluster adds one for each Pod of a headless Service.
const FILE_LEN_MAX: usize = 1 << 20;

/// A file with ranges in CIDR notation, separated by spaces.
#[derive(Clone, Debug)]
pub struct VirtualRangesFile(pub PathBuf);

impl VirtualRangesFile {
    /// The ranges; none until the proxy has been configured once.
    ///
    /// # Errors
    /// If the file cannot be read, or has anything but ranges.
    pub fn read(&self) -> Result<Vec<IpNet>> {
        let ranges = match private_files::read_regular(&self.0, FILE_LEN_MAX) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            read => read.map_err(Into::into).and_then(|bytes| parse(&bytes)),
        };
        ranges.with_context(|| format!("could not read {}; delete it, and restart the proxy", self.0.display()))
    }
}

impl DocumentHandler for VirtualRangesFile {
    fn path(&self) -> &'static str {
        "/virtual-ranges"
    }

    fn changed(&self, body: Option<&[u8]>) -> Result<()> {
        let Some(body) = body else { return Ok(()) };
        parse(body)?;
        write(&self.0, body)
    }
}

fn parse(bytes: &[u8]) -> Result<Vec<IpNet>> {
    ensure!(bytes.len() <= FILE_LEN_MAX, "there are too many virtual IP ranges");
    Ok(str::from_utf8(bytes)?.split_whitespace().map(str::parse).collect::<Result<_, _>>()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_but_ranges_reaches_the_rules() {
        let directory = tempfile::tempdir().unwrap();
        let file = VirtualRangesFile(directory.path().join("ranges"));
        assert_eq!(file.read().unwrap(), []);
        file.changed(Some(b"241.0.0.0/8 fd00::/64")).unwrap();
        assert!(file.changed(Some(b"241.0.0.0/8 -j ACCEPT")).is_err());
        assert_eq!(format!("{:?}", file.read().unwrap()), "[241.0.0.0/8, fd00::/64]");
        std::fs::write(&file.0, "241.0.0.0/8\nCOMMIT").unwrap();
        assert!(file.read().is_err());
    }
}
