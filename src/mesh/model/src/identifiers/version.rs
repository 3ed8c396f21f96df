//! The version of this project, and the version of Kuma that it is compatible with.

/// The version of this project. Packages, images and the chart have this version.
pub const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The compatible version of Kuma. The index of the REST API reports it, because Kuma's kumactl compares it as text.
pub const KUMA_VERSION: &str = "3.0.0";

/// What proxies, replicas and zones report, such as `3.0.0+1.2.3`. Our release is SemVer build metadata, which Kuma's
/// compatibility checks ignore.
pub const VERSION: &str = concat!("3.0.0+", env!("CARGO_PKG_VERSION"));

/// Both versions for a person: `1.2.3 (compatible with Kuma 3.0.0)`.
pub fn describe(release: &str, kuma_version: &str) -> String {
    format!("{release} (compatible with Kuma {kuma_version})")
}

/// The output of the `version` command, without a final newline. The detailed form has the fields of Kuma's.
pub fn output(program: &str, is_detailed: bool) -> String {
    if !is_detailed {
        return format!("{program}: {}", describe(RELEASE, KUMA_VERSION));
    }
    format!(
        "Product:       Kuma\n\
         Version:       {KUMA_VERSION}\n\
         Release:       {RELEASE}\n\
         Git Tag:       v{RELEASE}\n\
         Git Commit:    unknown\n\
         Build Date:    unknown"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reported_version_contains_both_versions() {
        assert_eq!(VERSION.split_once('+'), Some((KUMA_VERSION, RELEASE)));
    }
}
