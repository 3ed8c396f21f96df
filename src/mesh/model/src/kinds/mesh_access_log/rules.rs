//! Validation of MeshAccessLog.

use serde_json::Value;

use super::{
    AccessLogBackend, AccessLogBackendType, AccessLogConf, Format, FormatType, KeyValue, MeshAccessLog,
    OtelAccessLogBackend,
};
use crate::envoy::format;
use crate::kinds::otel_backend_ref;
use crate::kinds::policy_parts;
use crate::kinds::registered::SpecType;
use crate::kinds::rules::{MUST_BE_DEFINED, MUST_NOT_BE_EMPTY, TO_OR_RULES, is_file_path, is_url};
use crate::kinds::target_ref;
use crate::schema::derive_schema;
use crate::violation::Violations;

impl SpecType for MeshAccessLog {
    derive_schema!(MeshAccessLog);

    fn check(&self, violations: &mut Violations) {
        target_ref::check_top(violations, self.target_ref.as_ref(), !self.rules.is_empty());
        if self.to.iter().any(|to| !target_ref::is_mesh(Some(&to.target_ref))) {
            target_ref::refuse_for_gateway(
                violations,
                self.target_ref.as_ref(),
                "spec.to",
                "use the kind Mesh, or spec.rules",
            );
        }
        match (self.to.is_empty(), self.rules.is_empty()) {
            (false, false) => violations.add("spec", "'to' must be empty when 'rules' is defined"),
            (true, true) => violations.add("spec", TO_OR_RULES),
            (true, false) | (false, true) => {}
        }
        policy_parts::check_to(violations, &self.to, target_ref::ALL_TO, |to| to.default.violations());
        for (i, rule) in self.rules.iter().enumerate() {
            for (j, one) in rule.matches.iter().enumerate() {
                violations.nest(&format!("spec.rules[{i}].matches[{j}]"), one.violations());
            }
            violations.nest(&format!("spec.rules[{i}].default"), rule.default.violations());
        }
    }
}

/// Each becomes a logger for every port and route that the policy applies to.
const BACKENDS_MAX: usize = 16;

impl AccessLogConf {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        match &self.backends {
            None => violations.add("backends", MUST_BE_DEFINED),
            Some(backends) if backends.len() > BACKENDS_MAX => {
                violations.add("backends", format!("must have at most {BACKENDS_MAX} items"));
            }
            Some(backends) => {
                for (k, backend) in backends.iter().enumerate() {
                    violations.nest(&format!("backends[{k}]"), backend.violations());
                }
            }
        }
        violations
    }
}

impl AccessLogBackend {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        match &self.kind {
            AccessLogBackendType::File => match &self.file {
                None => violations.add("file", MUST_BE_DEFINED),
                Some(file) => {
                    if !is_file_path(&file.path) {
                        violations.add("file.path", "file backend requires a valid path");
                    }
                    nest_format(&mut violations, "file.format", file.format.as_ref());
                }
            },
            AccessLogBackendType::Tcp => match &self.tcp {
                None => violations.add("tcp", MUST_BE_DEFINED),
                Some(tcp) => {
                    if !is_url(&tcp.address) {
                        violations.add("tcp.address", "tcp backend requires valid address");
                    }
                    nest_format(&mut violations, "tcp.format", tcp.format.as_ref());
                }
            },
            AccessLogBackendType::OpenTelemetry => match &self.open_telemetry {
                None => violations.add("openTelemetry", MUST_BE_DEFINED),
                Some(backend) => violations.nest("openTelemetry", backend.violations()),
            },
            AccessLogBackendType::Unknown(_) => violations.add("type", "unrecognized type"),
        }
        violations
    }
}

fn nest_format(violations: &mut Violations, path: &str, format: Option<&Format>) {
    if let Some(format) = format {
        violations.nest(path, format.violations());
    }
}

