//! The probes with which a proxy checks its application. Kuma has only `tcp`, without a port.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::kinds::duration::ProtoDuration;
use crate::kinds::proto_json;
use crate::violation::Violations;

/// How the proxy checks the application. Set one of `listening`, `tcp`, `http`, `grpc` and `exec`; the default is `tcp`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ServiceProbe {
    /// The time between checks, such as `5s`. The settings `dpServer.hds.checkDefaults` have the defaults of a probe.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval: Option<ProtoDuration>,
    /// The timeout of a check, such as `2s`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<ProtoDuration>,
    /// The number of failed checks after which the inbound is unhealthy.
    #[serde(
        alias = "unhealthy_threshold",
        deserialize_with = "proto_json::u32_value",
        skip_serializing_if = "Option::is_none"
    )]
    pub unhealthy_threshold: Option<u32>,
    /// The number of successful checks after which it is healthy again.
    #[serde(
        alias = "healthy_threshold",
        deserialize_with = "proto_json::u32_value",
        skip_serializing_if = "Option::is_none"
    )]
    pub healthy_threshold: Option<u32>,
    /// Set it to `{}` to check that the application listens on its port, without connecting to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub listening: Option<ListeningProbe>,
    /// Set it to `{}` to check by opening a TCP connection.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tcp: Option<TcpProbe>,
    /// Checks with an HTTP request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpGetProbe>,
    /// Checks with the health service of gRPC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grpc: Option<GrpcProbe>,
    /// Checks by running a command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exec: Option<ExecProbe>,
}

/// A check that passes while the kernel lists a listening socket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ListeningProbe {}

/// A check that opens a connection.
#[skip_serializing_none]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TcpProbe {
    /// The port to check. Default: that of the application.
    pub port: Option<u16>,
}

/// A check that sends a GET over HTTP/1.1, and passes if the status is 2xx.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct HttpGetProbe {
    /// The port to check. Default: that of the application.
    pub port: Option<u16>,
    /// The path, with an optional query. Default: `/`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub path: String,
}

/// A check that calls `grpc.health.v1.Health/Check`, and passes if the status is `SERVING`.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct GrpcProbe {
    /// The port to check. Default: that of the application.
    pub port: Option<u16>,
    /// The service to ask about. Default: the whole server.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub service: String,
}

/// A check that runs a command as the user of the proxy, and passes if it exits with 0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ExecProbe {
    /// The program and its arguments. Only the Dataplane file on the machine can have this: `kuma-dp` does not send it to the
    /// control plane, and the control plane refuses it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
}

impl ServiceProbe {
    /// The port that is checked instead of that of the application.
    pub fn other_port(&self) -> Option<u16> {
        let of_tcp = self.tcp.and_then(|tcp| tcp.port);
        of_tcp.or_else(|| self.http.as_ref()?.port).or_else(|| self.grpc.as_ref()?.port)
    }

    pub(super) fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        let zero = Some(ProtoDuration { nanos: 0 });
        for (path, is_zero) in [
            ("interval", self.interval == zero),
            ("timeout", self.timeout == zero),
            ("unhealthyThreshold", self.unhealthy_threshold == Some(0)),
            ("healthyThreshold", self.healthy_threshold == Some(0)),
            ("tcp.port", self.tcp.is_some_and(|tcp| tcp.port == Some(0))),
            ("http.port", self.http.as_ref().is_some_and(|http| http.port == Some(0))),
            ("grpc.port", self.grpc.as_ref().is_some_and(|grpc| grpc.port == Some(0))),
        ] {
            if is_zero {
                violations.add(path, "must have a positive value");
            }
        }
        let methods = [
            self.listening.is_some(),
            self.tcp.is_some(),
            self.http.is_some(),
            self.grpc.is_some(),
            self.exec.is_some(),
        ];
        if methods.into_iter().filter(|is_set| *is_set).count() > 1 {
            violations.add("", "must have only one of listening, tcp, http, grpc and exec");
        }
        let is_path = |path: &str| path.starts_with('/') && path.bytes().all(|byte| byte.is_ascii_graphic());
        if self.http.as_ref().is_some_and(|http| !http.path.is_empty() && !is_path(&http.path)) {
            violations.add("http.path", "must start with a slash, and be percent-encoded");
        }
        if self.exec.as_ref().is_some_and(|exec| !exec.command.is_empty()) {
            violations.add(
                "exec.command",
                "commands come only from the machine: put it into the --dataplane-file of kuma-dp",
            );
        }
        violations
    }
}

/// Writes the probe as the flag `--probe` of `kuma-dp join` takes it, without a command.
impl fmt::Display for ServiceProbe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (method, rest) = match self {
            Self { listening: Some(_), .. } => ("listening", String::new()),
            Self { exec: Some(_), .. } => ("exec", String::new()),
            Self { http: Some(http), .. } => ("http", http.path.clone()),
            Self { grpc: Some(grpc), .. } if grpc.service.is_empty() => ("grpc", String::new()),
            Self { grpc: Some(grpc), .. } => ("grpc", format!("/{}", grpc.service)),
            _ => ("tcp", String::new()),
        };
        let details = self.other_port().map(|port| port.to_string()).unwrap_or_default() + &rest;
        if details.is_empty() { f.write_str(method) } else { write!(f, "{method}:{details}") }
    }
}
