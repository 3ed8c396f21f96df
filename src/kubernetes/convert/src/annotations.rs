//! The annotations and labels that users steer Kuma with, and how their values are read.

use std::collections::BTreeMap;
use std::str::FromStr as _;

use model::Labels;
use model::kinds::duration::GoDuration;

/// `enabled` on a namespace or Pod whose sidecar is injected. A label.
pub const SIDECAR_INJECTION: &str = "kuma.io/sidecar-injection";
/// Whether a Pod has a sidecar that was injected.
pub const SIDECAR_INJECTED: &str = "kuma.io/sidecar-injected";
/// The settings of transparent proxying of a Pod with a sidecar, as YAML.
pub const TRANSPARENT_PROXY_CONFIG: &str = "traffic.kuma.io/transparent-proxy-config";
/// Type of the zone proxy behind a Service: `ingress` or `egress`. A label.
pub const ZONE_PROXY_TYPE: &str = "k8s.kuma.io/zone-proxy-type";
/// Label of a MeshService with all Pods of a Service, but without a cluster IP. It exists only for the routes of gateways, or
/// for other zones.
pub const GATEWAY_BACKEND: &str = "gateways.kuma.io/backend";
/// Ports of a Pod whose traffic bypasses its proxy.
pub const EXCLUDE_INBOUND_PORTS: &str = "traffic.kuma.io/exclude-inbound-ports";
/// On a Service: the workload whose machines get its calls, together with its Pods.
pub const MACHINE_WORKLOAD: &str = "kuma.io/machine-workload";
/// On a Namespace: the workloads, separated by commas, whose machines its Services may include.
pub const ALLOWED_MACHINE_WORKLOADS: &str = "kuma.io/allowed-machine-workloads";
/// Whether a Service is left alone.
pub const IGNORE: &str = "kuma.io/ignore";
/// Set by the injector: the probes and hooks that may behave differently with a sidecar. It becomes an event.
pub const PROBE_WARNINGS: &str = "kuma.io/probe-warnings";
/// Set by the injector: the other fields of the Pod that behave differently with a sidecar. It becomes an event.
pub const FIELD_WARNINGS: &str = "kuma.io/field-warnings";
/// Port on which the proxy answers the probes of the application.
pub const PROBE_PROXY_PORT: &str = "kuma.io/application-probe-proxy-port";
/// Port of Envoy's admin API.
pub const ENVOY_ADMIN_PORT: &str = "kuma.io/envoy-admin-port";

/// ContainerPatches that the containers of Kuma in a Pod get.
pub const CONTAINER_PATCHES: &str = "kuma.io/container-patches";

/// Limits for all annotations of a Pod that are read, together. An item of a few bytes can need kilobytes of memory.
const LEN_MAX: usize = 256 << 10;
const ITEMS_MAX: usize = 4096;

/// A value that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AnnotationError {
    /// It is none of those that are known.
    #[error("annotation \"{key}\" has wrong value \"{value}\"")]
    Value { key: String, value: String },
    /// It is no number in its range.
    #[error("failed to parse annotation {key:?}: strconv.ParseUint: parsing {value:?}: {}", if *.is_number { "value out of range" } else { "invalid syntax" })]
    Number {
        key: String,
        value: String,
        /// Whether it is a number at all.
        is_number: bool,
    },
    /// It is no span of time.
    #[error("failed to parse annotation {key:?}: {reason}")]
    Duration { key: String, reason: String },
    /// With it, the annotations are too large.
    #[error(
        "annotation {key:.300} is too large: those of Kuma may have {LEN_MAX} bytes and {ITEMS_MAX} items or lines together"
    )]
    TooLarge { key: String },
    /// It is no list of keys and values.
    #[error("invalid format. Map in {key:?} has to be provided in the following format: key1=value1;key2=value2")]
    Map { key: String },
}

/// The annotations or labels of an object.
#[derive(Clone, Copy, Debug)]
pub struct Annotations<'a>(pub &'a Labels);

