//! The socket at which a supervisor takes requests to reload.
//!
//! The socket is abstract, so that it can be found from the process id alone, and its name ends at random, so that nobody can occupy it.
//! Everybody can connect to such a socket or create a similar one, so both sides ask the kernel who the other is.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use nix::unistd::geteuid;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};

const PREFIX: &str = "kuma-dp/reload";
const LINE_LEN_MAX: u64 = 1 << 20;
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A request, as one line of JSON. Later releases send it to earlier ones.
#[derive(Serialize, Deserialize)]
pub(crate) struct ReloadRequest {
    /// How long the new generation may take to become ready.
    pub(crate) timeout: Duration,
}

/// The answer to a [`ReloadRequest`], as one line of JSON. Earlier releases send it to later ones.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Outcome {
    /// With lines for the operator.
    #[serde(rename = "Ok")]
    Reloaded(Vec<String>),
    /// With the reason.
    #[serde(rename = "Err")]
    Failed(String),
}

#[derive(Debug, thiserror::Error)]
enum ReadError {
    #[error("the process has exited during the reload; see its log")]
    Closed,
    #[error("the message exceeds the limit of {LINE_LEN_MAX} bytes")]
    TooLong,
    #[error("the message is malformed: {0}")]
    Malformed(serde_json::Error),
}

/// Passes on the requests of root and of our own user.
pub(crate) async fn serve(requests: mpsc::Sender<(ReloadRequest, oneshot::Sender<Outcome>)>) {
    let listener = match UnixListener::bind(format!("\0{PREFIX}/{}/{}", std::process::id(), uuid::Uuid::new_v4())) {
        Ok(listener) => listener,
        Err(error) => return tracing::warn!(%error, "could not listen for `kuma-dp reload`"),
    };
    loop {
        let Ok((mut stream, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        if !stream.peer_cred().is_ok_and(|peer| may_reload(peer.uid(), geteuid().as_raw())) {
            continue;
        }
        let requests = requests.clone();
        tokio::spawn(async move {
            let outcome = match read_line(&mut stream).await {
                Ok(request) => {
                    let (reply, outcome) = oneshot::channel();
                    requests.send((request, reply)).await.ok()?;
                    outcome.await.ok()?
                }
                Err(error) => Outcome::Failed(format!("the proxy could not read the request: {error}")),
            };
            write_line(&mut stream, &outcome).await.ok()
        });
    }
}

fn may_reload(user: u32, owner: u32) -> bool {
    user == 0 || user == owner
}

/// Asks the supervisor with this process id, and waits for the end of the reload.
pub(crate) async fn request(process: i32, request: &ReloadRequest) -> Result<Outcome> {
    let sockets = std::fs::read("/proc/net/unix").context("could not read /proc/net/unix")?;
    let sockets = String::from_utf8_lossy(&sockets);
    let prefix = format!("{PREFIX}/{process}/");
    for name in sockets.lines().filter_map(|line| Some(line.rsplit_once(" @")?.1)).filter(|it| it.starts_with(&prefix))
    {
        let Ok(mut stream) = UnixStream::connect(format!("\0{name}")).await else { continue };
        let peer = stream.peer_cred()?;
        if peer.pid() != Some(process) {
            continue;
        }
        if !may_reload(geteuid().as_raw(), peer.uid()) {
            bail!("process {process} belongs to another user: run this command as that user, or as root");
        }
        write_line(&mut stream, request).await?;
        return read_line(&mut stream).await.context("could not read the answer of the proxy");
    }
    bail!("process {process} is not the main process of a proxy that can reload")
}

async fn read_line<T: serde::de::DeserializeOwned>(stream: impl AsyncRead + Unpin) -> Result<T, ReadError> {
    let mut line = Vec::new();
    match BufReader::new(stream.take(LINE_LEN_MAX)).read_until(b'\n', &mut line).await {
        Ok(_) if line.ends_with(b"\n") => serde_json::from_slice(&line).map_err(ReadError::Malformed),
        Ok(len) if len as u64 == LINE_LEN_MAX => Err(ReadError::TooLong),
        Ok(_) | Err(_) => Err(ReadError::Closed),
    }
}

pub(crate) async fn write_line(stream: &mut (impl AsyncWrite + Unpin), message: &impl Serialize) -> Result<()> {
    Ok(stream.write_all((serde_json::to_string(message)? + "\n").as_bytes()).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_unreadable_message_has_its_cause() {
        let longest = " ".repeat(LINE_LEN_MAX as usize - 2) + "7\n";
        assert_eq!(read_line::<u8>(longest.as_bytes()).await.unwrap(), 7);
        for (line, expected) in [(&*format!(" {longest}"), "1048576 bytes"), ("7", "has exited"), ("x\n", "malformed")]
        {
            let error = read_line::<u8>(line.as_bytes()).await.unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn an_outcome_keeps_its_form() {
        for (line, outcome) in [
            (r#"{"Ok":["a"]}"#, Outcome::Reloaded(vec!["a".to_owned()])),
            (r#"{"Err":"a"}"#, Outcome::Failed("a".to_owned())),
        ] {
            assert_eq!(serde_json::to_string(&outcome).unwrap(), line);
            assert_eq!(serde_json::from_str::<Outcome>(line).unwrap(), outcome);
        }
    }
}
