//! Versions of the proxy, and their compatibility with this control plane.

use serde::{Deserialize, Serialize};

use super::transparent_proxy::nullable;

/// Version of `kuma-dp`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ReportedKumaDp {
    /// For example `3.0.0`.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "String::is_empty")]
    pub version: String,
    /// Git tag of the build.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "String::is_empty")]
    pub git_tag: String,
    /// Git commit of the build.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "String::is_empty")]
    pub git_commit: String,
    #[serde(deserialize_with = "nullable", skip_serializing_if = "String::is_empty")]
    pub build_date: String,
}

/// Version of Envoy, as reported by `kuma-dp`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ReportedEnvoy {
    /// The full build text.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "String::is_empty")]
    pub build: String,
    /// For example `1.39.0`.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "String::is_empty")]
    pub version: String,
    /// Whether `kuma-dp` supports this version of Envoy.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "std::ops::Not::not")]
    pub kuma_dp_compatible: bool,
}

impl ReportedEnvoy {
    /// Whether it is known to be older than 1.39.1, the first version that this control plane is made for.
    pub(super) fn is_old(&self) -> bool {
        self.is_before([1, 39, 1])
    }

    /// Whether it is known to be older than this version.
    pub(super) fn is_before(&self, version: [u32; 3]) -> bool {
        let numbers = self.version.split(['.', '-', '+']).take(3).map(|number| number.parse().unwrap_or(0_u32));
        !self.version.is_empty() && numbers.lt(version)
    }
}

/// Both versions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ProxyVersion {
    #[serde(deserialize_with = "nullable")]
    pub kuma_dp: ReportedKumaDp,
    #[serde(deserialize_with = "nullable")]
    pub envoy: ReportedEnvoy,
    /// Versions of other components, by name.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub dependencies: std::collections::BTreeMap<String, String>,
}

/// Whether a `kuma-dp` is compatible with a control plane: equal major versions, and minor versions that
/// differ by at most two. Versions that cannot be compared count as compatible.
pub fn is_compatible(control_plane: &str, proxy: &str) -> bool {
    match (major_minor(control_plane), major_minor(proxy)) {
        (Some((cp_major, cp_minor)), Some((major, minor))) => cp_major == major && cp_minor.abs_diff(minor) <= 2,
        _ => true,
    }
}

fn major_minor(version: &str) -> Option<(u64, u64)> {
    if version.contains("preview") {
        return None;
    }
    let core = version.split(['-', '+']).next()?;
    let mut parts = core.split('.');
    let major = parts.next()?;
    let minor = parts.next()?;
    let patch = parts.next()?;
    patch.parse::<u64>().ok()?;
    let pair = (major.parse().ok()?, minor.parse().ok()?);
    parts.next().is_none().then_some(pair)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_suit_within_two_minors() {
        for (proxy, suits) in [
            ("3.0.0", true),
            ("3.2.9", true),
            ("3.3.0", false),
            ("2.13.0", false),
            ("0.0.0-preview.v1", true),
            ("unknown", true),
            ("", true),
        ] {
            assert_eq!(is_compatible("3.0.0", proxy), suits, "{proxy}");
        }
    }
}
