//! Versions of TLS.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use super::rules::one_of;
use super::text_enum::text_enum;
use crate::violation::Violations;

text_enum! {
    /// A version of TLS.
    pub enum TlsVersion {
        /// Whatever Envoy takes.
        Auto = "TLSAuto",
        /// 1.0.
        Tls10 = "TLS10",
        /// 1.1.
        Tls11 = "TLS11",
        /// 1.2.
        Tls12 = "TLS12",
        /// 1.3.
        Tls13 = "TLS13",
    }
}

/// A range of versions.
#[skip_serializing_none]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TlsVersionRange {
    /// The lowest TLS version.
    #[schemars(extend("default" = "TLSAuto"))]
    pub min: Option<TlsVersion>,
    /// The highest TLS version.
    #[schemars(extend("default" = "TLSAuto"))]
    pub max: Option<TlsVersion>,
}

impl TlsVersionRange {
    /// The violations of the range.
    pub(crate) fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        for (field, version) in [("min", &self.min), ("max", &self.max)] {
            if version.as_ref().is_some_and(|version| !version.is_known()) {
                violations.add(field, one_of(field, TlsVersion::TEXTS));
            }
        }
        if let (Some(min), Some(max)) = (&self.min, &self.max)
            && *min != TlsVersion::Auto
            && *max != TlsVersion::Auto
            && min.is_known()
            && max.is_known()
            && min > max
        {
            violations.add("min", "min version must be lower than max");
        }
        violations
    }
}
