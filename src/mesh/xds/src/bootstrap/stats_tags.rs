//! The expressions that turn parts of the names of statistics into Kuma's labels.
//!
//! Envoy searches each expression in each new statistic with `std::regex`, and a service has about 170 statistics. With
//! Kuma's expressions this is most of the time that Envoy needs to start. Two things avoid it:
//!
//! - Envoy skips an expression that begins with `^`, another first word, and `\.`.
//! - A search that fails is repeated at every character, even if the expression begins with `^`. The alternative `|^` ends
//!   it at the first one. The statistic then gets an empty label, which to Prometheus is no label.

use serde_json::{Value, json};

use super::{BootstrapRequest, Feature};

/// The first words of the statistics that exist for each worker thread.
const BY_WORKER: [&str; 4] = ["listener", "listener_manager", "server", "thread_local_cluster_manager"];

pub(super) fn stats_tags(request: &BootstrapRequest) -> Vec<Value> {
    // The statistics of a network RBAC filter begin with the name of their listener, so no first word selects them.
    // Outbounds have no RBAC filter.
    let (rbac, or_empty) = if request.features.iter().any(|flag| flag == Feature::DropEmptyTags.flag()) {
        (r"^(?:cluster\.|listener\.|http\.kri_)|^((.+?)\.)rbac\.|^", "|^")
    } else {
        (r"^(?!cluster\.|http\.kri_)((.+?)\.)rbac\.", "")
    };
    let tag = |name, regex: &str| json!({"tagName": name, "regex": regex});
    let mut tags = vec![tag("name", r"^grpc\.((.+)\.)"), tag("status", r"^grpc\..*streams_closed(_([0-9]+))")];
    tags.extend(BY_WORKER.map(|word| tag("worker", &format!(r"^{word}\..*?(worker_([0-9]+)\.){or_empty}"))));
    tags.push(tag("listener", rbac));
    tags
}
