//! The connections that clients have open to Envoy.

use std::time::Duration;

use crate::admin::AdminClient;

/// For how many seconds in a row there must be no connection.
const IDLE_POLLS: u32 = 3;

/// Returns when Envoy has had no connection for a few seconds.
pub async fn until_none(admin: &AdminClient) {
    let mut ticks = tokio::time::interval(Duration::from_secs(1));
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut idle_polls = 0;
    while idle_polls < IDLE_POLLS {
        ticks.tick().await;
        idle_polls = if count(admin).await == Some(0) { idle_polls + 1 } else { 0 };
    }
}

/// `None` if Envoy does not tell.
pub async fn count(admin: &AdminClient) -> Option<u64> {
    let answer = admin.get("/stats?type=Gauges&filter=^listener\\..*downstream_cx_active$").await.ok()?;
    sum(&answer.text().await.ok()?)
}

/// Leaves out Envoy's own listeners, and the figures of each worker.
fn sum(stats: &str) -> Option<u64> {
    let is_left_out = |name: &str| {
        let is_worker = |part: &str| part.strip_prefix("worker_").is_some_and(|index| index.parse::<u32>().is_ok());
        name.starts_with("listener.admin.") || name.starts_with("listener.system_") || name.split('.').any(is_worker)
    };
    let figures = stats.lines().filter_map(|line| line.rsplit_once(": "));
    figures.filter_map(|(name, open)| if is_left_out(name) { Some(0) } else { open.parse().ok() }).reduce(|a, b| a + b)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_summed_over_listeners() {
        for (listeners, expected) in [
            (&["admin", "a", "a.worker_0", "kri_msvc_default__kube-system_dns_53"][..], Some(4)),
            (&["admin", "system_dynamicconfig"], Some(0)),
            (&[], None),
        ] {
            let lines: Vec<_> = listeners.iter().map(|it| format!("listener.{it}.downstream_cx_active: 2\n")).collect();
            assert_eq!(sum(&lines.concat()), expected);
        }
    }
}
