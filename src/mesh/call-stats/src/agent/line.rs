//! The line that Envoy writes for a call: fields with tabs between them.
//!
//! The control plane configures the format and `kuma-dp` reads it, so another order needs a new feature flag. Each operator
//! costs a request about 0.3 % of its CPU time, so a format leaves those empty that it does not need.

use std::net::SocketAddr;

use super::early_closes::EARLY_CLOSE_EVENT;
use crate::report::{CallSide, TEXT_LEN_MAX};

/// `kuma-dp` gives Envoy the writing end of a pipe as its standard input. So all proxies share the same configuration, and each
/// of the two Envoys of a reload has its own pipe.
pub const LOG_PATH: &str = "/dev/fd/0";
/// The environment variable of Envoy with a random text that begins each line. Envoy copies the names in certificates with their
/// line breaks, so a line without this text is forged.
pub const LOG_KEY_VARIABLE: &str = "CALL_LOG_KEY";
/// Stands for the number of a port of a Pod that has no inbound.
pub const OTHER_PORTS: &str = "*";
/// Precedes the number of the port on which a gateway got a request. That takes the place of the called port.
pub const GATEWAY_PORT_PREFIX: &str = "gateway:";
/// A request that has not ended is logged at this interval.
pub const PENDING_INTERVAL_S: u32 = 10;
/// Marks a response that the proxy in front of a server has created. Its value is `unsent`, `reset`, or `proxy,` with Envoy's
/// response flags, optionally followed by a space and the details.
pub const PROXY_FAILURE_HEADER: &str = "x-kuma-failure";
/// The value of that header on a response that a route of a gateway prescribes. The gateway marks its refusals in the same form.
pub const FIXED_RESPONSE_MARK: &str = "- fixed_response";
/// Envoy sets it on a request that it allows because the authorization service has failed.
pub const FAIL_OPEN_HEADER: &str = "x-envoy-auth-failure-mode-allowed";
/// Begins the field with a [`Progress`], which only some formats have.
const PROGRESS_MARK: char = '+';

/// What a logger records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// An HTTP request.
    Request,
    /// The same at an inbound with `failOpen`. Its mark is [`FAIL_OPEN_HEADER`].
    FailOpenRequest,
    /// An attempt of a request that could not connect.
    FailedConnect,
    /// A TCP connection, when it is opened and when it ends.
    Connection,
    /// A connection for which a listener has no filter chain.
    Unmatched,
    /// A connection to an HTTP port, when it ends. Only a failed handshake counts, because that has no request to be logged.
    Handshake,
    /// A connection to a strict port at another address of a machine, where no call has mTLS.
    Refused,
    /// A connection to a permissive TCP port, when it ends. Only those count that the TLS inspector has not passed on.
    EarlyClose,
}

/// How a server names the caller, in the last field of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallerField {
    SpiffeId,
    /// The same, and the TLS server name in place of the cluster. It tells apart the services that share an inbound.
    SpiffeIdWithServerName,
    /// For calls without the mTLS of the mesh.
    Address,
}

