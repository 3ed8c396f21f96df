//! Metrics about proxies. Those that change with each message are statics, because a lookup by name and labels is slow.

use std::sync::{LazyLock, OnceLock};

use metrics::{Counter, Histogram, counter, histogram};
use xds::ResourceType;

/// Counters with the label `type_url`. Each appears when it first counts.
pub(crate) struct ByType {
    register: fn(&'static str) -> Counter,
    counters: [OnceLock<Counter>; ResourceType::ALL.len()],
}

impl ByType {
    const fn new(register: fn(&'static str) -> Counter) -> Self {
        Self { register, counters: [const { OnceLock::new() }; ResourceType::ALL.len()] }
    }

    pub(crate) fn increment(&self, ty: ResourceType, by: u64) {
        self.counters[ty as usize].get_or_init(|| (self.register)(ty.type_url())).increment(by);
    }
}

fn requests(type_url: &'static str, confirmation: &'static str) -> Counter {
    counter!("xds_requests_received", "type_url" => type_url, "confirmation" => confirmation)
}

pub(crate) static RESPONSES_SENT: ByType = ByType::new(|url| counter!("xds_responses_sent", "type_url" => url));
pub(crate) static RESPONSES_SENT_BYTES: ByType =
    ByType::new(|url| counter!("xds_responses_sent_bytes", "type_url" => url));
pub(crate) static ACKS: ByType = ByType::new(|url| requests(url, "ACK"));
pub(crate) static NACKS: ByType = ByType::new(|url| requests(url, "NACK"));
pub(crate) static OTHER_REQUESTS: ByType = ByType::new(|url| requests(url, ""));
/// Time to generate a configuration, in seconds.
pub(crate) static GENERATION: LazyLock<Histogram> =
    LazyLock::new(|| histogram!("xds_generation", "proxy_type" => "dataplane", "result" => "generated"));
// Steps of `PROPAGATION_HOP`.
pub(crate) static HOP_WAKE: LazyLock<Histogram> = LazyLock::new(|| histogram!(PROPAGATION_HOP, "hop" => "wake"));
pub(crate) static HOP_GENERATE: LazyLock<Histogram> =
    LazyLock::new(|| histogram!(PROPAGATION_HOP, "hop" => "generate"));
pub(crate) static HOP_SEND: LazyLock<Histogram> = LazyLock::new(|| histogram!(PROPAGATION_HOP, "hop" => "send"));
pub(crate) static HOP_ACK: LazyLock<Histogram> = LazyLock::new(|| histogram!(PROPAGATION_HOP, "hop" => "ack"));

/// Open streams.
pub(crate) const STREAMS_ACTIVE: &str = "xds_streams_active";
/// Rejected streams. The reason is in the log.
pub(crate) const STREAMS_REFUSED: &str = "xds_streams_refused";
/// Failures to issue an identity.
pub(crate) const GENERATION_ERRORS: &str = "xds_generation_errors";
/// Time from the commit of a change until the last ACK of a proxy in seconds, by `kind`.
pub(crate) const PROPAGATION: &str = "xds_propagation_seconds";
/// The same time by `hop`: `commit` (until the mesh receives it), `fold` (until the view is ready),
/// `wake` (until the proxy's actor runs), `generate` (until its configuration is ready), `send` (a
/// response waits for the connection), `ack` (from configuration to last answer).
pub(crate) const PROPAGATION_HOP: &str = "xds_propagation_hop_seconds";
/// Resources that connected proxies currently reject, by `type_url` and `cause`: the kind of the resource
/// that caused it, or `unknown`.
pub(crate) const REFUSED: &str = "xds_refused_resources";
/// Differences between incremental and full computation, by `of`: `view`, `configuration`, `touched`.
/// Counted only if views are verified.
pub(crate) const VERIFY_DIFFERENCES: &str = "xds_verify_differences_total";
/// Proxies affected by a change, by `mesh`.
pub(crate) const REGENERATED: &str = "xds_dataplane_config_regenerated_total";
/// Actors that panicked, by `actor`.
pub(crate) const PANICS: &str = "actor_panics_total";
/// Writes of insights, by `result`: `written`, `equal`, `failed`.
pub(crate) const INSIGHT_WRITES: &str = "dataplane_insight_writes";
pub(crate) const IDENTITIES_ISSUED: &str = "xds_identities_issued_total";
/// Proxies in back-off after a failure to issue their identity.
pub(crate) const CERT_BACKOFF: &str = "cert_generation_backoff";
