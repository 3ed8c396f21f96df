//! The log of the plugin. A runtime shows only its failures, so the plugin sends its lines to `install-cni` on its node,
//! where `kubectl logs` shows them. The socket for that is beside the kubeconfig, in a directory that only root can write.

use std::convert::Infallible;
use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use logging::ConsoleLine;
use tracing_subscriber::filter::LevelFilter;

/// Longer lines are cut.
const LINE_LEN_MAX: usize = 16 * 1024;

pub(crate) fn socket_beside(kubeconfig: &Path) -> PathBuf {
    kubeconfig.with_added_extension("sock")
}

/// Starts the log of the plugin. Lines that `install-cni` does not take at once go to standard error.
pub(crate) fn start(level: &str, kubeconfig: &Path) {
    let writer = Mutex::new(ToInstaller(socket_beside(kubeconfig)));
    let level = level.parse().unwrap_or(LevelFilter::INFO);
    tracing_subscriber::fmt().with_max_level(level).with_writer(writer).event_format(ConsoleLine).init();
}

struct ToInstaller(PathBuf);

impl Write for ToInstaller {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let sent = UnixDatagram::unbound().and_then(|socket| {
            socket.set_nonblocking(true)?;
            socket.send_to(line, &self.0)
        });
        sent.or_else(|_| io::stderr().write(line))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Creates the socket, and copies the lines of the plugin to standard error until that fails.
pub(crate) async fn show(path: &Path) -> io::Result<Infallible> {
    let socket = tokio::net::UnixDatagram::bind(path)?;
    fs::set_permissions(path, Permissions::from_mode(0o600))?;
    let mut line = vec![0; LINE_LEN_MAX];
    loop {
        let len = socket.recv(&mut line).await?;
        writeln!(io::stderr(), "{}", String::from_utf8_lossy(&line[..len]).trim_end())?;
    }
}
