//! Validation of MeshTrace.

use super::{CollectorUrl, MeshTrace, Tag, TraceBackend, TraceBackendType};
use crate::envoy::size;
use crate::kinds::otel_backend_ref;
use crate::kinds::registered::SpecType;
use crate::kinds::rules::{MUST_BE_DEFINED, MUST_NOT_BE_EMPTY, PORT, is_port, one_line, split_port};
use crate::kinds::target_ref;
use crate::schema::derive_schema;
use crate::violation::Violations;

/// Maximum size of the configuration, in bytes. It is copied into each listener.
const LEN_MAX: usize = 16 << 10;

impl SpecType for MeshTrace {
    derive_schema!(MeshTrace);

    fn check(&self, violations: &mut Violations) {
        target_ref::check_top(violations, self.target_ref.as_ref(), false);
        if size::is_larger_than(&self.default, LEN_MAX) {
            violations
                .add("spec.default", format!("must not be larger than {LEN_MAX} bytes: each listener gets a copy"));
        }
        match self.default.backends.as_deref() {
            None => violations.add("spec.default.backends", MUST_BE_DEFINED),
            Some([]) => {}
            Some([backend]) => violations.nest("spec.default.backends[0]", backend.violations()),
            Some(_) => violations.add("spec.default.backends", "must have zero or one backend defined"),
        }
        for (i, tag) in self.default.tags.iter().flatten().enumerate() {
            violations.nest(&format!("spec.default.tags[{i}]"), tag.violations());
        }
        if let Some(sampling) = &self.default.sampling {
            for (field, share) in
                [("client", &sampling.client), ("random", &sampling.random), ("overall", &sampling.overall)]
            {
                let path = format!("spec.default.sampling.{field}");
                match share.as_ref().map(|share| share.as_decimal()) {
                    Some(None) => violations.add(path, "string is not a number"),
                    Some(Some(share)) if !(0.0..=100.0).contains(&share) => {
                        violations.add(path, "must be between 0 and 100");
                    }
                    None | Some(Some(_)) => {}
                }
            }
        }
    }
}

impl TraceBackend {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        match &self.kind {
            TraceBackendType::Zipkin => match &self.zipkin {
                None => violations.add("zipkin", MUST_BE_DEFINED),
                Some(zipkin) if zipkin.url.is_empty() => violations.add("zipkin.url", MUST_NOT_BE_EMPTY),
                Some(zipkin) => {
                    if let Err(error) = CollectorUrl::parse(&zipkin.url) {
                        violations.add("zipkin.url", error.to_string());
                    }
                }
            },
            TraceBackendType::Datadog => match &self.datadog {
                None => violations.add("datadog", MUST_BE_DEFINED),
                Some(datadog) => {
                    for message in datadog_url_violations(&datadog.url) {
                        violations.add("datadog.url", message);
                    }
                }
            },
            TraceBackendType::OpenTelemetry => match &self.open_telemetry {
                None => violations.add("openTelemetry", MUST_BE_DEFINED),
                Some(backend) => {
                    let mut inner = Violations::new();
                    otel_backend_ref::check(&mut inner, backend.backend_ref.as_ref());
                    violations.nest("openTelemetry", inner);
                }
            },
            TraceBackendType::Unknown(_) => violations.add("type", "unrecognized type"),
        }
        violations
    }
}

/// Only `http://host:port` will do.
fn datadog_url_violations(url: &str) -> Vec<String> {
    let Some((scheme, rest)) = url.split_once(':') else { return vec!["must be a valid url".to_owned()] };
    let scheme_fits = scheme.starts_with(|c: char| c.is_ascii_alphabetic())
        && scheme.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.'));
    if !scheme_fits || url.contains(char::is_whitespace) {
        return vec!["must be a valid url".to_owned()];
    }
    let mut messages = Vec::new();
    let (rest, fragment) = rest.split_once('#').map_or((rest, None), |(rest, fragment)| (rest, Some(fragment)));
    let (rest, query) = rest.split_once('?').map_or((rest, None), |(rest, query)| (rest, Some(query)));
    let (opaque, authority, path) = match rest.strip_prefix("//") {
        Some(rest) => {
            let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
            (None, authority, path)
        }
        None => (Some(rest), "", ""),
    };
    let (user, endpoint) = authority.rsplit_once('@').map_or((None, authority), |(user, host)| (Some(user), host));
    if scheme != "http" {
        messages.push("scheme must be http".to_owned());
    }
    match split_port(endpoint).and_then(|(_, port)| port) {
        None | Some("") => messages.push("port must be defined".to_owned()),
        Some(port) if !port.parse().is_ok_and(is_port) => messages.push(PORT.to_owned()),
        Some(_) => {}
    }
    let parts = [("opaque", opaque), ("user", user), ("path", Some(path)), ("query", query), ("fragment", fragment)];
    for (name, part) in parts {
        if part.is_some_and(|part| !part.is_empty()) {
            messages.push(format!("{name} must not be defined"));
        }
    }
    messages
}

impl Tag {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        if self.name.is_empty() {
            violations.add("name", MUST_NOT_BE_EMPTY);
        }
        if self.header.is_some() == self.literal.is_some() {
            violations.add("", "tag must have only one type defined: header, literal");
        }
        if self.literal.as_deref() == Some("") {
            violations.add("literal", MUST_NOT_BE_EMPTY);
        }
        if let Some(header) = &self.header {
            if header.name.is_empty() {
                violations.add("header.name", MUST_NOT_BE_EMPTY);
            }
            one_line(&mut violations, "header.name", &header.name);
        }
        violations
    }
}
