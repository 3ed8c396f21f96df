//! Where and how a signal is sent: a MeshOpenTelemetryBackend, combined with the variables that it lets count.

use std::path::PathBuf;
use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::percent_decode_str;
use reqwest::Url;

use super::config::{Backend, Signal};
use super::environment::{OtelEnvironment, Setting, Variable};

/// How long a collector may take.
const TIMEOUT: Duration = Duration::from_secs(30);
const HTTPS_PORT: u16 = 443;

/// The way of one signal to a collector.
pub(super) struct Target {
    pub(super) url: Url,
    /// The Unix socket that takes the place of the host.
    pub(super) socket: Option<PathBuf>,
    pub(super) is_grpc: bool,
    pub(super) headers: HeaderMap,
    pub(super) timeout: Duration,
    pub(super) uses_gzip: bool,
    /// Replaces the certificate authorities of the system.
    pub(super) ca_file: Option<PathBuf>,
    /// A certificate and its key.
    pub(super) client_files: Option<[PathBuf; 2]>,
}

/// Why a signal is not sent. It never has the value of a variable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum TargetError {
    #[error("the backend has env.mode: Required, but kuma-dp has no variables OTEL_EXPORTER_OTLP_*")]
    NoVariables,
    #[error("no policy sends this signal to the backend")]
    NotEnabled,
    #[error("the address of the backend is invalid")]
    Address,
    #[error("the variable {name} of kuma-dp must {expected}")]
    Variable { name: String, expected: &'static str },
}

impl Variable<'_> {
    fn refuse(self, expected: &'static str) -> TargetError {
        TargetError::Variable { name: self.name.to_owned(), expected }
    }

    /// Whether it has the first of two values.
    fn choose(self, values: [&str; 2], expected: &'static str) -> Result<bool, TargetError> {
        let index = values.iter().position(|it| it.eq_ignore_ascii_case(self.value));
        index.map(|index| index == 0).ok_or_else(|| self.refuse(expected))
    }
}

impl Target {
    /// # Errors
    /// If the backend does not take the signal, or a variable is invalid.
    pub(super) fn new(backend: &Backend, signal: Signal, environment: &OtelEnvironment) -> Result<Self, TargetError> {
        if !backend.takes(signal) {
            return Err(TargetError::NotEnabled);
        }
        if backend.lacks_variables(signal) {
            return Err(TargetError::NoVariables);
        }
        let scopes = backend.list_variable_scopes(signal);
        let find = |setting| scopes.iter().find_map(|scope| environment.find(*scope, setting));
        let choose = |setting, values, expected| find(setting).map(|it| it.choose(values, expected)).transpose();

        let is_grpc = choose(Setting::Protocol, ["grpc", "http/protobuf"], "be grpc or http/protobuf")?;
        let is_grpc = is_grpc.filter(|_| !backend.overrides_variables()).unwrap_or(!backend.use_http);
        let ca_file = find(Setting::Certificate).map(|it| it.value.into());
        let client_files = match [Setting::ClientCertificate, Setting::ClientKey].map(find) {
            [Some(certificate), Some(key)] => Some([certificate.value.into(), key.value.into()]),
            [Some(only), None] | [None, Some(only)] => {
                return Err(only.refuse("be one of a pair: set both …_CLIENT_CERTIFICATE and …_CLIENT_KEY"));
            }
            [None, None] => None,
        };
        let wants_tls = choose(Setting::Insecure, ["false", "true"], "be true or false")?
            .or((ca_file.is_some() || client_files.is_some()).then_some(true));
        let endpoint = find(Setting::Endpoint).filter(|_| !backend.overrides_variables());
        let (mut url, socket) = if let Some(endpoint) = endpoint {
            parse_endpoint(endpoint, wants_tls, is_grpc)?
        } else {
            let scheme = name_scheme(wants_tls.unwrap_or(backend.use_https));
            let url = format!("{scheme}://{}{}", backend.address(), backend.path);
            (url.parse().or(Err(TargetError::Address))?, None)
        };
        if is_grpc {
            url.set_path(signal.method());
        } else if endpoint.is_none_or(|it| it.is_shared) || socket.is_some() {
            url.set_path(&format!("{}/v1/{}", url.path().trim_end_matches('/'), signal.name()));
        }
        Ok(Self {
            url,
            socket,
            is_grpc,
            headers: find(Setting::Headers).map(parse_headers).transpose()?.unwrap_or_default(),
            timeout: find(Setting::Timeout).map(parse_timeout).transpose()?.unwrap_or(TIMEOUT),
            uses_gzip: choose(Setting::Compression, ["gzip", "none"], "be gzip or none")?.unwrap_or_default(),
            ca_file,
            client_files,
        })
    }

    /// Its `host:port`.
    pub(super) fn address(&self) -> String {
        format!("{}:{}", self.url.host_str().unwrap_or_default(), self.url.port_or_known_default().unwrap_or_default())
    }
}

fn name_scheme(uses_tls: bool) -> &'static str {
    if uses_tls { "https" } else { "http" }
}

