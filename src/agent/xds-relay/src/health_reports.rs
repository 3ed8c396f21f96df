//! Reports the health of an instance when it changes.
//!
//! Envoy reports only at an interval. So it gets a short one, and the control plane gets the reports that differ from the last, and
//! further ones at the interval that it has asked for.

use std::future::ready;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt};
use prost::Message;
use tokio::sync::watch;
use tokio::time::Instant;

const ENVOY_INTERVAL: Duration = Duration::from_millis(500);

/// The interval of a `HealthCheckSpecifier`.
#[derive(Message)]
struct Specifier {
    #[prost(message, optional, tag = "2")]
    interval: Option<Interval>,
}

/// A `google.protobuf.Duration` that also encodes a zero, so that it replaces an earlier value in the same message.
#[derive(Message)]
struct Interval {
    #[prost(uint64, optional, tag = "1")]
    seconds: Option<u64>,
    #[prost(uint32, optional, tag = "2")]
    nanos: Option<u32>,
}

/// The state of one HDS stream.
#[derive(Default)]
pub(crate) struct HealthRelay {
    /// The interval of the control plane.
    interval: watch::Sender<Duration>,
}

impl HealthRelay {
    /// Edits a `HealthCheckSpecifier` for Envoy.
    pub(crate) fn shorten_interval(&self, specifier: &[u8]) -> Bytes {
        let asked = Specifier::decode(specifier).ok().and_then(|it| it.interval).unwrap_or_default();
        let asked = Duration::from_secs(asked.seconds()).saturating_add(Duration::from_nanos(asked.nanos().into()));
        self.interval.send_replace(asked);
        let mut edited = specifier.to_vec();
        if asked > ENVOY_INTERVAL {
            let interval = Interval { seconds: Some(0), nanos: Some(ENVOY_INTERVAL.subsec_nanos()) };
            edited.extend(Specifier { interval: Some(interval) }.encode_to_vec());
        }
        edited.into()
    }

    /// The messages of Envoy that the control plane needs. The first report on new checks is always among them.
    pub(crate) fn thin_reports<S: Stream<Item = Bytes>>(&self, reports: S) -> impl Stream<Item = Bytes> + use<S> {
        let mut interval = self.interval.subscribe();
        let mut last: Option<(Bytes, Instant)> = None;
        reports.filter(move |report| {
            let has_new_checks = interval.has_changed().unwrap_or(true);
            let pause = interval.borrow_and_update().saturating_sub(ENVOY_INTERVAL / 2);
            let is_due =
                has_new_checks || last.as_ref().is_none_or(|(sent, at)| sent != report || at.elapsed() >= pause);
            if is_due {
                last = Some((report.clone(), Instant::now()));
            }
            ready(is_due)
        })
    }
}

#[cfg(test)]
mod tests {
    use envoy_types::pb::envoy::service::health::v3::HealthCheckSpecifier;
    use envoy_types::pb::google::protobuf;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_changed_report_passes_at_once_and_an_equal_one_at_the_interval_of_the_control_plane() {
        let relay = HealthRelay::default();
        let asked =
            HealthCheckSpecifier { interval: Some(protobuf::Duration { seconds: 2, nanos: 0 }), ..Default::default() };
        let edited = HealthCheckSpecifier::decode(relay.shorten_interval(&asked.encode_to_vec())).unwrap();
        assert_eq!(edited.interval, Some(protobuf::Duration { seconds: 0, nanos: 500_000_000 }));

        let start = Instant::now();
        let reports = futures::stream::iter("aabbbbbb".bytes()).then(async |report| {
            tokio::time::sleep(ENVOY_INTERVAL).await;
            Bytes::from(vec![report])
        });
        let passed = relay.thin_reports(reports).map(|report| (char::from(report[0]), start.elapsed().as_millis()));
        assert_eq!(passed.collect::<Vec<_>>().await, [('a', 500), ('b', 1500), ('b', 3500)]);
    }
}
