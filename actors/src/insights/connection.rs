//! One stream of a proxy, as it appears in the DataplaneInsight.

use std::sync::Arc;

use model::kinds::dataplane_insight::{
    DataplaneInsight, DataplaneMtls, DiscoverySubscription, EnvoyVersion, KumaDpVersion, NodeMetadata, Version,
};
use model::registry::MESH_TRUST;
use model::{Kri, Timestamp};
use serde::{Deserialize, Serialize};
use store::State;
use tokio::time::Instant;
use xds::bootstrap::{ProxyMetadata, is_compatible};

use super::deferred_registration::DeferredRegistration;
use super::exchange_log::ExchangeLog;
use crate::identities::IssuedCertificate;
use crate::proxy_id::ProxyId;
use crate::settings::ActorSettings;

/// Maximum number of subscriptions in an insight.
const SUBSCRIPTIONS_LEN_MAX: usize = 2;

/// A stream that was just admitted.
#[derive(Clone, Copy)]
pub(crate) struct OpenedStream<'a> {
    pub(crate) id: &'a ProxyId,
    /// Number of the stream in this process.
    pub(crate) stream: u64,
    pub(crate) metadata: &'a ProxyMetadata,
    /// The node metadata in the form that is stored.
    pub(crate) raw_metadata: &'a NodeMetadata,
    pub(crate) deferred: Option<&'a Arc<DeferredRegistration>>,
    /// Whether the proxy already had a configuration from an earlier stream when it connected.
    pub(crate) is_resumed: bool,
}

/// The current state of a stream, which only its replica knows. Replicas of different releases exchange it as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveStream {
    pub subscription: DiscoverySubscription,
    /// `None` if this stream has not been sent a certificate.
    pub mtls: Option<DataplaneMtls>,
    /// For an ingress replica, the age of the oldest change that it has not applied, in milliseconds. Otherwise zero.
    #[serde(default)]
    pub lag_ms: u64,
}

impl LiveStream {
    /// Updates a stored insight. An insight of another process of the proxy is left unchanged.
    pub fn apply_to(self, insight: &mut DataplaneInsight) {
        let mut open = insight.subscriptions.iter_mut().filter(|it| it.is_online());
        let Some(stored) = open.find(|it| it.id == self.subscription.id) else { return };
        *stored = self.subscription;
        insight.mtls = self.mtls.or(insight.mtls.take());
    }
}

/// The state of one xDS stream. The insight writer stores this state in the proxy's DataplaneInsight.
#[derive(Clone, Debug)]
pub(crate) struct StreamInsight {
    pub(super) id: ProxyId,
    /// Number of the stream in this process.
    pub(super) stream: u64,
    pub(super) metadata: NodeMetadata,
    /// The fields that do not change during the stream, except that [`Self::continue_subscription`] replaces the id.
    pub(super) opened: Arc<DiscoverySubscription>,
    pub(super) opened_at: Instant,
    pub(super) log: ExchangeLog,
    pub(super) mtls: Option<DataplaneMtls>,
    /// When an ingress replica was offered the oldest change that it has not applied.
    pub(super) behind_since: Option<Instant>,
    pub(super) generation: u32,
    pub(super) disconnect_time: Option<Timestamp>,
    /// The id of the proxy's `kuma-dp` process; may be empty.
    pub(super) agent_id: Arc<str>,
    /// The registration that was deferred when the stream was admitted. The insight writer stores it in the Dataplane.
    pub(super) deferred: Option<Arc<DeferredRegistration>>,
    /// Whether the proxy already had a configuration from an earlier stream when it connected.
    pub(super) is_resumed: bool,
    /// Whether the proxy has acknowledged the configuration that it needs to answer calls.
    pub(super) is_configured: bool,
    /// Whether the writer has compared the stream with the store once, and has stored what a new stream changes in its Dataplane.
    pub(super) is_registered: bool,
    /// Whether something has happened that is stored whatever the insight says: a NACK, or a renewed certificate.
    pub(super) must_write: bool,
}

