//! The state of the stream on which Envoy's configuration arrives from the control plane.

use tokio::sync::watch;
use tonic::Code;

/// Whether a control plane ends the stream of a proxy that it does not admit with this code. Kuma uses `Unknown`.
pub fn is_refusal(code: Code) -> bool {
    matches!(code, Code::Unknown | Code::InvalidArgument | Code::PermissionDenied | Code::Unauthenticated)
}

/// How the stream last ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamClosed {
    pub is_refusal: bool,
    pub message: String,
}

/// Written by the relay, or by the replica of an ingress.
#[derive(Clone, Debug, Default)]
pub struct StreamStatus {
    pub is_open: watch::Sender<bool>,
    pub closed: watch::Sender<StreamClosed>,
}

impl StreamStatus {
    /// Reports the end of a stream, or a failed attempt to open one.
    pub fn report_closed(&self, code: Code, message: &str) {
        self.is_open.send_replace(false);
        self.closed.send_replace(StreamClosed { is_refusal: is_refusal(code), message: model::printable(message) });
    }
}
