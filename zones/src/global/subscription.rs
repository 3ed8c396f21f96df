//! A subscription: the record of one connection in a zone's ZoneInsight.

use std::collections::BTreeSet;

use jiff::Timestamp;
use model::kinds::proto_json::ProtoTime;
use model::kinds::zone_insight::{
    KdsServiceStats, KdsStream, KdsStreams, KdsSubscription, KdsSubscriptionStatus, KumaCpVersion, ZoneInsight,
    ZoneVersion,
};
use tonic::Status;
use uuid::Uuid;
use xds::bootstrap::is_compatible;

use super::settings::GlobalSettings;

/// The information that a zone sends about itself when it connects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ZoneIntroduction {
    /// The ID of the zone's instance that connects.
    pub(crate) instance: String,
    /// The version of the zone's control plane.
    pub(crate) version: KumaCpVersion,
    /// The zone's configuration as JSON, without secrets.
    pub(crate) config: String,
    /// Whether the zone sent a token.
    pub(crate) has_token: bool,
    /// The protocol by which the zone is connected.
    pub(crate) protocol: Protocol,
}

impl ZoneIntroduction {
    /// Truncates long strings, and drops an oversized configuration. These values are stored in the ZoneInsight, which is
    /// written often and is not limited by any quota.
    fn shortened(mut self) -> Self {
        const TEXT_LEN_MAX: usize = 300;
        const CONFIG_LEN_MAX: usize = 96 << 10;
        let KumaCpVersion { version, git_tag, git_commit, build_date, .. } = &mut self.version;
        for text in [&mut self.instance, version, git_tag, git_commit, build_date] {
            text.truncate(text.floor_char_boundary(TEXT_LEN_MAX));
        }
        if !serde_json::to_vec(&self.config).is_ok_and(|stored| stored.len() <= CONFIG_LEN_MAX) {
            self.config.clear();
        }
        self
    }
}

/// The maximum size in bytes of a zone's first message. The size is limited because much of that message is stored.
const INTRODUCTION_LEN_MAX: usize = 256 * 1024;

/// Rejects a zone whose first message is too large.
pub(super) fn check_introduction(bytes: usize) -> Result<(), Status> {
    let why = || format!("the first message has {bytes} bytes, but the limit is {INTRODUCTION_LEN_MAX}");
    if bytes > INTRODUCTION_LEN_MAX { Err(Status::invalid_argument(why())) } else { Ok(()) }
}

/// How a zone is connected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// By the link protocol, which uses a single stream for all messages.
    #[default]
    Link,
    /// By KDS: several streams, which may connect to different global instances. The subscription describes the stream from
    /// the global control plane to the zone.
    Kds,
}

/// One connection of a zone, with the counts of its messages.
#[derive(Clone, Debug)]
pub(crate) struct Subscription {
    spec: KdsSubscription,
    protocol: Protocol,
    is_written: bool,
}

impl Subscription {
    /// Creates the subscription for a new connection. Logs a warning if the versions of both sides are incompatible.
    pub(crate) fn open(global: &GlobalSettings, name: &str, zone: ZoneIntroduction, now: Timestamp) -> Self {
        let zone = zone.shortened();
        let own = &global.version;
        let version = &zone.version.version;
        let is_supported = is_compatible(own, version);
        if !is_supported {
            let most = "the minor versions of zones and their global control plane may differ by at most two";
            tracing::warn!(
                zone = name,
                version,
                own,
                most,
                "the version of a zone is incompatible with this control plane"
            );
        }
        let spec = KdsSubscription {
            id: Uuid::new_v4().to_string(),
            global_instance_id: global.instance_id.clone(),
            zone_instance_id: zone.instance,
            connect_time: Some(now.into()),
            auth_token_provided: zone.has_token,
            config: zone.config,
            version: Some(ZoneVersion {
                kuma_cp: Some(KumaCpVersion { kuma_cp_global_compatible: is_supported, ..zone.version }),
            }),
            status: Some(KdsSubscriptionStatus { last_update_time: Some(now.into()), ..Default::default() }),
            ..KdsSubscription::default()
        };
        Self { spec, protocol: zone.protocol, is_written: false }
    }