impl StreamInsight {
    pub(crate) fn open(settings: &ActorSettings, admitted: OpenedStream<'_>, now: Timestamp) -> Self {
        let opened = DiscoverySubscription {
            id: uuid::Uuid::new_v4().to_string(),
            control_plane_instance_id: settings.instance_id.to_string(),
            connect_time: Some(now.into()),
            version: version(admitted.metadata),
            ..DiscoverySubscription::default()
        };
        Self {
            id: admitted.id.clone(),
            stream: admitted.stream,
            metadata: admitted.raw_metadata.clone(),
            opened: Arc::new(opened),
            opened_at: Instant::now(),
            log: ExchangeLog::default(),
            mtls: None,
            behind_since: None,
            generation: 0,
            disconnect_time: None,
            agent_id: admitted.metadata.agent_id().into(),
            deferred: admitted.deferred.cloned(),
            is_resumed: admitted.is_resumed,
            is_configured: false,
            is_registered: false,
            must_write: false,
        }
    }

    /// Makes a stream of a proxy that has reconnected use the proxy's stored subscription, if that is still open.
    pub(super) fn continue_subscription(&mut self, stored: &DataplaneInsight) {
        let is_same_process = self.is_resumed && stored.metadata.as_ref() == Some(&self.metadata);
        if let Some(open) = stored.last_subscription().filter(|it| is_same_process && it.is_online()) {
            Arc::make_mut(&mut self.opened).id.clone_from(&open.id);
        }
    }

    /// This stream's subscription in a stored insight.
    pub(super) fn find_in<'a>(&self, insight: &'a DataplaneInsight) -> Option<&'a DiscoverySubscription> {
        insight.subscriptions.iter().find(|known| known.id == self.opened.id)
    }

    pub(super) fn to_live(&self) -> LiveStream {
        let lag = self.behind_since.map(|since| since.elapsed()).unwrap_or_default();
        let lag_ms = u64::try_from(lag.as_millis()).unwrap_or(u64::MAX);
        LiveStream { subscription: self.to_subscription(), mtls: self.mtls.clone(), lag_ms }
    }

    fn to_subscription(&self) -> DiscoverySubscription {
        DiscoverySubscription {
            disconnect_time: self.disconnect_time.map(Into::into),
            status: Some(self.log.status()),
            generation: self.generation,
            ..(*self.opened).clone()
        }
    }

    /// Adds or updates this stream's subscription in a DataplaneInsight.
    pub(super) fn merge_into(&self, insight: &mut DataplaneInsight) {
        let subscription = self.to_subscription();
        // A subscription that is opened again becomes the last one.
        if subscription.is_online() && !insight.is_online() {
            insight.subscriptions.retain(|known| known.id != subscription.id);
        }
        let is_newer =
            |other: &DiscoverySubscription| other.connect_time.map(|at| at.0) > self.opened.connect_time.map(|at| at.0);
        let is_outdated = self.disconnect_time.is_some() && insight.subscriptions.iter().any(is_newer);
        match insight.subscriptions.iter_mut().find(|known| known.id == subscription.id) {
            Some(known) => *known = subscription,
            // After a network partition, this replica may record a stream long after the stream has ended. Skip the stream,
            // because adding it would close the newer subscription that the proxy has opened at another replica.
            None if is_outdated => return,
            None => {
                for older in insight.subscriptions.iter_mut().filter(|older| older.disconnect_time.is_none()) {
                    older.disconnect_time = subscription.connect_time;
                }
                insight.subscriptions.push(subscription);
                let surplus = insight.subscriptions.len().saturating_sub(SUBSCRIPTIONS_LEN_MAX);
                insight.subscriptions.drain(..surplus);
                insight.subscriptions.shrink_to_fit();
            }
        }
        insight.metadata = Some(self.metadata.clone());
        insight.mtls.clone_from(&self.mtls);
    }
}