impl LogFormat {
    /// Envoy's format string. `port` is that of [`crate::TargetCalls`].
    pub fn render(self, side: CallSide, port: &str, caller: Option<CallerField>) -> String {
        let of_callers = |operator| if side == CallSide::Inbound { "" } else { operator };
        let cluster = match (side, caller) {
            (CallSide::Outbound, _) => "%UPSTREAM_CLUSTER_RAW%",
            (_, Some(CallerField::SpiffeIdWithServerName)) => "%REQUESTED_SERVER_NAME%",
            _ => "",
        };
        let hosts = match (self, side) {
            (_, CallSide::Passthrough) => "%DOWNSTREAM_LOCAL_ADDRESS%",
            (Self::Connection, _) => of_callers("%UPSTREAM_HOSTS_ATTEMPTED%"),
            _ => of_callers("%UPSTREAM_HOST%"),
        };
        const STATE: &str = "%ACCESS_LOG_TYPE%\t%UPSTREAM_CONNECTION_ID%\t%RESPONSE_FLAGS%";
        let rest = match self {
            Self::Request | Self::FailOpenRequest => {
                let attempts = of_callers("%UPSTREAM_REQUEST_ATTEMPT_COUNT%");
                let mark = match (self, side) {
                    (Self::FailOpenRequest, _) => format!("%REQ({FAIL_OPEN_HEADER}):4%"),
                    (_, CallSide::Outbound) => format!("%RESP({PROXY_FAILURE_HEADER})%"),
                    _ => String::new(),
                };
                format!(
                    "{STATE}\t%RESPONSE_CODE_DETAILS%\t%RESPONSE_CODE%\t%GRPC_STATUS_NUMBER%\t%RESPONSE_DURATION%\t{attempts}\t\
                     %REQ(:METHOD):20%\t{mark}\t%PATH(NQ:PATH):{TEXT_LEN_MAX}%",
                )
            }
            Self::Connection if matches!(side, CallSide::Inbound | CallSide::Egress) => format!(
                "{STATE}\t%CONNECTION_TERMINATION_DETAILS% %DOWNSTREAM_LOCAL_CLOSE_REASON% \
                 %UPSTREAM_TRANSPORT_FAILURE_REASON% %DOWNSTREAM_TRANSPORT_FAILURE_REASON%"
            ),
            Self::Connection => format!("{STATE}\t%UPSTREAM_TRANSPORT_FAILURE_REASON%\t%BYTES_SENT%"),
            Self::FailedConnect => "FailedConnect".to_owned(),
            Self::Unmatched => "TcpConnectionEnd\t\tNR".to_owned(),
            Self::EarlyClose => format!("{EARLY_CLOSE_EVENT}\t%CONNECTION_ID%"),
            Self::Refused => "TcpConnectionEnd\t\tDPE".to_owned(),
            Self::Handshake => "TcpConnectionEnd\t\t\t%DOWNSTREAM_TRANSPORT_FAILURE_REASON%".to_owned(),
        };
        let progress = match (self, side) {
            (Self::Request | Self::FailOpenRequest, _) => "%BYTES_SENT% %DURATION%",
            (Self::Connection, CallSide::Inbound) => "%BYTES_SENT% - %BYTES_RECEIVED% %UPSTREAM_LOCAL_ADDRESS%",
            // The connections of a zone egress carry TLS, whose own messages would look like requests.
            (Self::Connection, CallSide::Egress) => "",
            (Self::Connection, _) => "%BYTES_SENT% - %BYTES_RECEIVED% %DOWNSTREAM_DIRECT_REMOTE_ADDRESS%",
            _ => "",
        };
        let rest = if progress.is_empty() { rest } else { format!("{rest}\t{PROGRESS_MARK}{progress}") };
        let caller = match caller {
            Some(CallerField::SpiffeId | CallerField::SpiffeIdWithServerName) => "\t%DOWNSTREAM_PEER_URI_SAN%",
            Some(CallerField::Address) => "\t%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%",
            None if self == Self::Request && port.starts_with(GATEWAY_PORT_PREFIX) => {
                &format!("\t%REQ({FAIL_OPEN_HEADER}):4%")
            }
            None => "",
        };
        format!("%ENVIRONMENT({LOG_KEY_VARIABLE})%{} {port} {cluster}\t{hosts}\t{rest}{caller}\n", side as i32)
    }
}

/// When a line was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    RequestEnded,
    RequestPending,
    ConnectFailed,
    ConnectionOpened,
    ConnectionEnded,
}

/// How far a call has come.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Progress {
    pub(super) server_bytes: u64,
    /// The time since a request began.
    pub(super) duration_ms: Option<u64>,
    /// Only for TCP.
    pub(super) client_bytes: u64,
    /// For TCP, the client's address in the connection between Envoy and the application.
    pub(super) client: Option<SocketAddr>,
}

