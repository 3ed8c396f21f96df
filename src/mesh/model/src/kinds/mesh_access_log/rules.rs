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

    fn check(&self, faults: &mut Violations) {
        target_ref::check_top(faults, self.target_ref.as_ref(), !self.rules.is_empty());
        match (self.to.is_empty(), self.rules.is_empty()) {
            (false, false) => faults.add("spec", "'to' must be empty when 'rules' is defined"),
            (true, true) => faults.add("spec", TO_OR_RULES),
            (true, false) | (false, true) => {}
        }
        policy_parts::check_to(faults, &self.to, target_ref::ALL_TO, |to| to.default.faults());
        for (i, rule) in self.rules.iter().enumerate() {
            for (j, one) in rule.matches.iter().enumerate() {
                faults.nest(&format!("spec.rules[{i}].matches[{j}]"), one.faults());
            }
            faults.nest(&format!("spec.rules[{i}].default"), rule.default.faults());
        }
    }
}

/// Each becomes a logger for every port and route that the policy applies to.
const BACKENDS_MAX: usize = 16;

impl AccessLogConf {
    fn faults(&self) -> Violations {
        let mut faults = Violations::new();
        match &self.backends {
            None => faults.add("backends", MUST_BE_DEFINED),
            Some(backends) if backends.len() > BACKENDS_MAX => {
                faults.add("backends", format!("must have at most {BACKENDS_MAX} items"));
            }
            Some(backends) => {
                for (k, backend) in backends.iter().enumerate() {
                    faults.nest(&format!("backends[{k}]"), backend.faults());
                }
            }
        }
        faults
    }
}

impl AccessLogBackend {
    fn faults(&self) -> Violations {
        let mut faults = Violations::new();
        match &self.kind {
            AccessLogBackendType::File => match &self.file {
                None => faults.add("file", MUST_BE_DEFINED),
                Some(file) => {
                    if !is_file_path(&file.path) {
                        faults.add("file.path", "file backend requires a valid path");
                    }
                    nest_format(&mut faults, "file.format", file.format.as_ref());
                }
            },
            AccessLogBackendType::Tcp => match &self.tcp {
                None => faults.add("tcp", MUST_BE_DEFINED),
                Some(tcp) => {
                    if !is_url(&tcp.address) {
                        faults.add("tcp.address", "tcp backend requires valid address");
                    }
                    nest_format(&mut faults, "tcp.format", tcp.format.as_ref());
                }
            },
            AccessLogBackendType::OpenTelemetry => match &self.open_telemetry {
                None => faults.add("openTelemetry", MUST_BE_DEFINED),
                Some(backend) => faults.nest("openTelemetry", backend.faults()),
            },
            AccessLogBackendType::Unknown(_) => faults.add("type", "unrecognized type"),
        }
        faults
    }
}

fn nest_format(faults: &mut Violations, path: &str, format: Option<&Format>) {
    if let Some(format) = format {
        faults.nest(path, format.faults());
    }
}

impl Format {
    fn faults(&self) -> Violations {
        let mut faults = Violations::new();
        // It counts whatever the type says.
        if let Some(text) = &self.plain {
            check_text(&mut faults, "plain", text);
        }
        match &self.kind {
            FormatType::Plain => match self.plain.as_deref() {
                None => faults.add("plain", MUST_BE_DEFINED),
                Some("") => faults.add("plain", MUST_NOT_BE_EMPTY),
                Some(_) => {}
            },
            FormatType::Json => match &self.json {
                None => faults.add("json", MUST_BE_DEFINED),
                Some(fields) if fields.is_empty() => faults.add("json", MUST_NOT_BE_EMPTY),
                Some(fields) => {
                    for (n, field) in fields.iter().enumerate() {
                        faults.nest(&format!("json[{n}]"), field.faults());
                    }
                }
            },
            FormatType::Unknown(_) => faults.add("type", "unrecognized type"),
        }
        faults
    }
}

impl KeyValue {
    fn faults(&self) -> Violations {
        let Self { key, value } = self;
        let mut faults = Violations::new();
        if key.is_empty() {
            faults.add("key", "key cannot be empty");
        }
        if value.is_empty() {
            faults.add("value", "value cannot be empty");
        }
        check_text(&mut faults, "value", value);
        // Both are spliced into the format as they are.
        let spliced = format!("{{\"{key}\": \"{value}\"}}");
        if serde_json::from_str::<Value>(&spliced).is_err() {
            faults.add("", "is not a valid JSON object");
        }
        faults
    }
}

impl OtelAccessLogBackend {
    fn faults(&self) -> Violations {
        let mut faults = Violations::new();
        otel_backend_ref::check(&mut faults, self.backend_ref.as_ref());
        if let Some(body) = &self.body {
            check_body(&mut faults, body);
            if values_in(body) > BODY_VALUES_MAX {
                faults.add("body", format!("must not have more than {BODY_VALUES_MAX} fields and items"));
            }
        }
        for (n, attribute) in self.attributes.iter().flatten().enumerate() {
            if let Some(message) = attribute_key_fault(&attribute.key) {
                faults.add(format!("attributes[{n}].key"), message);
            }
            check_text(&mut faults, &format!("attributes[{n}].value"), &attribute.value);
        }
        faults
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
fn check_body(faults: &mut Violations, body: &Value) {
    match body {
        Value::String(text) => check_text(faults, "body", text),
        Value::Array(items) => items.iter().for_each(|item| check_body(faults, item)),
        Value::Object(fields) => {
            for (name, field) in fields {
                check_text(faults, "body", name);
                check_body(faults, field);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// A text in which Envoy replaces command operators, and the control plane those of Kuma before.
fn check_text(faults: &mut Violations, path: &str, text: &str) {
    if let Err(why) = format::substitute(text, |operator| super::KUMA_OPERATORS.contains(&operator).then_some("")) {
        faults.add(path, why.to_string());
    }
}

fn attribute_key_fault(key: &str) -> Option<&'static str> {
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
