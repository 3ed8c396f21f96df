//! The variables `OTEL_EXPORTER_OTLP_*` of `kuma-dp`.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::config::Signal;

const PREFIX: &str = "OTEL_EXPORTER_OTLP_";

/// A setting of an OTLP exporter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Setting {
    Certificate,
    ClientCertificate,
    ClientKey,
    Compression,
    Endpoint,
    Headers,
    Insecure,
    Protocol,
    Timeout,
}

/// Each setting with the end of its variable, and its name in Kuma's inventory.
const SETTINGS: [(Setting, &str, &str); 9] = [
    (Setting::Certificate, "CERTIFICATE", "certificate"),
    (Setting::ClientCertificate, "CLIENT_CERTIFICATE", "clientCertificate"),
    (Setting::ClientKey, "CLIENT_KEY", "clientKey"),
    (Setting::Compression, "COMPRESSION", "compression"),
    (Setting::Endpoint, "ENDPOINT", "endpoint"),
    (Setting::Headers, "HEADERS", "headers"),
    (Setting::Insecure, "INSECURE", "insecure"),
    (Setting::Protocol, "PROTOCOL", "protocol"),
    (Setting::Timeout, "TIMEOUT", "timeout"),
];

/// The variables that configure exporters. It is not `Debug`, because they hold credentials.
#[derive(Clone, Default)]
pub struct OtelEnvironment(BTreeMap<String, String>);

/// A variable that is set.
#[derive(Clone, Copy)]
pub(super) struct Variable<'a> {
    pub(super) name: &'a str,
    pub(super) value: &'a str,
    /// Whether it is for all signals.
    pub(super) is_shared: bool,
}

impl OtelEnvironment {
    /// Those of this process.
    pub fn read() -> Self {
        Self::new(std::env::vars_os().map(|(name, value)| [name, value].map(|it| it.to_string_lossy().into_owned())))
    }

    /// An empty variable counts as not set.
    pub(super) fn new(variables: impl IntoIterator<Item = [String; 2]>) -> Self {
        let trimmed = variables.into_iter().map(|[name, value]| (name, value.trim().to_owned()));
        Self(trimmed.filter(|(name, value)| name.starts_with(PREFIX) && !value.is_empty()).collect())
    }

    /// The variable for one signal, or with `None` that for all.
    pub(super) fn find(&self, signal: Option<Signal>, setting: Setting) -> Option<Variable<'_>> {
        let (_, end, _) = SETTINGS.iter().find(|(it, ..)| *it == setting)?;
        let infix = signal.map(|signal| format!("{}_", signal.name().to_uppercase())).unwrap_or_default();
        let (name, value) = self.0.get_key_value(&format!("{PREFIX}{infix}{end}"))?;
        Some(Variable { name, value, is_shared: signal.is_none() })
    }

    /// Tells the control plane which variables are set, without their values.
    pub fn build_inventory(&self) -> Value {
        let mut inventory = json!({"pipeEnabled": true});
        for signal in [None].into_iter().chain(Signal::ALL.map(Some)) {
            let present = SETTINGS.iter().filter(|(setting, ..)| self.find(signal, *setting).is_some());
            let kinds = Vec::from_iter(present.map(|(.., kind)| *kind));
            if kinds.is_empty() {
                continue;
            }
            let name = signal.map_or("shared", Signal::name);
            let mut layer = Map::from_iter(kinds.iter().map(|kind| (format!("{kind}Present"), true.into())));
            layer.insert("signal".to_owned(), name.into());
            layer.extend(signal.map(|_| ("overrideKinds".to_owned(), kinds.into())));
            inventory[name] = layer.into();
        }
        inventory
    }
}
