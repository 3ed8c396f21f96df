//! A port that everybody may ask. Idle clients give way to new ones, so that they do not use up memory and files.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::time::Duration;

use axum::Router;
use generation::{Generation, sockets};
use server::http::{ClientTimeouts, HttpServer, HttpServerSettings, HttpVersions, OpenConnections};
use server::limits::{Gate, GateLimits};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// At most this many connections are open at the same time.
const CONNECTIONS_MAX: usize = 256;

/// How long a client may take to send a request, and to read its answer.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long open requests may take when the agent stops.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Binds the port, or shares it with the previous generation. `name` stands in logs and metrics.
///
/// # Errors
/// If the port cannot be bound.
pub(crate) fn bind(name: &'static str, address: SocketAddr) -> io::Result<HttpServer> {
    let limits = GateLimits {
        connections: CONNECTIONS_MAX,
        anonymous: CONNECTIONS_MAX,
        authentication_timeout: None,
        ..GateLimits::default()
    };
    // Envoy keeps its connection for the next probe.
    let timeouts = ClientTimeouts { headers: Some(CLIENT_TIMEOUT), idle: None, write: Some(CLIENT_TIMEOUT) };
    let settings = HttpServerSettings {
        name,
        tls: None,
        tls_timeout: CLIENT_TIMEOUT,
        versions: HttpVersions::Http1(timeouts),
        drain_timeout: DRAIN_TIMEOUT,
        connections: OpenConnections::default(),
        gate: Gate::new(name, limits),
    };
    let socket = sockets::inherit_or_bind(&format!("tcp://{address}"), || {
        let listener = server::http::listen(address)?;
        if let Some(other) = server::http::hold_other_loopback(listener.local_addr()?)? {
            sockets::keep(&format!("tcp://{}", other.local_addr()?), other.as_fd().try_clone_to_owned()?);
        }
        Ok(listener.into_std()?.into())
    })?;
    HttpServer::from_listener(TcpListener::from_std(socket.into())?, settings)
}

/// Answers while this generation serves, and returns at `stop`.
pub(crate) async fn serve(server: HttpServer, routes: Router, stop: CancellationToken) -> anyhow::Result<()> {
    let run = |stop| async {
        server.run(routes, stop).await;
        Ok(())
    };
    Generation::current().while_serving(stop, run).await
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpStream;
    use tokio_util::sync::CancellationToken;

    use super::*;

    #[tokio::test]
    async fn idle_clients_give_way_to_new_ones() {
        let server = bind("test", ([127, 0, 0, 1], 0).into()).unwrap();
        let address = server.address().unwrap();
        tokio::spawn(server.run(Router::new(), CancellationToken::new()));
        let mut idle = Vec::new();
        for _ in 0..=CONNECTIONS_MAX {
            idle.push(TcpStream::connect(address).await.unwrap());
        }
        let ended = tokio::time::timeout(CLIENT_TIMEOUT / 2, idle[0].read_u8()).await;
        assert!(ended.expect("the oldest one ends").is_err());
    }
}