/// The scheme of a URL decides about TLS, whatever `wants_tls` says.
fn parse_endpoint(
    endpoint: Variable<'_>,
    wants_tls: Option<bool>,
    is_grpc: bool,
) -> Result<(Url, Option<PathBuf>), TargetError> {
    let (text, socket) = match endpoint.value.split_once("://") {
        Some(("unix", path)) => ("http://localhost".to_owned(), Some(path.into())),
        Some(_) => (endpoint.value.to_owned(), None),
        None => {
            let uses_tls = wants_tls.unwrap_or_else(|| endpoint.value.ends_with(&format!(":{HTTPS_PORT}")));
            (format!("{}://{}", name_scheme(uses_tls), endpoint.value), None)
        }
    };
    let url = Url::parse(&text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url.ok_or_else(|| endpoint.refuse("be a URL such as https://collector.example:4317"))?;
    if is_grpc && url.path() != "/" {
        return Err(endpoint.refuse("have no path with gRPC; for HTTP, set OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf"));
    }
    Ok((url, socket))
}

fn parse_headers(variable: Variable<'_>) -> Result<HeaderMap, TargetError> {
    let parse = |pair: &str| {
        let (name, value) = pair.split_once('=')?;
        let mut value = HeaderValue::from_bytes(&Vec::from_iter(percent_decode_str(value.trim()))).ok()?;
        value.set_sensitive(true);
        Some((name.trim().parse::<HeaderName>().ok()?, value))
    };
    let headers: Option<_> = variable.value.split(',').filter(|pair| !pair.trim().is_empty()).map(parse).collect();
    headers.ok_or_else(|| variable.refuse("have the form name=value,name=value"))
}

fn parse_timeout(variable: Variable<'_>) -> Result<Duration, TargetError> {
    let millis: u32 = variable.value.parse().map_err(|_| variable.refuse("be a number of milliseconds"))?;
    Ok(if millis == 0 { TIMEOUT } else { Duration::from_millis(millis.into()) })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// `variables` are separated by spaces, and lack their prefix.
    fn build_target(fields: &Value, variables: &str) -> Result<Target, TargetError> {
        let mut backend = json!({"endpoint": "otel:4317", "logs": {"enabled": true}});
        backend.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        let pairs = variables.split(' ').filter_map(|pair| pair.split_once('='));
        let environment = pairs.map(|(name, value)| [format!("OTEL_EXPORTER_OTLP_{name}"), value.to_owned()]);
        Target::new(&serde_json::from_value(backend).unwrap(), Signal::Logs, &OtelEnvironment::new(environment))
    }

    #[test]
    fn variables_count_as_the_backend_says() {
        let http = json!({"useHTTP": true, "path": "/base/"});
        let block = |reason| json!({"logs": {"enabled": true, "blockedReasons": [reason]}});
        let both = "ENDPOINT=all:1 LOGS_ENDPOINT=logs:1";
        for (fields, variables, expected) in [
            (json!({}), "ENDPOINT=", "http://otel:4317"),
            (json!({"useHTTPS": true}), "", "https://otel:4317"),
            (json!({"useHTTPS": true}), "INSECURE=true", "http://otel:4317"),
            (json!({"endpoint": "::1:4317"}), "", "http://[::1]:4317"),
            (json!({}), "CERTIFICATE=/ca.pem", "https://otel:4317"),
            (json!({}), "ENDPOINT=vendor:443", "https://vendor"),
            (json!({}), "ENDPOINT=https://vendor:1 INSECURE=true TRACES_ENDPOINT=other:1", "https://vendor:1"),
            (json!({}), both, "http://logs:1"),
            (block("SignalOverridesDisallowed"), both, "http://all:1"),
            (block("MultipleBackendsForSignal"), both, "http://otel:4317"),
            (json!({"envPolicy": {"mode": "Disabled"}}), both, "http://otel:4317"),
            (json!({"envPolicy": {"precedence": "ExplicitFirst"}}), both, "http://otel:4317"),
            (http.clone(), "", "http://otel:4317/base/v1/logs"),
            (json!({}), "PROTOCOL=http/protobuf ENDPOINT=https://vendor/otlp", "https://vendor/otlp/v1/logs"),
            (http, "LOGS_ENDPOINT=https://vendor/in", "https://vendor/in"),
        ] {
            let url = build_target(&fields, variables).unwrap().url;
            assert_eq!(url.as_str().trim_end_matches(Signal::Logs.method()), expected, "{fields} {variables}");
        }
        let headers = build_target(&json!({}), "HEADERS=Authorization=Basic%20YQ==,b=1,").unwrap().headers;
        assert_eq!([&headers["authorization"], &headers["b"]], ["Basic YQ==", "1"]);
    }

    #[test]
    fn an_invalid_variable_is_named_without_its_value() {
        for name in ["HEADERS", "PROTOCOL", "LOGS_TIMEOUT", "COMPRESSION", "INSECURE", "CLIENT_KEY", "ENDPOINT"] {
            let error = build_target(&json!({}), &format!("{name}=hunter2/x")).err().unwrap().to_string();
            assert!(error.contains(&format!("OTEL_EXPORTER_OTLP_{name} ")) && !error.contains("hunter2"), "{error}");
        }
    }
}
