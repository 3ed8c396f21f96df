//! ResourceQuotas and LimitRanges.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::or_default;

/// Amounts by the name of a resource, such as `cpu` or `limits.cpu`.
pub type Quantities = BTreeMap<String, Quantity>;

/// An amount as Kubernetes writes it, such as `500m` or `64Mi`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Quantity(pub String);

impl Quantity {
    /// Thousandths of its unit: of processors, or of bytes. `None` if it is no amount.
    pub fn millis(&self) -> Option<u64> {
        let number = self.0.trim_end_matches(|c: char| c.is_ascii_alphabetic());
        let suffix = &self.0[number.len()..];
        let (prefix, base) = suffix.strip_suffix('i').map_or((suffix, 1000_f64), |prefix| (prefix, 1024.0));
        let exponents = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"].into_iter().zip(-3..);
        let (_, exponent) = exponents.chain([("K", 1)]).find(|(name, _)| *name == prefix)?;
        let millis = number.parse::<f64>().ok()? * base.powi(exponent) * 1000.0;
        (millis >= 0.0).then(|| millis.round() as u64)
    }
}

impl<'de> Deserialize<'de> for Quantity {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(match Value::deserialize(deserializer)? {
            Value::String(text) => text,
            other => other.to_string(),
        }))
    }
}

/// A ResourceQuota.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ResourceQuotaView {
    #[serde(deserialize_with = "or_default")]
    pub spec: ResourceQuotaSpec,
}

/// The spec of a ResourceQuota.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct ResourceQuotaSpec {
    /// The most that all Pods of the namespace may use together.
    #[serde(deserialize_with = "or_default")]
    pub hard: Quantities,
}

/// A LimitRange.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct LimitRangeView {
    #[serde(deserialize_with = "or_default")]
    pub spec: LimitRangeSpec,
}

/// The spec of a LimitRange.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct LimitRangeSpec {
    #[serde(deserialize_with = "or_default")]
    pub limits: Vec<LimitRangeItem>,
}

/// The bounds for each object of one type.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LimitRangeItem {
    /// `Container`, `Pod` or `PersistentVolumeClaim`.
    #[serde(rename = "type")]
    pub kind: String,
    #[serde(deserialize_with = "or_default")]
    pub min: Quantities,
    #[serde(deserialize_with = "or_default")]
    pub max: Quantities,
    /// The limits that Kubernetes gives to a container without its own.
    #[serde(deserialize_with = "or_default")]
    pub default: Quantities,
    #[serde(deserialize_with = "or_default")]
    pub max_limit_request_ratio: Quantities,
}