    /// Counts a message that was sent to the zone. `types` lists the resource kinds in the message.
    pub(crate) fn count_sent(&mut self, types: &BTreeSet<&str>, now: Timestamp) {
        self.count(types, now, |stats| stats.responses_sent += 1);
    }

    /// Counts the zone's acknowledgment or rejection of a message. `types` lists the resource kinds in that message.
    pub(crate) fn count_answered(&mut self, types: &BTreeSet<&str>, accepted: bool, now: Timestamp) {
        self.count(types, now, |stats| {
            if accepted {
                stats.responses_acknowledged += 1;
            } else {
                stats.responses_rejected += 1;
            }
        });
    }

    fn count(&mut self, types: &BTreeSet<&str>, now: Timestamp, count: impl Fn(&mut KdsServiceStats)) {
        let status = self.spec.status.get_or_insert_default();
        status.last_update_time = Some(now.into());
        count(status.total.get_or_insert_default());
        for name in types {
            count(status.stat.entry((*name).to_owned()).or_default());
        }
        self.is_written = false;
    }

    /// Increments the heartbeat counter, which shows that the instance with the connection is alive.
    pub(crate) fn heartbeat(&mut self) {
        self.spec.generation = self.spec.generation.wrapping_add(1);
        self.is_written = false;
    }

    pub(crate) fn close(&mut self, now: Timestamp) {
        self.spec.disconnect_time = Some(now.into());
        self.is_written = false;
    }

    /// Whether the subscription has changed since it was last written to the store.
    pub(crate) fn needs_write(&self) -> bool {
        !self.is_written
    }

    /// Marks the subscription as not yet written.
    pub(crate) fn mark_changed(&mut self) {
        self.is_written = false;
    }

    /// Marks the subscription as written.
    pub(crate) fn mark_written(&mut self) {
        self.is_written = true;
    }

    /// The ID of the subscription in the ZoneInsight.
    pub(super) fn id(&self) -> &str {
        &self.spec.id
    }

    /// Adds or updates this subscription in a ZoneInsight. Adding it closes all earlier subscriptions. Only the newest `kept`
    /// subscriptions are retained.
    pub(super) fn apply_to(&self, insight: &mut ZoneInsight, kept: usize) {
        match insight.subscriptions.iter_mut().find(|subscription| subscription.id == self.spec.id) {
            Some(own) => *own = self.spec.clone(),
            None => {
                let now = self.spec.connect_time;
                let open = insight.subscriptions.iter_mut().filter(|earlier| earlier.is_online());
                open.for_each(|earlier| earlier.disconnect_time = now);
                insight.subscriptions.push(self.spec.clone());
            }
        }
        let excess = insight.subscriptions.len().saturating_sub(kept.max(1));
        insight.subscriptions.drain(..excess);
        insight.subscriptions.iter_mut().rev().skip(1).for_each(|earlier| earlier.config.clear());
        if insight.subscriptions.last().is_none_or(|newest| newest.id != self.spec.id) {
            return;
        }
        let open = Some(&self.spec).filter(|spec| spec.is_online());
        let place = open.and_then(|spec| build_stream_entry(&spec.global_instance_id, spec.connect_time));
        let streams = insight.kds_streams.get_or_insert_default();
        match self.protocol {
            Protocol::Kds => streams.global_to_zone = place,
            Protocol::Link => {
                *streams = KdsStreams {
                    clusters: place.clone(),
                    config_dump: place.clone(),
                    stats: place.clone(),
                    global_to_zone: place.clone(),
                    zone_to_global: place,
                };
            }
        }
    }
}

/// Builds the entry that says which global instance holds a stream, and since when.
pub(super) fn build_stream_entry(global_instance: &str, since: Option<ProtoTime>) -> Option<KdsStream> {
    Some(KdsStream { global_instance_id: global_instance.to_owned(), connect_time: since })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_does_not_make_its_insight_large() {
        let long = || "\u{1}".repeat(60_000);
        let version = KumaCpVersion { version: long(), git_tag: long(), ..Default::default() };
        let said = ZoneIntroduction { instance: long(), version, config: long(), ..Default::default() };
        assert!(format!("{:?}", said.shortened()).len() < 6000);
    }
}