/// A parsed line. A missing text is empty.
#[derive(Debug)]
pub struct CallLine<'a> {
    /// The side, the port and the cluster, with spaces between them.
    pub(super) target: &'a str,
    pub(super) side: CallSide,
    /// The endpoints that were tried, with commas between them.
    pub(super) hosts: &'a str,
    pub(super) event: Event,
    pub(super) is_connected: bool,
    pub(super) flags: &'a str,
    pub(super) details: &'a str,
    /// The HTTP status; for TCP, the number of bytes from the server.
    pub(super) result: Option<u64>,
    pub(super) grpc_status: Option<u64>,
    pub(super) latency_ms: Option<u64>,
    pub(super) attempts: u64,
    pub(super) method: &'a str,
    pub(super) mark: &'a str,
    pub(super) path: &'a str,
    /// The text of a [`Progress`], which few lines need.
    pub(super) progress: &'a str,
    /// The last field, in which a server names the caller. A gateway logs [`FAIL_OPEN_HEADER`] there.
    pub(super) caller: &'a str,
}

impl<'a> CallLine<'a> {
    /// Whether the request has [`FAIL_OPEN_HEADER`].
    pub(super) fn has_failed_open(&self) -> bool {
        if self.side == CallSide::Inbound {
            !self.mark.is_empty()
        } else {
            self.caller == "true" && self.target.contains(GATEWAY_PORT_PREFIX)
        }
    }

    pub(super) fn read_progress(&self) -> Progress {
        let mut words = self.progress.split(' ');
        let mut next = || words.next().unwrap_or_default();
        Progress {
            server_bytes: next().parse().unwrap_or_default(),
            duration_ms: next().parse().ok(),
            client_bytes: next().parse().unwrap_or_default(),
            client: next().parse().ok(),
        }
    }

    /// The milliseconds that a response has lasted, if that is much longer than until its first byte. Timeouts of requests do
    /// not apply to a WebSocket.
    pub(super) fn find_long_duration(&self) -> Option<u64> {
        const DURATION_MIN_MS: u64 = 100;
        let duration_ms: u64 = self.progress.split(' ').nth(1)?.parse().ok()?;
        let is_long = duration_ms >= DURATION_MIN_MS.max(self.latency_ms?.saturating_mul(2));
        (is_long && self.result != Some(101)).then_some(duration_ms)
    }

    /// Whether this proxy has ended the call for lack of memory.
    pub fn is_overload(&self) -> bool {
        self.flags.split(',').any(|flag| flag == "OM")
    }

    /// The address that the application has called, if the passthrough could not connect to it.
    pub fn find_unreachable_address(&self) -> Option<SocketAddr> {
        let has_failed =
            self.side == CallSide::Passthrough && self.event == Event::ConnectionEnded && !self.is_connected;
        self.hosts.parse().ok().filter(|_| has_failed)
    }

    /// Reads a line without its key and line break. `None` for other events, which a MeshProxyPatch can turn on.
    pub fn parse(text: &'a str) -> Option<Self> {
        // A peer can put a tab into the mark, the path, and the details of a failed handshake.
        let mut fields = text.split('\t');
        let mut next = || fields.next().filter(|field| *field != "-").unwrap_or_default();
        let target = next();
        Some(Self {
            target,
            side: CallSide::try_from(target.get(..1)?.parse::<i32>().ok()?).ok()?,
            hosts: next(),
            event: match next() {
                "DownstreamEnd" => Event::RequestEnded,
                "DownstreamPeriodic" => Event::RequestPending,
                "FailedConnect" => Event::ConnectFailed,
                "TcpUpstreamConnected" => Event::ConnectionOpened,
                "TcpConnectionEnd" => Event::ConnectionEnded,
                _ => return None,
            },
            is_connected: !matches!(next(), "" | "0"),
            flags: next(),
            details: next(),
            result: next().parse().ok(),
            grpc_status: next().parse().ok(),
            latency_ms: next().parse().ok(),
            attempts: next().parse().unwrap_or_default(),
            method: next(),
            mark: next(),
            path: next(),
            progress: text.rsplit('\t').take(2).find_map(|it| it.strip_prefix(PROGRESS_MARK)).unwrap_or_default(),
            caller: text.rsplit('\t').next().unwrap_or_default(),
        })
    }
}
