//! Stands between the Envoy of this generation and that of the next, and passes on only the requests for listening sockets.
//!
//! If they talked directly, a new Envoy would close the admin API of the old one and end the one before that, as soon as it
//! starts. It would take over even after rejecting its listeners, and by crashing it could make the old one abort.

use std::io;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use generation::hot_restart::{ChildRequest, DATAGRAM_LEN_MAX, HotRestartMessage, receive_socket};
use generation::{Generation, Phase, sockets};

pub(crate) struct Broker {
    /// Where the successor reaches it.
    pub(crate) path: PathBuf,
    requests: UnixDatagram,
    /// Where our Envoy sends its replies.
    replies: UnixDatagram,
    envoy: PathBuf,
}

impl Broker {
    /// Answers at `path` until the process exits. Our Envoy listens at `envoy`, and expects its successor at `child`.
    pub(crate) fn start(path: PathBuf, envoy: PathBuf, child: &Path) -> io::Result<Arc<Self>> {
        let requests = UnixDatagram::bind(&path)?;
        let replies = UnixDatagram::bind(child)?;
        let broker = Arc::new(Self { path, requests, replies, envoy });
        let serving = Arc::clone(&broker);
        std::thread::Builder::new().name("socket-broker".to_owned()).spawn(move || {
            loop {
                if let Err(error) = serving.answer() {
                    tracing::warn!(%error, "could not pass a socket to the new process");
                }
            }
        })?;
        Ok(broker)
    }

    /// Makes our Envoy stop accepting, and close each HTTP connection after its next response.
    pub(crate) fn drain_envoy(&self) -> io::Result<()> {
        let request = ChildRequest { drain_listeners: Some(()), ..ChildRequest::default() };
        HotRestartMessage::from_request(request).send(&self.replies, &self.envoy, None)
    }

    fn answer(&self) -> io::Result<()> {
        let mut datagram = [0; DATAGRAM_LEN_MAX];
        let (len, sender) = self.requests.recv_from(&mut datagram)?;
        let request = HotRestartMessage::parse(&datagram[..len]).and_then(|message| message.request);
        let (Some(request), Some(sender)) = (request, sender.as_pathname()) else { return Ok(()) };
        if request.shutdown_admin.is_some() {
            return HotRestartMessage::admin_reply().send(&self.requests, sender, None);
        }
        let Some(wanted) = request.pass_listen_socket else { return Ok(()) };
        let socket = match wanted.address.strip_prefix(sockets::SCHEME) {
            Some(name) => sockets::find(name)?,
            None if Generation::current().phase() == Phase::Draining => None,
            None => {
                self.replies.send_to(&datagram[..len], &self.envoy)?;
                receive_socket(&self.replies)?
            }
        };
        HotRestartMessage::socket_reply().send(&self.requests, sender, socket.as_ref())
    }
}
