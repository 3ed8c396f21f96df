//! The error for a malformed value of a flag.

/// The kind of value that was expected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidFlag {
    #[error("expected HOST or HOST:PORT, such as east.example:10001")]
    AdvertisedAddress,
    #[error("expected LOCAL_PORT=SERVICE:PORT, such as 20001=orders:8080 or 20001=orders@west:8080")]
    Outbound,
    #[error("expected PORT or PORT/PROTOCOL, such as 8080/http; the protocols are tcp, http, http2 and grpc")]
    ServicePort,
    #[error(
        "expected listening, tcp[:PORT], http:[PORT]/PATH, grpc[:PORT][/SERVICE] or exec:COMMAND, such as \
                            http:/health or http:8008/health"
    )]
    Probe,
    #[error("expected exec:COMMAND, with balanced quotes")]
    Command,
    #[error("expected NAME=PROBE, such as primary=http:8008/primary")]
    Role,
    #[error("expected KEY=VALUE, such as version=v2")]
    Label,
}