impl<'a> Annotations<'a> {
    /// Checks the annotations of Kuma and of Multus before they are split or parsed.
    ///
    /// # Errors
    /// [`AnnotationError::TooLarge`].
    pub fn check_size(self) -> Result<(), AnnotationError> {
        let mut len = 0;
        let mut items = 0;
        for (key, value) in
            self.0.iter().filter(|(key, _)| key.contains("kuma.io/") || key.ends_with("cncf.io/networks"))
        {
            len += key.len() + value.len();
            items += 1 + value.bytes().filter(|byte| b",;\n\r[{".contains(byte)).count();
            if len > LEN_MAX || items > ITEMS_MAX {
                return Err(AnnotationError::TooLarge { key: key.clone() });
            }
        }
        Ok(())
    }

    /// A text.
    pub fn text(self, key: &str) -> Option<&'a str> {
        self.0.get(key).map(String::as_str)
    }

    /// `true` and `yes`, `false` and `no`.
    ///
    /// # Errors
    /// [`AnnotationError::Value`] for anything else.
    pub fn boolean(self, key: &str) -> Result<Option<bool>, AnnotationError> {
        match self.text(key) {
            None => Ok(None),
            Some("true" | "yes") => Ok(Some(true)),
            Some("false" | "no") => Ok(Some(false)),
            Some(value) => Err(AnnotationError::Value { key: key.to_owned(), value: value.to_owned() }),
        }
    }

    /// As [`Annotations::boolean`], and `enabled` and `disabled`.
    ///
    /// # Errors
    /// [`AnnotationError::Value`] for anything else.
    pub fn enabled(self, key: &str) -> Result<Option<bool>, AnnotationError> {
        match self.text(key) {
            Some("enabled") => Ok(Some(true)),
            Some("disabled") => Ok(Some(false)),
            _ => self.boolean(key),
        }
    }

    /// A number that is not negative.
    ///
    /// # Errors
    /// [`AnnotationError::Number`] for anything else.
    pub fn number<T: TryFrom<u64>>(self, key: &str) -> Result<Option<T>, AnnotationError> {
        let Some(value) = self.text(key) else { return Ok(None) };
        let is_number = !value.is_empty() && value.bytes().all(|b| b.is_ascii_digit());
        let number = value.parse::<u64>().ok().filter(|_| is_number).and_then(|number| T::try_from(number).ok());
        let wrong = || AnnotationError::Number { key: key.to_owned(), value: value.to_owned(), is_number };
        number.map(Some).ok_or_else(wrong)
    }

    /// A span of time.
    ///
    /// # Errors
    /// [`AnnotationError::Duration`] for anything else.
    pub fn duration(self, key: &str) -> Result<Option<GoDuration>, AnnotationError> {
        let read = |value| {
            GoDuration::from_str(value)
                .map_err(|error| AnnotationError::Duration { key: key.to_owned(), reason: error.to_string() })
        };
        self.text(key).map(read).transpose()
    }

    /// Texts with commas between; empty ones are left out.
    pub fn list(self, key: &str) -> Vec<String> {
        self.text(key).unwrap_or_default().split(',').filter(|part| !part.is_empty()).map(str::to_owned).collect()
    }

    /// Keys and values as `key1=value1;key2=value2`.
    ///
    /// # Errors
    /// [`AnnotationError::Map`] for anything else.
    pub fn map(self, key: &str) -> Result<BTreeMap<String, String>, AnnotationError> {
        let Some(text) = self.text(key) else { return Ok(BTreeMap::new()) };
        let pair = |part: &str| match part.split('=').collect::<Vec<_>>()[..] {
            [name, value] => Ok((name.to_owned(), value.to_owned())),
            _ => Err(AnnotationError::Map { key: key.to_owned() }),
        };
        text.split(';').map(pair).collect()
    }
}

/// The mesh of an object: by its own label, that of its namespace, or the default one.
pub fn mesh_of<'a>(labels: &'a Labels, namespace: &'a Labels) -> &'a str {
    explicit_mesh_of(labels, namespace).unwrap_or("default")
}

/// The mesh that the labels of an object or of its namespace name.
pub fn explicit_mesh_of<'a>(labels: &'a Labels, namespace: &'a Labels) -> Option<&'a str> {
    let named = |labels: &'a Labels| Annotations(labels).text(model::labels::MESH).filter(|mesh| !mesh.is_empty());
    named(labels).or_else(|| named(namespace))
}
