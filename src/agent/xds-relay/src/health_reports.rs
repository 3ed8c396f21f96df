//! Reports the health of an instance when it changes.
//!
//! Envoy reports only at an interval. So it gets a short one, and the control plane gets the reports that differ from the last, and
//! further ones at the interval that it has asked for.
//!
//! `kuma-dp` runs most probes for Envoy. While it is paused they time out, which says nothing about the application.

use std::future::ready;
use std::time::Duration;

use bytes::Bytes;
use envoy_types::pb::envoy::config::core::v3::HealthStatus;
use envoy_types::pb::envoy::service::health::v3::HealthCheckRequestOrEndpointHealthResponse;
use envoy_types::pb::envoy::service::health::v3::health_check_request_or_endpoint_health_response::RequestType::EndpointHealthResponse;
use futures::{Stream, StreamExt};
use prost::Message;
use tokio::sync::watch;
use tokio::time::Instant;

/// The longest interval of Envoy. Below that, it reports ten times as often as the control plane asks.
const ENVOY_INTERVAL: Duration = Duration::from_millis(500);
/// A longer time between two reports means that this process was not running.
const PAUSE_MIN: Duration = Duration::from_millis(1500);
/// For this long after a pause, reports with a timeout are left out.
const RECOVERY: Duration = Duration::from_secs(12);
/// Pauses do not begin a recovery more often, so that they cannot hide an application that hangs.
const RECOVERY_INTERVAL: Duration = Duration::from_secs(15);

/// Leaves out the reports with timeouts that a pause of this process may have caused.
fn skip_own_timeouts(reports: impl Stream<Item = Bytes>) -> impl Stream<Item = Bytes> {
    let mut previous: Option<Instant> = None;
    let mut resumed: Option<Instant> = None;
    reports.filter(move |message| {
        let decoded = HealthCheckRequestOrEndpointHealthResponse::decode(message.clone()).ok();
        let Some(EndpointHealthResponse(report)) = decoded.and_then(|it| it.request_type) else { return ready(true) };
        let was_paused = previous.replace(Instant::now()).is_some_and(|at| at.elapsed() > PAUSE_MIN);
        if was_paused && resumed.is_none_or(|at| at.elapsed() > RECOVERY_INTERVAL) {
            resumed = Some(Instant::now());
        }
        let localities = report.cluster_endpoints_health.iter().flat_map(|it| &it.locality_endpoints_health);
        let has_timeout =
            localities.flat_map(|it| &it.endpoints_health).any(|it| it.health_status() == HealthStatus::Timeout);
        ready(!has_timeout || resumed.is_none_or(|at| at.elapsed() > RECOVERY))
    })
}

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

fn shorten(asked: Duration) -> Duration {
    (asked / 10).clamp(Duration::from_millis(10), ENVOY_INTERVAL)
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
        let interval = Interval { seconds: Some(0), nanos: Some(shorten(asked).subsec_nanos()) };
        let replacement = (!asked.is_zero()).then(|| Specifier { interval: Some(interval) }.encode_to_vec());
        [specifier, &replacement.unwrap_or_default()].concat().into()
    }

    /// The messages of Envoy that the control plane needs. The first report on new checks is always among them.
    pub(crate) fn thin_reports<S: Stream<Item = Bytes>>(&self, reports: S) -> impl Stream<Item = Bytes> + use<S> {
        let mut interval = self.interval.subscribe();
        let mut last: Option<(Bytes, Instant)> = None;
        skip_own_timeouts(reports).filter(move |report| {
            let has_new_checks = interval.has_changed().unwrap_or(true);
            let asked = *interval.borrow_and_update();
            let pause = asked.saturating_sub(shorten(asked) / 2);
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
    async fn timeouts_are_reported_unless_this_process_was_paused() {
        use HealthStatus::{Healthy, Timeout, Unhealthy};
        use envoy_types::pb::envoy::service::health::v3 as hds;
        for (reports, expected) in [
            (vec![(500, Healthy), (500, Timeout)], vec![500, 1000]),
            (
                vec![(500, Healthy), (9000, Healthy), (0, Timeout), (500, Timeout), (500, Healthy)],
                vec![500, 9500, 10_500],
            ),
            (vec![(500, Healthy), (9000, Unhealthy)], vec![500, 9500]),
            ([(500, Healthy)].into_iter().chain([(2000, Timeout); 8]).collect(), vec![500, 16_500]),
        ] {
            let start = Instant::now();
            let reports = futures::stream::iter(reports).then(async |(millis, status)| {
                tokio::time::sleep(Duration::from_millis(millis)).await;
                let endpoints_health = vec![hds::EndpointHealth { health_status: status.into(), ..Default::default() }];
                let locality_endpoints_health = vec![hds::LocalityEndpointsHealth { endpoints_health, locality: None }];
                let cluster = hds::ClusterEndpointsHealth { locality_endpoints_health, ..Default::default() };
                let report =
                    hds::EndpointHealthResponse { cluster_endpoints_health: vec![cluster], ..Default::default() };
                let request_type = Some(EndpointHealthResponse(report));
                Bytes::from(HealthCheckRequestOrEndpointHealthResponse { request_type }.encode_to_vec())
            });
            assert_eq!(
                skip_own_timeouts(reports).map(|_| start.elapsed().as_millis()).collect::<Vec<_>>().await,
                expected
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_changed_report_passes_at_once_and_an_equal_one_at_the_interval_of_the_control_plane() {
        let relay = HealthRelay::default();
        let asked =
            HealthCheckSpecifier { interval: Some(protobuf::Duration { seconds: 2, nanos: 0 }), ..Default::default() };
        let edited = HealthCheckSpecifier::decode(relay.shorten_interval(&asked.encode_to_vec())).unwrap();
        assert_eq!(edited.interval, Some(protobuf::Duration { seconds: 0, nanos: 200_000_000 }));

        let start = Instant::now();
        let reports = futures::stream::iter("aabbbbbb".bytes()).then(async |report| {
            tokio::time::sleep(ENVOY_INTERVAL).await;
            Bytes::from(vec![report])
        });
        let passed = relay.thin_reports(reports).map(|report| (char::from(report[0]), start.elapsed().as_millis()));
        assert_eq!(passed.collect::<Vec<_>>().await, [('a', 500), ('b', 1500), ('b', 3500)]);
    }
}
