//! Metrics of the control plane itself: identity, leadership, number of resources.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use metrics::gauge;
use metrics_exporter_prometheus::PrometheusHandle;
use model::registry::{CONFIG, KINDS};
use model::{Key, kinds::config::Config};
use store::Store;
use tokio_util::sync::CancellationToken;

use crate::defaults::CLUSTER_ID;
use crate::version::VERSION;

/// How often resources are counted.
const COUNT_INTERVAL: Duration = Duration::from_secs(60);

/// How often samples are added to their histograms.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(10);

/// Adds samples to their histograms until `stop`. Otherwise they would use memory until somebody requests the
/// metrics, which may never happen.
pub(crate) async fn keep_histograms(recorder: PrometheusHandle, stop: CancellationToken) {
    let mut tick = tokio::time::interval(UPKEEP_INTERVAL);
    while stop.run_until_cancelled(tick.tick()).await.is_some() {
        recorder.run_upkeep();
    }
}

/// Updates the metrics until `stop`.
pub(crate) async fn run(store: Arc<dyn Store>, instance_id: String, stop: CancellationToken) {
    let mut leadership = store.leadership();
    let mut tick = tokio::time::interval(COUNT_INTERVAL);
    loop {
        gauge!("leader").set(f64::from(u8::from(leadership.borrow_and_update().leads)));
        let state = store.snapshot();
        for kind in KINDS {
            // A double is exact for numbers of this size.
            gauge!("resources_count", "resource_type" => kind.name, "tenant" => "").set(state.count(*kind) as f64);
        }
        if let Some(cluster_id) = state.get(&Key::global(CONFIG, CLUSTER_ID)).and_then(|r| r.spec::<Config>()) {
            let labels = [
                ("product", "Kuma".to_owned()),
                ("version", VERSION.to_owned()),
                ("instance_id", instance_id.clone()),
                ("cluster_id", cluster_id.config.clone()),
            ];
            gauge!("cp_info", &labels).set(1.0);
        }
        tokio::select! {
            () = stop.cancelled() => return,
            _ = tick.tick() => {}
            changed = leadership.changed() => if changed.is_err() { return },
        }
    }
}

/// Sets the earliest expiry of each type of credential. A gauge cannot be removed, so a type that is no longer used gets infinity.
fn set_expiries(api: &api::ApiState, earliest: &mut BTreeMap<&'static str, f64>) {
    earliest.values_mut().for_each(|seconds| *seconds = f64::INFINITY);
    for expiry in api.expiry_sources.iter().flat_map(|source| source()) {
        let seconds = earliest.entry(expiry.credential).or_insert(f64::INFINITY);
        *seconds = seconds.min(expiry.expires.as_duration().as_secs_f64());
    }
    for (credential, seconds) in earliest {
        gauge!("credential_expiry_timestamp_seconds", "credential" => *credential).set(*seconds);
    }
}

/// Updates the expiries and `unapplied_resources`. A resource counts once for each reason, however many proxies lack it.
pub(crate) async fn count_unapplied(api: Arc<api::ApiState>) {
    const INTERVAL: Duration = Duration::from_secs(5);
    let mut earliest = BTreeMap::new();
    loop {
        set_expiries(&api, &mut earliest);
        let api = Arc::clone(&api);
        if let Ok(list) = tokio::task::spawn_blocking(move || api::UnappliedList::of_this_replica(&api)).await {
            for reason in model::UnappliedReason::ALL {
                let items = list.items.iter().chain(&list.warnings).filter(|item| item.reason == *reason);
                let resources: std::collections::BTreeSet<_> = items.map(|item| &item.origins).collect();
                let severity = if reason.is_warning() { "warning" } else { "error" };
                gauge!("unapplied_resources", "reason" => reason.name(), "severity" => severity)
                    .set(resources.len() as f64);
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
