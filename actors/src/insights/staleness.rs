//! Decides whether a stored insight still describes the proxy of an open stream.

use std::time::Duration;

use model::kinds::dataplane_insight::{DataplaneInsight, DataplaneMtls};
use model::{Resource, Timestamp};

use super::StreamInsight;

/// How long the first insight of a starting proxy waits for the proxy to serve, so that one write is enough. A proxy that never
/// serves needs an insight too, for inspection and for the rotation of CAs.
const FIRST_WRITE_DELAY_MAX: Duration = Duration::from_secs(2);
/// The same on a busy replica, where all proxies start slowly.
const BUSY_FIRST_WRITE_DELAY_MAX: Duration = Duration::from_secs(30);

/// Whether the insight of a stream must be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Staleness {
    Current,
    /// The insight must be compared again after this time.
    CurrentFor(Duration),
    Stale,
}

/// The state of the control plane on which the decision depends.
#[derive(Clone, Copy, Debug)]
pub(super) struct GroupFacts {
    pub(super) now: Timestamp,
    /// The revision at which the current [`store::ReconnectPeriod`] began. Only a later write shows that a proxy has reconnected.
    pub(super) reconnect_period: Option<u64>,
    /// Whether this replica is admitting many proxies.
    pub(super) is_busy: bool,
}

/// Compares an open stream with the `stored` insight of its proxy.
pub(super) fn compare(stream: &StreamInsight, stored: Option<&Resource>, group: GroupFacts) -> Staleness {
    let insight = stored.and_then(|it| it.spec::<DataplaneInsight>());
    let Some((stored, insight)) = stored.zip(insight).filter(|(_, insight)| insight.is_online()) else {
        let is_starting = !stream.is_resumed && !stream.is_configured && !stream.must_write;
        let delay_max = if group.is_busy { BUSY_FIRST_WRITE_DELAY_MAX } else { FIRST_WRITE_DELAY_MAX };
        let delay = delay_max.saturating_sub(stream.opened_at.elapsed()).min(FIRST_WRITE_DELAY_MAX);
        return if is_starting && !delay.is_zero() { Staleness::CurrentFor(delay) } else { Staleness::Stale };
    };
    let Some(own) = stream.find_in(insight) else { return Staleness::Stale };
    // A newer process of the proxy has connected. The stream of a crashed process can seem open for some time.
    if !own.is_online() {
        return Staleness::Current;
    }
    let is_awaited = group.reconnect_period.is_some_and(|start| stored.meta.version <= start);
    if stream.must_write || is_awaited {
        return Staleness::Stale;
    }
    compare_certificates(stream.mtls.as_ref(), insight.mtls.as_ref(), group.now)
}

