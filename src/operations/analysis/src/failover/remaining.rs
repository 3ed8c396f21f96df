//! The calls that the drained instances of this zone still get.

use std::collections::BTreeMap;

use api_types::RemainingService;
use call_stats::{CallTally, PENDING_INTERVAL_S, PortSnapshot, SeriesSubject};
use model::Kri;
use model::kinds::mesh_drain::DrainConf;
use model::registry::MESH_SERVICE;
use xds::MeshView;

use crate::explain::full_name;

/// `ports` has the sums of each instance over the last `window_s` seconds.
pub fn sum_remaining_calls(
    view: &MeshView,
    drain: &DrainConf,
    ports: &[PortSnapshot],
    window_s: u32,
) -> Vec<RemainingService> {
    let is_drained = |subject: &SeriesSubject| match subject {
        SeriesSubject::Instance(name) => {
            view.dataplane(name).is_some_and(|it| drain.has_instance(&view.settings().zone, &it.labels))
        }
        _ => false,
    };
    let mut sums = BTreeMap::<_, CallTally>::new();
    for snapshot in ports {
        let service = Kri::parse(&snapshot.port.service)
            .filter(|it| it.kind == MESH_SERVICE && view.is_drained_service(drain, it));
        let Some(service) = service else { continue };
        for (_, timeline) in snapshot.series.iter().filter(|(subject, _)| is_drained(subject)) {
            sums.entry(full_name(&service)).or_default().add(&timeline.sum_since(0));
        }
    }
    let window_s = u64::from(window_s.max(1));
    let remaining = sums.into_iter().map(|(service, tally)| {
        let samples = tally.open_connections.saturating_add(tally.streaming).saturating_add(tally.waiting);
        let open = samples.saturating_mul(PENDING_INTERVAL_S.into()).div_ceil(window_s);
        RemainingService { service, calls_per_second: tally.calls() / window_s as f64, open }
    });
    remaining.filter(|it| it.calls_per_second > 0.0 || it.open > 0).collect()
}