fn version(metadata: &ProxyMetadata) -> Option<Version> {
    let version = metadata.version.as_ref()?;
    let kuma_dp = &version.kuma_dp;
    let envoy = &version.envoy;
    Some(Version {
        kuma_dp: Some(KumaDpVersion {
            version: kuma_dp.version.clone(),
            git_tag: kuma_dp.git_tag.clone(),
            git_commit: kuma_dp.git_commit.clone(),
            build_date: kuma_dp.build_date.clone(),
            kuma_cp_compatible: is_compatible(model::version::VERSION, &kuma_dp.version),
        }),
        envoy: Some(EnvoyVersion {
            version: envoy.version.clone(),
            build: envoy.build.clone(),
            kuma_dp_compatible: envoy.kuma_dp_compatible,
        }),
        dependencies: version.dependencies.clone(),
    })
}

/// The mTLS section of an insight.
pub(crate) fn mtls(issued: &IssuedCertificate, state: &State, mesh: &str) -> DataplaneMtls {
    let mut trusts: Vec<String> =
        state.in_mesh(MESH_TRUST, mesh).map(|trust| Kri::from_resource(trust).to_string()).collect();
    trusts.sort();
    DataplaneMtls {
        certificate_expiration_time: Some(issued.expires_at.into()),
        last_certificate_regeneration: Some(issued.issued_at.into()),
        certificate_regenerations: issued.count,
        issued_backend: issued.workload.mesh_identity.to_string(),
        supported_backends: trusts,
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::insights) fn connection(name: &str, at: i64) -> StreamInsight {
        let time = Timestamp::from_second(at).unwrap();
        let opened =
            DiscoverySubscription { id: name.to_owned(), connect_time: Some(time.into()), ..Default::default() };
        StreamInsight {
            id: ProxyId { mesh: "m".into(), name: "p".into() },
            stream: 1,
            metadata: NodeMetadata::default(),
            opened: Arc::new(opened),
            opened_at: Instant::now(),
            log: ExchangeLog::default(),
            mtls: None,
            behind_since: None,
            generation: 0,
            disconnect_time: None,
            agent_id: Arc::default(),
            deferred: None,
            is_resumed: false,
            is_configured: false,
            is_registered: false,
            must_write: false,
        }
    }

    #[test]
    fn insight_keeps_two_subscriptions_and_one_open() {
        let mut insight = DataplaneInsight::default();
        for at in 1..5 {
            connection(&at.to_string(), at).merge_into(&mut insight);
        }
        let ids: Vec<_> = insight.subscriptions.iter().map(|s| (s.id.as_str(), s.is_online())).collect();
        assert_eq!(ids, [("3", false), ("4", true)]);
        assert_eq!(insight.subscriptions[0].disconnect_time, insight.subscriptions[1].connect_time);
    }

    #[test]
    fn only_the_same_process_continues_an_open_subscription() {
        let other = NodeMetadata::new(&[("agentId".to_owned(), "other".into())].into_iter().collect());
        for (case, is_resumed, metadata, is_open, expected) in [
            ("a reconnect", true, NodeMetadata::default(), true, "stored"),
            ("a restart", false, NodeMetadata::default(), true, "new"),
            ("a restart from the cache", true, other, true, "new"),
            ("after a stored disconnect", true, NodeMetadata::default(), false, "new"),
        ] {
            let mut insight = DataplaneInsight::default();
            let disconnect_time = (!is_open).then_some(Timestamp::UNIX_EPOCH);
            StreamInsight { disconnect_time, ..connection("stored", 1) }.merge_into(&mut insight);
            let mut stream = StreamInsight { is_resumed, metadata, ..connection("new", 2) };
            stream.continue_subscription(&insight);
            assert_eq!(stream.opened.id, expected, "{case}");
        }
    }

    #[test]
    fn closing_a_stream_changes_its_own_subscription_only() {
        let mut insight = DataplaneInsight::default();
        let mut first = connection("1", 1);
        first.merge_into(&mut insight);
        connection("2", 2).merge_into(&mut insight);
        first.disconnect_time = Some(Timestamp::from_second(9).unwrap());
        first.merge_into(&mut insight);
        let online: Vec<_> = insight.subscriptions.iter().map(DiscoverySubscription::is_online).collect();
        assert_eq!(online, [false, true]);
    }
}
