//! Asks all replicas and zones, and runs the checks. It needs no leader, so it works during an outage.

use api_types::CheckItem;
use api_types::checks::{CheckReport, codes};
use model::Key;
use model::registry::MESH;
use rbac::MeshFilter;
use serde_json::Value;
use store::State;

use super::item::{add_disconnect_times, shorten};
use super::{control_planes, proxies};
use crate::service::{StatusError, StatusService};
use crate::visibility::{restrict_faults, restrict_propagation};

impl StatusService {
    /// Checks this control plane and the zones in `state`, for some meshes. `settings` is the body of `/config`, if the user may see it.
    /// With `items_max`, the items of a finding that have the same causes are merged, and so many are kept.
    ///
    /// # Errors
    /// If this process has neither proxies nor zones.
    pub async fn check(
        &self,
        state: &State,
        meshes: &MeshFilter,
        settings: Option<&Value>,
        items_max: Option<usize>,
    ) -> Result<CheckReport<CheckItem>, StatusError> {
        let started = clock::now();
        let both = futures::future::try_join(self.collect_faults(state, None, None), self.collect_propagation());
        let (mut unapplied, mut total) = Box::pin(both).await?;
        restrict_faults(&mut unapplied, meshes);
        restrict_propagation(&mut total, meshes, state);
        let mut report = CheckReport::default();
        if let MeshFilter::Only(names) = meshes {
            report.meshes.extend(names.iter().filter(|name| state.get(&Key::global(MESH, name)).is_some()).cloned());
            if report.meshes.is_empty() {
                report.add(
                    codes::ACCESS_DENIED,
                    CheckItem::new("", format!("the meshes of your roles do not exist: {names:?}")),
                );
            }
        }
        // Likely causes come before their effects.
        control_planes::check_replicas(&mut report, &unapplied.replicas, &(started..clock::now()));
        control_planes::check_answers(&mut report, unapplied.unknown.iter().chain(&total.unknown));
        for item in unapplied.items.into_iter().chain(unapplied.warnings) {
            report.add(item.reason.into(), item.into());
        }
        proxies::excuse_drained(&mut total.impact, &self.store.snapshot());
        proxies::excuse_unknown(&mut total.impact, &total.unknown, &self.store.snapshot());
        proxies::check_connections(&mut report, &total.impact, &total.propagation.pending);
        proxies::check_stored(&mut report, &self.store.snapshot(), meshes);
        for code in settings.into_iter().flat_map(api_types::checks::unsafe_settings) {
            report.add(code, CheckItem::new("", code.meaning));
        }
        add_disconnect_times(&mut report, &self.store.snapshot());
        if let Some(items_max) = items_max {
            report.findings.iter_mut().for_each(|finding| shorten(&mut finding.items, items_max));
        }
        Ok(report)
    }
}
