//! The URLs of a control plane, and their IP addresses.

use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::SocketAddr;
use std::str::FromStr;
use std::time::Duration;

use futures::future::join_all;
use reqwest::Url;

use crate::error::{ConnectFailure, Unreachable};

/// The resolver needs 10 s to skip two dead name servers. A name that takes longer is left out of this attempt.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(12);

/// One or more URLs with a host, a port and the same scheme. As text they are separated by commas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressList {
    urls: Vec<Url>,
    attempt: usize,
    shuffle_seed: Option<u64>,
}

/// Why a text is not an [`AddressList`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressListError {
    /// One of the addresses is invalid.
    #[error("expected SCHEME://HOST:PORT, or several of them separated by commas, got {0:?}")]
    Invalid(String),
    /// A failover must not switch encryption off.
    #[error("all addresses must have the same scheme")]
    MixedSchemes,
}

/// One IP address of a URL.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) url: Url,
    pub(crate) socket: SocketAddr,
}

impl FromStr for AddressList {
    type Err = AddressListError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = |address: &str| {
            let url = Url::parse(address.trim()).ok();
            let url = url.filter(|url| url.has_host() && url.port_or_known_default().is_some());
            url.ok_or_else(|| AddressListError::Invalid(address.to_owned()))
        };
        let urls = text.split(',').map(parse).collect::<Result<Vec<_>, _>>()?;
        if urls.iter().any(|url| url.scheme() != urls[0].scheme()) {
            return Err(AddressListError::MixedSchemes);
        }
        Ok(Self { urls, attempt: 0, shuffle_seed: None })
    }
}

impl AddressList {
    /// The scheme of all URLs.
    pub fn scheme(&self) -> &str {
        self.urls[0].scheme()
    }

    /// The host and port of each URL. IPv6 addresses have no brackets.
    pub fn hosts(&self) -> impl ExactSizeIterator<Item = (&str, u16)> {
        self.urls.iter().map(host_and_port)
    }

    /// Makes each attempt start at the next IP address, so that a replica that answers but does not help is not chosen forever.
    #[must_use]
    pub fn for_attempt(self, attempt: usize) -> Self {
        Self { attempt, ..self }
    }

    /// Orders the IP addresses by a seed. Clients with different seeds spread over all replicas, also when they lose the same one.
    #[must_use]
    pub fn shuffled(self, seed: u64) -> Self {
        Self { shuffle_seed: Some(seed), ..self }
    }

    /// Removes the paths of the URLs.
    #[must_use]
    pub fn without_paths(mut self) -> Self {
        self.urls.iter_mut().for_each(|url| url.set_path("/"));
        self
    }

    /// Whether one of the URLs is that of the target.
    pub(crate) fn has(&self, target: &Target) -> bool {
        self.urls.contains(&target.url)
    }

    /// All IP addresses, and the names that did not resolve.
    pub(crate) async fn resolve(&self) -> (Vec<Target>, Unreachable) {
        let lookup = |url| tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host(host_and_port(url)));
        let lookups: Vec<_> = self.urls.iter().map(lookup).collect();
        let results = join_all(lookups).await;
        let mut targets = Vec::new();
        let mut failures = Unreachable::default();
        for (url, result) in self.urls.iter().zip(results) {
            match result {
                Ok(Ok(sockets)) => targets.extend(sockets.map(|socket| Target { url: url.clone(), socket })),
                _ => failures.add(host_and_port(url).0, ConnectFailure::Lookup),
            }
        }
        if let Some(seed) = self.shuffle_seed {
            targets.sort_by_key(|target| BuildHasherDefault::<DefaultHasher>::new().hash_one((seed, target.socket)));
        }
        let first = self.attempt.checked_rem(targets.len()).unwrap_or(0);
        targets.rotate_left(first);
        (targets, failures)
    }
}

fn host_and_port(url: &Url) -> (&str, u16) {
    (url.host_str().unwrap_or_default().trim_matches(['[', ']']), url.port_or_known_default().unwrap_or_default())
}

impl Target {
    pub(crate) fn host(&self) -> &str {
        host_and_port(&self.url).0
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host().parse() == Ok(self.socket.ip()) {
            true => self.socket.fmt(f),
            false => write!(f, "{} ({})", self.host(), self.socket),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_address_must_be_complete() {
        let list: AddressList = "https://a, https://[::1]:2/base".parse().unwrap();
        assert_eq!(list.hosts().collect::<Vec<_>>(), [("a", 443), ("::1", 2)]);
        for text in ["", "a:1", "https://a:1,", "https://a:1,b:1", "grpcs://a", "https://a,http://b"] {
            assert!(text.parse::<AddressList>().is_err(), "{text}");
        }
    }

    #[tokio::test]
    async fn the_clients_of_each_replica_move_to_all_others() {
        let list: AddressList = "grpc://127.0.0.1:1,grpc://127.0.0.1:2,grpc://127.0.0.1:3".parse().unwrap();
        let mut moves = std::collections::BTreeSet::new();
        for seed in 0..100 {
            let first =
                async |attempt| list.clone().shuffled(seed).for_attempt(attempt).resolve().await.0[0].socket.port();
            moves.insert((first(0).await, first(1).await));
        }
        assert_eq!(Vec::from_iter(moves), [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)]);
    }

    #[tokio::test]
    async fn each_attempt_starts_at_the_next_address() {
        let list: AddressList = "grpc://127.0.0.1:1,grpc://127.0.0.1:2".parse().unwrap();
        for (attempt, port) in [(0, 1), (1, 2), (2, 1)] {
            assert_eq!(list.clone().for_attempt(attempt).resolve().await.0[0].socket.port(), port);
        }
    }
}
