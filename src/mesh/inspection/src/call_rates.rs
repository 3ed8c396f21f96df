//! How often the workloads of this zone call services.

use std::collections::{BTreeMap, BTreeSet};

use crate::inspector::Inspector;

impl Inspector {
    /// Calls per second, by the workload of the caller and the identifier of the service without a port. A pair without calls is
    /// left out. `None` if the rates are unknown.
    pub(crate) async fn collect_call_rates(
        &self,
        _mesh: &str,
        _services: BTreeSet<String>,
    ) -> Option<BTreeMap<(String, String), f64>> {
        None
    }
}
