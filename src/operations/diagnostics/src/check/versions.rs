//! Checks of the versions of `kuma-dp` and Envoy.

use api_types::checks::Finding;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::version::RELEASE;

api_types::declare_codes! {
    pub(super) const CODES;
    INCOMPATIBLE_PROXY = Warning "IncompatibleProxy":
        "the version of a `kuma-dp` is not supported by its control plane",
        "upgrade and restart the proxy",
        "operate/upgrade.md";
    OUTDATED_PROXY = Warning "OutdatedProxy":
        "a proxy runs an older `kuma-dp` or Envoy than the release of the control plane",
        "install the release on its machine and run `systemctl reload kuma-dp` or `kuma-dp reload`, or restart its Pod",
        "operate/upgrade.md#find-outdated-proxies";
}

/// The Envoy in the packages and images of this release.
const ENVOY: &str = "1.40.0";

pub(super) fn check_version(insight: &DataplaneInsight) -> Option<Finding> {
    let stream = insight.last_subscription().filter(|stream| stream.is_online())?;
    let agent = stream.version.as_ref()?.kuma_dp.as_ref()?;
    if !agent.kuma_cp_compatible && !agent.version.is_empty() {
        let message = format!("its control plane does not support kuma-dp {}", agent.version);
        return Some(Finding::new(INCOMPATIBLE_PROXY, message));
    }
    Some(Finding::new(OUTDATED_PROXY, describe_outdated(insight)?))
}

/// Names the programs of an online proxy that are older than those of this release.
pub fn describe_outdated(insight: &DataplaneInsight) -> Option<String> {
    let version = insight.last_subscription().filter(|stream| stream.is_online())?.version.as_ref()?;
    compare(&version.kuma_dp.as_ref()?.version, &version.envoy.as_ref()?.version)
}

/// Kuma's own `kuma-dp` has no release after a `+`, and comes with its own Envoy.
fn compare(agent: &str, envoy: &str) -> Option<String> {
    let (_, release) = agent.split_once('+')?;
    let older =
        [("kuma-dp", release, RELEASE), ("Envoy", envoy, ENVOY)].into_iter().filter_map(|(name, own, current)| {
            let own @ [major, minor, patch] = numbers(own)?;
            (own < numbers(current)?).then(|| format!("{name} {major}.{minor}.{patch} is older than {current}"))
        });
    older.reduce(|agent, envoy| format!("{agent}, and {envoy}"))
}

fn numbers(version: &str) -> Option<[u32; 3]> {
    let numbers: Option<Vec<_>> = version.split('-').next()?.split('.').map(|number| number.parse().ok()).collect();
    numbers?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use model::Key;
    use model::registry::DATAPLANE_INSIGHT;
    use model::version::VERSION;
    use serde_json::json;

    use super::*;
    use crate::check::proxies::check_proxies;
    use crate::check::tests::{build_state, list_codes};

    #[test]
    fn a_connected_proxy_of_an_older_version_is_reported() {
        let outdated =
            json!({"kumaDp": {"version": "3.0.0+0.0.9", "kumaCpCompatible": true}, "envoy": {"version": "1.39.1"}});
        for (version, expected) in
            [(json!({"kumaDp": {"version": "2.9.0"}}), "IncompatibleProxy"), (outdated, "OutdatedProxy")]
        {
            let stream = json!({"connectTime": "2026-01-01T00:00:00Z", "version": version});
            let state =
                build_state([(Key::new(DATAPLANE_INSIGHT, "default", "web"), json!({"subscriptions": [stream]}))]);
            assert_eq!(list_codes(check_proxies(&state, &rbac::MeshFilter::All)), expected);
        }
    }

    #[test]
    fn the_current_envoy_is_that_of_the_packages() {
        assert!(include_str!("../../../../../deploy/packages/envoy.txt").contains(&format!("=={ENVOY} ")));
    }

    #[test]
    fn only_older_releases_are_outdated() {
        let agent = format!("kuma-dp 0.0.9 is older than {RELEASE}");
        let envoy = format!("Envoy 1.9.0 is older than {ENVOY}");
        for (versions, expected) in [
            ((VERSION, ENVOY), None),
            (("3.0.0+99.0.0", "1.100.0"), None),
            (("3.0.0", "1.39.0"), None),
            (("3.0.0+0.0.9", "1.9.0"), Some(format!("{agent}, and {envoy}"))),
            (("3.0.0+0.0.9", "unknown"), Some(agent)),
            ((VERSION, "1.9.0-dev"), Some(envoy)),
        ] {
            assert_eq!(compare(versions.0, versions.1), expected, "{versions:?}");
        }
    }
}
