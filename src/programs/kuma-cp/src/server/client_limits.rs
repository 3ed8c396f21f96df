//! Limits for clients that have not authenticated, and how the servers share the file descriptors of this
//! process. Each connection needs one.

use std::time::Duration;

use server::limits::{Gate, GateLimits};

use crate::settings::ClientLimits;

/// With fewer descriptors than this, the operator is warned.
const DESCRIPTORS_MIN: u64 = 4096;

/// Little memory lowers the anonymous connections of a server no further than this.
const ANONYMOUS_MIN: usize = 256;

/// Raises the soft limit of file descriptors to the hard limit, and returns it.
pub(crate) fn raise_descriptors() -> u64 {
    let limit = server::limits::raise_open_files().unwrap_or(DESCRIPTORS_MIN);
    if limit < DESCRIPTORS_MIN {
        tracing::warn!(
            limit,
            wanted = DESCRIPTORS_MIN,
            "the limit of open files is low, and each connected proxy needs one: raise `ulimit -n`"
        );
    }
    limit
}

/// A server, or several servers that share their limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Server {
    /// The REST API, with and without TLS.
    Api,
    /// The server for proxies.
    Proxies,
    /// The server for other replicas.
    Replicas,
    /// The server for zones.
    Zones,
    Diagnostics,
    /// Monitoring assignments for Prometheus.
    Monitoring,
}

impl Server {
    const ALL: [Self; 6] = [Self::Api, Self::Proxies, Self::Replicas, Self::Zones, Self::Diagnostics, Self::Monitoring];

    /// The label in metrics, and the last part of its setting.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Api => "api",
            Self::Proxies => "proxies",
            Self::Replicas => "replicas",
            Self::Zones => "zones",
            Self::Diagnostics => "diagnostics",
            Self::Monitoring => "monitoring",
        }
    }

    /// The share of all file descriptors for its anonymous clients, in [`PARTS`]. About two thirds remain
    /// for authenticated proxies.
    fn parts(self) -> u64 {
        match self {
            Self::Api | Self::Proxies => 4,
            Self::Replicas | Self::Zones | Self::Diagnostics | Self::Monitoring => 1,
        }
    }
}

const PARTS: u64 = 32;

/// At most one descriptor in this many is reserved for the store and for outgoing connections.
const RESERVED_PARTS: u64 = 8;

/// The limits of all servers of this process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SharedLimits {
    settings: ClientLimits,
    /// Number of file descriptors for connections.
    files: u64,
}

impl SharedLimits {
    pub(crate) fn new(settings: ClientLimits, files: u64) -> Self {
        let reserved = settings.reserved_files.min(files / RESERVED_PARTS);
        Self { settings, files: files - reserved }
    }

    fn anonymous(&self, server: Server) -> u64 {
        self.settings.connections(server).min(self.files * server.parts() / PARTS).max(1)
    }

    fn gate_limits(&self, server: Server) -> GateLimits {
        let settings = &self.settings;
        let of_others: u64 = Server::ALL.into_iter().filter(|other| *other != server).map(|s| self.anonymous(s)).sum();
        let anonymous = self.anonymous(server);
        // Reading the API needs no authentication. Proxies and replicas authenticate, and then stay connected.
        let authenticates = matches!(server, Server::Proxies | Server::Replicas | Server::Zones);
        let connections = if authenticates { self.files.saturating_sub(of_others) } else { anonymous };
        GateLimits {
            connections: count(connections),
            anonymous: count(anonymous),
            anonymous_by_address: match settings.connections_by_address {
                0 => usize::MAX,
                limit => count(limit),
            },
            authentication_timeout: authenticates.then_some(settings.authentication_timeout),
            messages: count(settings.messages),
            message_bytes: count(settings.message_bytes),
            ..GateLimits::default()
        }
    }

    /// Timeout of the TLS handshake.
    pub(crate) fn tls_timeout(&self) -> Duration {
        self.settings.tls_timeout
    }

    /// The limits of a server, within the memory of this process.
    pub(crate) fn fitted(&self, server: Server) -> GateLimits {
        self.gate_limits(server).scaled_to_memory(ANONYMOUS_MIN)
    }

    pub(crate) fn gate(&self, server: Server) -> Gate {
        Gate::new(server.name(), self.fitted(server))
    }
}

fn count(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::load;

    fn limits(files: u64) -> SharedLimits {
        SharedLimits::new(load(None, &|_| None).unwrap().settings.client_limits, files)
    }

    #[test]
    fn with_many_files_the_settings_decide() {
        let proxies = limits(1 << 20).gate_limits(Server::Proxies);
        assert_eq!((proxies.anonymous, proxies.anonymous_by_address), (4096, usize::MAX));
        assert!(proxies.connections > 1_000_000);
    }

    #[test]
    fn with_few_files_every_server_keeps_some() {
        for files in [100, 400, 1024, 4096] {
            let limits = limits(files);
            let anonymous: u64 = Server::ALL.iter().map(|server| limits.gate_limits(*server).anonymous as u64).sum();
            assert!(Server::ALL.iter().all(|server| limits.gate_limits(*server).anonymous > 0));
            assert!(anonymous < files / 2, "{anonymous} of {files}");
            let proxies = limits.gate_limits(Server::Proxies);
            let others = anonymous - proxies.anonymous as u64;
            assert!(proxies.connections as u64 + others < files, "{proxies:?} of {files}");
            assert!(proxies.connections as u64 > files / 2, "{proxies:?} of {files}");
        }
    }
}