/// A proxy gets a new certificate from each replica that it moves to. The stored one stands in for it during the first half of its
/// lifetime, so that no reader sees a certificate that is about to expire.
fn compare_certificates(live: Option<&DataplaneMtls>, stored: Option<&DataplaneMtls>, now: Timestamp) -> Staleness {
    let has_same_backends = |stored: &&DataplaneMtls| {
        live.is_none_or(|it| {
            it.issued_backend == stored.issued_backend && it.supported_backends == stored.supported_backends
        })
    };
    let find_time_left = |stored: &DataplaneMtls| {
        let issued = stored.last_certificate_regeneration?.0;
        let lifetime = Duration::try_from(stored.certificate_expiration_time?.0.duration_since(issued)).ok()?;
        let age = Duration::try_from(now.duration_since(issued)).ok()?;
        (lifetime / 2).checked_sub(age).filter(|left| !left.is_zero())
    };
    if live == stored {
        return Staleness::Current;
    }
    stored.filter(has_same_backends).and_then(find_time_left).map_or(Staleness::Stale, Staleness::CurrentFor)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::{Meta, Spec};

    use super::super::connection::tests::connection;
    use super::*;

    const GROUP: GroupFacts = GroupFacts { now: Timestamp::UNIX_EPOCH, reconnect_period: None, is_busy: false };

    fn store(streams: &[&StreamInsight]) -> Resource {
        let mut insight = DataplaneInsight::default();
        streams.iter().for_each(|stream| stream.merge_into(&mut insight));
        let meta = Meta { version: 5, ..Meta::new(Timestamp::UNIX_EPOCH) };
        Resource { key: streams[0].id.insight(), meta, spec: Spec::from_typed(insight).unwrap(), status: None }
    }

    #[tokio::test(start_paused = true)]
    async fn an_insight_is_written_only_if_it_no_longer_describes_the_proxy() {
        use Staleness::{Current, CurrentFor, Stale};
        let first = connection("1", 1);
        let second = connection("2", 2);
        let serving = StreamInsight { is_configured: true, ..first.clone() };
        let ended = StreamInsight { disconnect_time: Some(Timestamp::UNIX_EPOCH), ..first.clone() };
        let rejecting = StreamInsight { must_write: true, ..first.clone() };
        let mut moved = StreamInsight { is_resumed: true, ..first.clone() };
        Arc::make_mut(&mut moved.opened).control_plane_instance_id = "other".to_owned();
        let restored_at = |revision| GroupFacts { reconnect_period: Some(revision), ..GROUP };
        for (case, stream, stored, group, expected) in [
            ("it starts", &first, None, GROUP, CurrentFor(FIRST_WRITE_DELAY_MAX)),
            ("it serves", &serving, None, GROUP, Stale),
            ("it has restarted", &second, Some(store(&[&first])), GROUP, Stale),
            ("it has moved", &moved, Some(store(&[&first])), GROUP, Current),
            ("it is back after a restore", &moved, Some(store(&[&first])), restored_at(6), Stale),
            ("its return is stored", &moved, Some(store(&[&first])), restored_at(4), Current),
            ("it is wrongly offline", &moved, Some(store(&[&ended])), GROUP, Stale),
            ("it rejects a resource", &rejecting, Some(store(&[&first])), GROUP, Stale),
            ("another process has replaced it", &rejecting, Some(store(&[&first, &second])), GROUP, Current),
        ] {
            assert_eq!(compare(stream, stored.as_ref(), group), expected, "{case}");
        }
        tokio::time::advance(FIRST_WRITE_DELAY_MAX).await;
        assert_eq!(compare(&first, None, GROUP), Stale, "it never serves");
        assert_eq!(compare(&first, None, GroupFacts { is_busy: true, ..GROUP }), CurrentFor(FIRST_WRITE_DELAY_MAX));
    }

    #[test]
    fn a_stored_certificate_is_replaced_long_before_it_expires() {
        use Staleness::{Current, CurrentFor, Stale};
        let at = |second| Timestamp::from_second(second).unwrap();
        let issue = |backend: &str, second| DataplaneMtls {
            issued_backend: backend.to_owned(),
            last_certificate_regeneration: Some(at(second).into()),
            certificate_expiration_time: Some(at(second + 100).into()),
            ..DataplaneMtls::default()
        };
        for (case, live, now, expected) in [
            ("the same", Some(issue("a", 0)), 90, Current),
            ("after a move", Some(issue("a", 10)), 10, CurrentFor(Duration::from_secs(40))),
            ("not issued yet", None, 10, CurrentFor(Duration::from_secs(40))),
            ("half of the lifetime is over", Some(issue("a", 10)), 50, Stale),
            ("another issuer", Some(issue("b", 10)), 10, Stale),
            ("the stored one is from the future", Some(issue("a", -10)), -10, Stale),
        ] {
            assert_eq!(compare_certificates(live.as_ref(), Some(&issue("a", 0)), at(now)), expected, "{case}");
        }
        assert_eq!(compare_certificates(Some(&issue("a", 0)), None, at(0)), Stale);
    }
}