impl Format {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        // It counts whatever the type says.
        if let Some(text) = &self.plain {
            check_text(&mut violations, "plain", text);
        }
        match &self.kind {
            FormatType::Plain => match self.plain.as_deref() {
                None => violations.add("plain", MUST_BE_DEFINED),
                Some("") => violations.add("plain", MUST_NOT_BE_EMPTY),
                Some(_) => {}
            },
            FormatType::Json => match &self.json {
                None => violations.add("json", MUST_BE_DEFINED),
                Some(fields) if fields.is_empty() => violations.add("json", MUST_NOT_BE_EMPTY),
                Some(fields) => {
                    for (n, field) in fields.iter().enumerate() {
                        violations.nest(&format!("json[{n}]"), field.violations());
                    }
                }
            },
            FormatType::Unknown(_) => violations.add("type", "unrecognized type"),
        }
        violations
    }
}

impl KeyValue {
    fn violations(&self) -> Violations {
        let Self { key, value } = self;
        let mut violations = Violations::new();
        if key.is_empty() {
            violations.add("key", "key cannot be empty");
        }
        if value.is_empty() {
            violations.add("value", "value cannot be empty");
        }
        check_text(&mut violations, "value", value);
        // Both are spliced into the format as they are.
        let spliced = format!("{{\"{key}\": \"{value}\"}}");
        if serde_json::from_str::<Value>(&spliced).is_err() {
            violations.add("", "is not a valid JSON object");
        }
        violations
    }
}

impl OtelAccessLogBackend {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        otel_backend_ref::check(&mut violations, self.backend_ref.as_ref());
        if let Some(body) = &self.body {
            check_body(&mut violations, body);
            if values_in(body) > BODY_VALUES_MAX {
                violations.add("body", format!("must not have more than {BODY_VALUES_MAX} fields and items"));
            }
        }
        for (n, attribute) in self.attributes.iter().flatten().enumerate() {
            if let Some(message) = attribute_key_violation(&attribute.key) {
                violations.add(format!("attributes[{n}].key"), message);
            }
            check_text(&mut violations, &format!("attributes[{n}].value"), &attribute.value);
        }
        violations
    }
}

/// The body of a record is copied for each service and route, and a few bytes of JSON can need hundreds in memory.
const BODY_VALUES_MAX: usize = 256;

fn values_in(body: &Value) -> usize {
    match body {
        Value::Array(items) => items.iter().map(|item| 1 + values_in(item)).sum(),
        Value::Object(fields) => fields.values().map(|field| 1 + values_in(field)).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    }
}

/// Every text in the body of a record.
fn check_body(violations: &mut Violations, body: &Value) {
    match body {
        Value::String(text) => check_text(violations, "body", text),
        Value::Array(items) => items.iter().for_each(|item| check_body(violations, item)),
        Value::Object(fields) => {
            for (name, field) in fields {
                check_text(violations, "body", name);
                check_body(violations, field);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// A text in which Envoy replaces command operators, and the control plane those of Kuma before.
fn check_text(violations: &mut Violations, path: &str, text: &str) {
    if let Err(why) = format::substitute(text, |operator| super::KUMA_OPERATORS.contains(&operator).then_some("")) {
        violations.add(path, why.to_string());
    }
}

fn attribute_key_violation(key: &str) -> Option<&'static str> {
    let starts_well = key.starts_with(|c: char| c.is_ascii_lowercase());
    let words_fit = key
        .split(['.', '_'])
        .all(|word| !word.is_empty() && word.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit()));
    if key.is_empty() {
        Some(MUST_BE_DEFINED)
    } else if key.contains('%') {
        Some("must be a static OpenTelemetry attribute name; placeholders are only supported in values")
    } else if key.starts_with("otel.") {
        Some("must not use the reserved OpenTelemetry prefix 'otel.'")
    } else if !starts_well || !words_fit {
        Some(
            "must start with a lowercase letter, use only lowercase letters, digits, '.' or '_', avoid consecutive delimiters, and end with a letter or digit",
        )
    } else {
        None
    }
}
