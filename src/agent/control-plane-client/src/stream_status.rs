//! The state of the stream on which Envoy's configuration arrives from the control plane.

use tokio::sync::watch;
use tonic::Code;

/// Whether a control plane ends the stream of a proxy that it does not admit with this code. Kuma uses `Unknown`.
pub(crate) fn is_refusal(code: Code) -> bool {
    matches!(code, Code::Unknown | Code::InvalidArgument | Code::PermissionDenied | Code::Unauthenticated)
}

/// How the stream last ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StreamClosed {
    pub(crate) is_refusal: bool,
    pub(crate) message: String,
}

/// Written by the relay, or by the replica of an ingress.
#[derive(Clone, Debug, Default)]
pub(crate) struct StreamStatus {
    pub(crate) is_open: watch::Sender<bool>,
    pub(crate) closed: watch::Sender<StreamClosed>,
}

impl StreamStatus {
    /// Reports the end of a stream, or a failed attempt to open one.
    pub(crate) fn report_closed(&self, code: Code, message: &str) {
        self.is_open.send_replace(false);
        self.closed.send_replace(StreamClosed { is_refusal: is_refusal(code), message: model::printable(message) });
    }
}
