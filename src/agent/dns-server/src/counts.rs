//! The metrics of the server.

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::RecordType;
use metrics::{counter, gauge, histogram};
use tokio::time::Instant;

use crate::answer::response_code;

/// Where an answer comes from.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Source {
    /// The table of mesh names.
    Local,
    /// Another resolver, or its silence.
    Upstream,
}

/// An answer to a query that came at `begun`.
pub(crate) fn answered(query: &Message, source: Source, answer: &[u8], begun: Instant) {
    let question = match query.queries.first().map(|question| question.query_type()) {
        Some(RecordType::A) => "A",
        Some(RecordType::AAAA) => "AAAA",
        Some(_) | None => "other",
    };
    let source = match source {
        Source::Local => "local",
        Source::Upstream => "upstream",
    };
    let code = match response_code(answer) {
        Some(ResponseCode::NoError) => "noerror",
        Some(ResponseCode::NXDomain) => "nxdomain",
        Some(ResponseCode::ServFail) => "servfail",
        Some(_) | None => "other",
    };
    counter!("dns_queries_total", "qtype" => question, "source" => source).increment(1);
    counter!("dns_response_codes_total", "rcode" => code).increment(1);
    histogram!("dns_request_duration_seconds").record(begun.elapsed());
}

/// Another resolver answered, or none did.
pub(crate) fn forwarded(is_answered: bool, begun: Instant) {
    histogram!("dns_upstream_request_duration_seconds").record(begun.elapsed());
    counter!("dns_upstream_request_failure_count").increment(u64::from(!is_answered));
}

/// A query was evicted, because too many wait.
pub(crate) fn refused() {
    counter!("dns_queries_refused_total").increment(1);
}

/// The table was replaced.
pub(crate) fn names(count: usize) {
    // A double is exact for numbers of this size.
    gauge!("dns_entries_total").set(count as f64);
}

/// The first table came.
pub(crate) fn configured(begun: Instant) {
    histogram!("dns_config_ready_wait_seconds").record(begun.elapsed());
}
