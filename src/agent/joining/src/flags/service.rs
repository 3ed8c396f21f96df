//! The values of the flags with which `kuma-dp join` describes an application: ports, probes, roles and labels.

use std::num::NonZeroU16;
use std::str::FromStr;

use model::kinds::dataplane::{
    ExecProbe, GrpcProbe, HttpGetProbe, InboundRole, ListeningProbe, ServiceProbe, TcpProbe,
};
use serde::{Deserialize, Deserializer, Serialize};

use super::invalid::InvalidFlag;

/// A value of `--service-port`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ServicePortFlag {
    pub(crate) port: NonZeroU16,
    pub(crate) protocol: Option<String>,
}

impl ServicePortFlag {
    pub(crate) const PROTOCOLS: [&str; 4] = ["tcp", "http", "http2", "grpc"];
}

impl FromStr for ServicePortFlag {
    type Err = InvalidFlag;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (port, protocol) = text.split_once('/').map_or((text, None), |(port, protocol)| (port, Some(protocol)));
        match port.parse() {
            Ok(port) if protocol.is_none_or(|protocol| Self::PROTOCOLS.contains(&protocol)) => {
                Ok(Self { port, protocol: protocol.map(str::to_owned) })
            }
            _ => Err(InvalidFlag::ServicePort),
        }
    }
}

/// Reads the stored ports. Release 0.2.0 has stored one number, or `null`.
pub(super) fn read_service_ports<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<ServicePortFlag>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Stored {
        List(Vec<ServicePortFlag>),
        Single(Option<NonZeroU16>),
    }
    Ok(match Stored::deserialize(deserializer)? {
        Stored::List(ports) => ports,
        Stored::Single(port) => port.map(|port| ServicePortFlag { port, protocol: None }).into_iter().collect(),
    })
}

/// Parses a value of `--probe`.
pub(super) fn parse_probe(text: &str) -> Result<ServiceProbe, InvalidFlag> {
    let (method, rest) = text.split_at(text.find([':', '/']).unwrap_or(text.len()));
    let rest = rest.strip_prefix(':').unwrap_or(rest);
    let none = ServiceProbe::default();
    if method == "exec" {
        let command = shlex::split(rest).filter(|words| !words.is_empty());
        let command = command.ok_or(InvalidFlag::Command)?;
        return Ok(ServiceProbe { exec: Some(ExecProbe { command }), ..none });
    }
    let (port, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let port = Some(port).filter(|port| !port.is_empty()).map(str::parse::<NonZeroU16>);
    let port = port.transpose().map_err(|_| InvalidFlag::Probe)?.map(u16::from);
    match method {
        "listening" if rest.is_empty() => Ok(ServiceProbe { listening: Some(ListeningProbe {}), ..none }),
        "tcp" if path.is_empty() => Ok(ServiceProbe { tcp: Some(TcpProbe { port }), ..none }),
        // A URL would otherwise be taken for a path.
        "http" if !path.starts_with("//") => {
            Ok(ServiceProbe { http: Some(HttpGetProbe { port, path: path.to_owned() }), ..none })
        }
        "grpc" if !path.starts_with("//") => {
            let service = path.trim_start_matches('/').to_owned();
            Ok(ServiceProbe { grpc: Some(GrpcProbe { port, service }), ..none })
        }
        _ => Err(InvalidFlag::Probe),
    }
}

/// Parses a value of `--role`.
pub(super) fn parse_role(text: &str) -> Result<InboundRole, InvalidFlag> {
    let (name, probe) = text.split_once('=').ok_or(InvalidFlag::Role)?;
    Ok(InboundRole { name: name.to_owned(), probe: parse_probe(probe)?, active: false })
}

/// Parses a value of `--label`.
pub(super) fn parse_label(text: &str) -> Result<(String, String), InvalidFlag> {
    let (key, value) = text.split_once('=').ok_or(InvalidFlag::Label)?;
    Ok((key.to_owned(), value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_is_printed_as_it_is_written() {
        for text in [
            "listening",
            "tcp",
            "tcp:81",
            "http",
            "http:/a?b=c",
            "http:8008/primary",
            "grpc",
            "grpc:81/a.B",
            "grpc:/a.B",
        ] {
            assert_eq!(parse_probe(text).unwrap().to_string(), text);
        }
        let command = parse_probe("exec:/bin/sh -c 'a: b'").unwrap().exec.unwrap().command;
        assert_eq!(command, ["/bin/sh", "-c", "a: b"]);
    }

    #[test]
    fn malformed_probes_are_refused() {
        for text in [
            "",
            "https:/a",
            "http://localhost:80/a",
            "http:health",
            "tcp:0",
            "tcp:80/a",
            "listening:80",
            "exec:",
            "exec:'a",
        ] {
            assert!(parse_probe(text).is_err(), "{text}");
        }
    }
}
