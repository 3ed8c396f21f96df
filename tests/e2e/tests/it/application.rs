//! An application that tells what reaches it, written on bare TCP: it sees requests as proxies send them.

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, Result};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

/// A running application; it ends when it is dropped.
///
/// It answers with its name and the first line of the request, `/status/<code>` with that status and `/never`
/// not at all, and echoes what it gets when a client upgrades the connection.
#[derive(Debug)]
pub(crate) struct Application {
    port: u16,
    requests: Arc<Mutex<Vec<String>>>,
    task: JoinHandle<()>,
}

impl Application {
    /// Starts an application on a free port of loopback; with `tls` it speaks nothing else.
    pub(crate) async fn start(name: &str, tls: Option<tokio_rustls::TlsAcceptor>) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let port = listener.local_addr()?.port();
        let requests = Arc::<Mutex<Vec<String>>>::default();
        let name = Arc::<str>::from(name);
        let seen = Arc::clone(&requests);
        let task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let name = Arc::clone(&name);
                let seen = Arc::clone(&seen);
                let tls = tls.clone();
                // A client that goes away early is no concern of the application.
                tokio::spawn(async move {
                    match tls {
                        Some(tls) => serve(tls.accept(stream).await?, &name, &seen).await,
                        None => serve(stream, &name, &seen).await,
                    }
                });
            }
        });
        Ok(Self { port, requests, task })
    }

    /// Its port.
    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// The first line and the headers of the last request.
    pub(crate) fn last_request(&self) -> String {
        self.find_request("")
    }

    /// The same for the last one that began with this method and path.
    pub(crate) fn find_request(&self, begin: &str) -> String {
        let requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        requests.iter().rfind(|request| request.starts_with(begin)).cloned().unwrap_or_default()
    }

    /// How many requests began with this method and path.
    pub(crate) fn count(&self, begin: &str) -> usize {
        let requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        requests.iter().filter(|request| request.starts_with(begin)).count()
    }
}

impl Drop for Application {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn serve(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    name: &str,
    requests: &Mutex<Vec<String>>,
) -> std::io::Result<()> {
    let head = read_head(&mut stream).await?;
    let first_line = head.lines().next().unwrap_or_default().to_owned();
    requests.lock().unwrap_or_else(PoisonError::into_inner).push(head.clone());
    if let Some(protocol) = head.lines().find_map(|line| line.strip_prefix("upgrade: ")) {
        let answer = format!("HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: {protocol}\r\n\r\n");
        stream.write_all(answer.as_bytes()).await?;
        let (mut from, mut to) = tokio::io::split(stream);
        return tokio::io::copy(&mut from, &mut to).await.map(drop);
    }
    if first_line.contains(" /never ") {
        return std::future::pending().await;
    }
    let status = first_line.split_once("/status/").and_then(|(_, rest)| rest.split(' ').next()).unwrap_or("200");
    let body = format!("{name}: {first_line}");
    let length = body.len();
    let answer = format!("HTTP/1.1 {status} Said\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}");
    stream.write_all(answer.as_bytes()).await?;
    stream.shutdown().await
}

/// Serves HTTP on a free port of loopback until the test ends, and returns the port.
pub(crate) async fn start_router(router: axum::Router) -> Result<u16> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let port = listener.local_addr()?.port();
    tokio::spawn(axum::serve(listener, router).into_future());
    Ok(port)
}

pub(crate) async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> std::io::Result<String> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await?);
    }
    Ok(String::from_utf8_lossy(&head).into_owned())
}

/// A request without body after which the connection ends.
pub(crate) fn request(method: &str, path: &str, headers: &str) -> String {
    format!("{method} {path} HTTP/1.1\r\nhost: app:8080\r\nconnection: close\r\ncontent-length: 0\r\n{headers}\r\n")
}

/// Sends a request as it is written, and reads until the connection ends.
pub(crate) async fn exchange(port: u16, request: &str) -> Result<String> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    stream.write_all(request.as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    Ok(answer)
}

/// An upgraded connection; an error tells the answer of who refuses.
pub(crate) async fn upgrade(port: u16, path: &str, protocol: &str) -> Result<TcpStream> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    let request = format!("GET {path} HTTP/1.1\r\nhost: app\r\nconnection: Upgrade\r\nupgrade: {protocol}\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let head = read_head(&mut stream).await?;
    head.starts_with("HTTP/1.1 101 ").then_some(stream).with_context(|| format!("{protocol} was refused: {head}"))
}

/// Sends a message over an upgraded connection and expects it back.
pub(crate) async fn echo(stream: &mut TcpStream, message: &str) -> Result<()> {
    stream.write_all(message.as_bytes()).await?;
    let mut back = vec![0; message.len()];
    stream.read_exact(&mut back).await?;
    anyhow::ensure!(back == message.as_bytes(), "{message} came back as {}", String::from_utf8_lossy(&back));
    Ok(())
}
