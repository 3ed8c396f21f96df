//! The access-log streamer: Envoy writes lines to a named pipe, kuma-dp sends them on over TCP.

mod backend;

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context, Result};
use serde::Deserialize;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::unix::pipe;
use tokio_util::sync::CancellationToken;

use crate::{LossReporter, MeshReceivers};
use backend::Backend;

/// One line of Envoy's log.
#[derive(Deserialize)]
struct Line {
    address: String,
    message: Value,
}

/// Serves the pipe at `path` until `stop`. The pipe is held open for writing too, so that it does not
/// end when Envoy closes its side.
///
/// # Errors
/// When the pipe does not exist, or cannot be read.
pub async fn run(path: PathBuf, receivers: MeshReceivers, losses: LossReporter, stop: CancellationToken) -> Result<()> {
    let reader = pipe::OpenOptions::new()
        .read_write(true)
        .open_receiver(&path)
        .with_context(|| format!("could not open {}", path.display()))?;
    let mut lines = BufReader::new(reader).split(b'\n');
    let mut backends = Backends { by_address: BTreeMap::new(), receivers, losses };
    loop {
        tokio::select! {
            line = lines.next_segment() => match line.context("could not read the access log pipe")? {
                Some(line) => backends.forward(&String::from_utf8_lossy(&line)),
                None => return Ok(()),
            },
            () = stop.cancelled() => return Ok(()),
        }
    }
}

struct Backends {
    by_address: BTreeMap<String, Backend>,
    receivers: MeshReceivers,
    losses: LossReporter,
}

impl Backends {
    /// Never waits: while the pipe is full, Envoy writes none of its logs, and keeps them all in memory.
    fn forward(&mut self, line: &str) {
        let Some((address, message)) = parse(line) else {
            tracing::warn!("dropping a malformed access log line");
            return;
        };
        if !self.by_address.contains_key(&address) {
            self.by_address.retain(|_, backend| !backend.is_unused());
        }
        let start = |address: &String| Backend::start(address, &self.receivers, &self.losses);
        self.by_address.entry(address).or_insert_with_key(start).send(message);
    }
}

/// The backend and the bytes for it: a text goes as it is, an object as one line of JSON. The older
/// form `host:port;message` is understood too.
fn parse(line: &str) -> Option<(String, String)> {
    if let Ok(Line { address, message }) = serde_json::from_str(line) {
        let message = match message {
            Value::String(text) => text,
            other => format!("{other}\n"),
        };
        return Some((address, message));
    }
    let (address, message) = line.split_once(';')?;
    Some((address.to_owned(), format!("{message}\n")))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;
    use machine::files::make_pipe;

    #[test]
    fn both_forms_of_lines_are_understood() {
        let of = |address: &str, message: &str| Some((address.to_owned(), message.to_owned()));
        assert_eq!(parse(r#"{"address":"a:1","message":"text\n"}"#), of("a:1", "text\n"));
        assert_eq!(parse(r#"{"address":"a:1","message":{"x":1}}"#), of("a:1", "{\"x\":1}\n"));
        assert_eq!(parse("a:1;text"), of("a:1", "text\n"));
        assert_eq!(parse("nothing"), None);
    }

    #[tokio::test]
    async fn lines_reach_the_backend_even_after_the_writer_closed_once() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("al.sock");
        make_pipe(&path).unwrap();
        let backend = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = backend.local_addr().unwrap();
        let stop = CancellationToken::new();
        let running =
            tokio::spawn(run(path.clone(), MeshReceivers::default(), LossReporter::new(|_, _| ()), stop.clone()));
        let write = async |message: &str| {
            let line = format!("{{\"address\":\"{address}\",\"message\":\"{message}\"}}\n");
            let attempt = async || Ok(pipe::OpenOptions::new().open_sender(&path)?.write_all(line.as_bytes()).await?);
            test_support::until("the pipe has a reader", attempt, |()| true).await.unwrap();
        };
        write("one").await;
        write("two").await;
        let (mut stream, _) = backend.accept().await.unwrap();
        let mut received = [0; 6];
        stream.read_exact(&mut received).await.unwrap();
        assert_eq!(&received, b"onetwo");
        stop.cancel();
        running.await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn lines_that_envoy_takes_for_a_receiver_that_refuses_them_are_reported() {
        let dir = tempfile::tempdir().unwrap();
        let envoy = tokio::net::UnixListener::bind(dir.path().join("logs.sock")).unwrap();
        let receivers = MeshReceivers::new(dir.path().to_str().unwrap());
        dynamic_config::DocumentHandler::changed(&receivers, Some(br#"{"logs.mesh:1": "logs"}"#)).unwrap();
        let (reported, mut losses) = tokio::sync::mpsc::unbounded_channel();
        let reporter = LossReporter::new(move |what, why| drop(reported.send(format!("{what}: {why}"))));
        let mut backends = Backends { by_address: BTreeMap::new(), receivers, losses: reporter };
        backends.forward("logs.mesh:1;one");
        backends.forward("logs.mesh:1;two");
        envoy.accept().await.unwrap().0.read_exact(&mut [0; 8]).await.unwrap();
        assert!(losses.recv().await.unwrap().contains("closed at once"));
    }

    #[tokio::test]
    async fn a_backend_that_does_not_read_keeps_no_other_back() {
        let stalled = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let healthy = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (reported, losses) = std::sync::mpsc::channel();
        let reporter = LossReporter::new(move |what, why| drop(reported.send(format!("{what}: {why}"))));
        let mut backends =
            Backends { by_address: BTreeMap::new(), receivers: MeshReceivers::default(), losses: reporter };
        let long = format!("{};{}", stalled.local_addr().unwrap(), "a".repeat(1 << 20));
        for _ in 0..64 {
            backends.forward(&long);
            tokio::task::yield_now().await;
        }
        backends.forward(&format!("{};text", healthy.local_addr().unwrap()));
        let mut received = [0; 5];
        healthy.accept().await.unwrap().0.read_exact(&mut received).await.unwrap();
        assert_eq!(&received, b"text\n");

        assert!(losses.try_recv().unwrap().ends_with("the backend is too slow"));
        drop(backends);
        let kept = tokio::io::copy(&mut stalled.accept().await.unwrap().0, &mut tokio::io::sink()).await.unwrap();
        assert!((1 << 20..32 << 20).contains(&kept), "{kept} bytes were in its queue and its socket");
    }
}
