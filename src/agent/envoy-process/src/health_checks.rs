//! Notices when no endpoint of a cluster passes its health check. Envoy then calls all of them, so no call shows it.

use std::collections::BTreeSet;
use std::time::Duration;

use background::Backoff;
use call_stats::{NoticeKind, ProxyNotice};
use tokio_util::sync::CancellationToken;

use crate::admin::AdminClient;

/// The pause between two looks. It grows while the proxy has no health checks.
const PAUSES: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_mins(1));
const GAUGES: &str = "/stats?type=Gauges&filter=(health_check.healthy|membership_total)$";

/// Reports each cluster that has failed in two looks in a row, until `stop`. A single look could precede the first check.
pub async fn watch(admin: AdminClient, report: impl Fn(ProxyNotice), stop: CancellationToken) -> anyhow::Result<()> {
    let mut pauses = PAUSES;
    let mut failed_before = BTreeSet::new();
    while stop.run_until_cancelled(tokio::time::sleep(pauses.next_pause())).await.is_some() {
        let read = async { admin.get(GAUGES).await.ok()?.text().await.ok() };
        let gauges = stop.run_until_cancelled(read).await.flatten().unwrap_or_default();
        if gauges.contains(".health_check.") {
            pauses.reset();
        }
        let failed = list_failed(&gauges);
        for cluster in failed.intersection(&failed_before) {
            report(ProxyNotice::new(NoticeKind::FailedHealthChecks, cluster, ""));
        }
        failed_before = failed;
    }
    Ok(())
}

/// The clusters that have endpoints, but no healthy one.
fn list_failed(gauges: &str) -> BTreeSet<String> {
    let select = |end| gauges.lines().filter_map(move |line| line.strip_prefix("cluster.")?.strip_suffix(end));
    let empty = BTreeSet::from_iter(select(".membership_total: 0"));
    select(".health_check.healthy: 0").filter(|name| !empty.contains(name)).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_fails_if_it_has_endpoints_and_none_is_healthy() {
        let describe = |(name, healthy, total)| {
            format!("cluster.{name}.health_check.healthy: {healthy}\ncluster.{name}.membership_total: {total}\n")
        };
        let gauges = [("good", 10, 20), ("sick", 0, 2), ("empty", 0, 0)].map(describe).concat();
        assert_eq!(list_failed(&gauges), ["sick".to_owned()].into());
    }
}
