//! Lookups of untrusted host names. A lookup takes a thread until the name server answers, and cannot be
//! cancelled, so slow names could take all threads for blocking work.

use std::io;
use std::net::{IpAddr, ToSocketAddrs};

use tokio::sync::Semaphore;

/// The resolver of the operating system, with a limited number of threads. Each purpose has its own.
#[derive(Debug)]
pub struct Lookups(Semaphore);

impl Lookups {
    /// Runs at most `count` lookups concurrently.
    pub const fn at_most(count: usize) -> Self {
        Self(Semaphore::const_new(count))
    }

    /// The addresses of a host. An IP address never waits.
    ///
    /// # Errors
    /// When the name is not found.
    pub async fn resolve(&'static self, host: &str) -> io::Result<Vec<IpAddr>> {
        if let Ok(ip) = host.parse() {
            return Ok(vec![ip]);
        }
        let host = host.to_owned();
        self.run(move || Ok((host, 0).to_socket_addrs()?.map(|address| address.ip()).collect())).await?
    }

    async fn run<T: Send + 'static>(&'static self, lookup: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
        let permit = self.0.acquire().await.map_err(io::Error::other)?;
        let with_permit = move || {
            let _permit = permit;
            lookup()
        };
        Ok(tokio::task::spawn_blocking(with_permit).await?)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn a_lookup_counts_until_its_thread_is_free() {
        static LOOKUPS: Lookups = Lookups::at_most(1);
        let (answer, silent) = std::sync::mpsc::channel::<()>();
        assert!(tokio::time::timeout(Duration::ZERO, LOOKUPS.run(move || silent.recv())).await.is_err());
        assert_eq!(LOOKUPS.0.available_permits(), 0);
        assert!(LOOKUPS.resolve("192.0.2.1").await.is_ok());
        drop(answer);
        assert!(LOOKUPS.run(|| ()).await.is_ok());
    }
}
