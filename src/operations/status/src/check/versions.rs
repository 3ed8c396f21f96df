//! Which proxies run an older release than this control plane.

use model::kinds::dataplane_insight::DataplaneInsight;
use model::version::RELEASE;

/// The Envoy in the packages and images of this release.
const ENVOY: &str = "1.40.0";

/// What is outdated in a proxy that is online.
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
    use model::version::VERSION;

    use super::*;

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
