//! The metrics that are updated for every xDS message. Their handles are kept in statics, because looking up a metric by name
//! and labels is slow.

use std::sync::{LazyLock, OnceLock};

use metrics::{Counter, Histogram, counter, histogram};
use server::measure::elapsed_ms;
use tokio::time::Instant;
use xds::{ProxyConfig, ResourceType};

/// A metric with a series for each type URL. A series is registered when it is first used.
pub(crate) struct ByType<T = Counter> {
    register: fn(&'static str) -> T,
    series: [OnceLock<T>; ResourceType::ALL.len()],
}

impl<T> ByType<T> {
    const fn new(register: fn(&'static str) -> T) -> Self {
        Self { register, series: [const { OnceLock::new() }; ResourceType::ALL.len()] }
    }

    pub(crate) fn for_type(&self, ty: ResourceType) -> &T {
        self.series[ty as usize].get_or_init(|| (self.register)(ty.type_url()))
    }
}

fn requests(type_url: &'static str, confirmation: &'static str) -> Counter {
    counter!("xds_requests_received", "type_url" => type_url, "confirmation" => confirmation)
}

pub(crate) static RESPONSES_SENT: ByType = ByType::new(|url| counter!("xds_responses_sent", "type_url" => url));
pub(crate) static RESPONSES_SENT_BYTES: ByType<Histogram> =
    ByType::new(|url| histogram!("xds_responses_sent_bytes", "type_url" => url));
pub(crate) static ACKS: ByType = ByType::new(|url| requests(url, "ACK"));
pub(crate) static NACKS: ByType = ByType::new(|url| requests(url, "NACK"));
pub(crate) static OTHER_REQUESTS: ByType = ByType::new(|url| requests(url, ""));
static RESOURCES: ByType<Histogram> =
    ByType::new(|url| histogram!("xds_snapshot_resources", "resource_type" => url.rsplit('.').next().unwrap_or(url)));
static CHANGED: LazyLock<Histogram> = LazyLock::new(|| generation("changed"));
static UNCHANGED: LazyLock<Histogram> = LazyLock::new(|| generation("generated"));
pub(crate) static DELIVERY: LazyLock<Histogram> = LazyLock::new(|| histogram!("xds_delivery"));
pub(crate) static HOP_WAKE: LazyLock<Histogram> = LazyLock::new(|| hop("wake"));
pub(crate) static HOP_GENERATE: LazyLock<Histogram> = LazyLock::new(|| hop("generate"));
pub(crate) static HOP_SEND: LazyLock<Histogram> = LazyLock::new(|| hop("send"));
pub(crate) static HOP_ACK: LazyLock<Histogram> = LazyLock::new(|| hop("ack"));

pub(crate) fn hop(name: &'static str) -> Histogram {
    histogram!("xds_propagation_hop_seconds", "hop" => name)
}

fn generation(result: &'static str) -> Histogram {
    histogram!("xds_generation", "proxy_type" => "dataplane", "result" => result)
}

/// Records the metrics for a configuration whose generation began at `started`, and returns whether the configuration differs
/// from `previous`.
pub(crate) fn record_generation(config: &ProxyConfig, previous: Option<&ProxyConfig>, started: Instant) -> bool {
    let is_same = |previous: &ProxyConfig| {
        ResourceType::ALL.iter().all(|ty| config.resources(*ty).is_same(previous.resources(*ty)))
    };
    if previous.is_some_and(is_same) {
        UNCHANGED.record(elapsed_ms(started));
        return false;
    }
    CHANGED.record(elapsed_ms(started));
    for ty in ResourceType::ALL {
        RESOURCES.for_type(ty).record(config.resources(ty).len() as f64);
    }
    true
}
