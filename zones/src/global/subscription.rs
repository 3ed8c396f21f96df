//! One connection of a zone, as its ZoneInsight shows it.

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

/// What a zone says of itself when it connects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ZoneIntroduction {
    /// The instance that connects.
    pub(crate) instance: String,
    /// Version of its control plane.
    pub(crate) version: KumaCpVersion,
    /// Its configuration as JSON, without secrets.
    pub(crate) config: String,
    /// Whether it sent a token.
    pub(crate) has_token: bool,
    /// How it is connected.
    pub(crate) protocol: Protocol,
}

impl ZoneIntroduction {
    /// Truncates what would make the ZoneInsight large. It is written often, and counts for no quota.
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

/// The longest message in which a zone introduces itself, in bytes. Much of it is stored.
const INTRODUCTION_LEN_MAX: usize = 256 * 1024;

/// Refuses a zone that says too much of itself.
pub(super) fn check_introduction(bytes: usize) -> Result<(), Status> {
    let why = || format!("the first message has {bytes} bytes, at most {INTRODUCTION_LEN_MAX} are read");
    if bytes > INTRODUCTION_LEN_MAX { Err(Status::invalid_argument(why())) } else { Ok(()) }
}

/// How a zone is connected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// By the link: one stream for everything.
    #[default]
    Link,
    /// By KDS: several streams, which may end at different global instances. The subscription is that from the global
    /// control plane to the zone.
    Kds,
}

/// One connection of a zone, and what was exchanged on it.
#[derive(Clone, Debug)]
pub(crate) struct Subscription {
    spec: KdsSubscription,
    protocol: Protocol,
    is_written: bool,
}

impl Subscription {
    /// A connection that begins now.
    pub(crate) fn open(global: &GlobalSettings, name: &str, zone: ZoneIntroduction, now: Timestamp) -> Self {
        let zone = zone.shortened();
        let (own, version) = (&global.version, &zone.version.version);
        let is_suitable = is_compatible(own, version);
        if !is_suitable {
            let most = "the minor versions of zones and their global control plane may differ by two";
            tracing::warn!(zone = name, version, own, most, "a zone has a release that does not suit this one");
        }
        let spec = KdsSubscription {
            id: Uuid::new_v4().to_string(),
            global_instance_id: global.instance_id.clone(),
            zone_instance_id: zone.instance,
            connect_time: Some(now.into()),
            auth_token_provided: zone.has_token,
            config: zone.config,
            version: Some(ZoneVersion {
                kuma_cp: Some(KumaCpVersion { kuma_cp_global_compatible: is_suitable, ..zone.version }),
            }),
            status: Some(KdsSubscriptionStatus { last_update_time: Some(now.into()), ..Default::default() }),
            ..KdsSubscription::default()
        };
        Self { spec, protocol: zone.protocol, is_written: false }
    }

    /// Counts a message with resources of these types that was sent to the zone.
    pub(crate) fn sent(&mut self, types: &BTreeSet<&str>, now: Timestamp) {
        self.count(types, now, |stats| stats.responses_sent += 1);
    }

    /// Counts a message of the zone that says what it took of such a message.
    pub(crate) fn answered(&mut self, types: &BTreeSet<&str>, accepted: bool, now: Timestamp) {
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

    /// Shows that the instance that holds the connection is alive.
    pub(crate) fn beat(&mut self) {
        self.spec.generation = self.spec.generation.wrapping_add(1);
        self.is_written = false;
    }

    pub(crate) fn close(&mut self, now: Timestamp) {
        self.spec.disconnect_time = Some(now.into());
        self.is_written = false;
    }

    /// Whether the store may have an older one.
    pub(crate) fn must_be_written(&self) -> bool {
        !self.is_written
    }

    /// Marks the subscription as not yet written.
    pub(crate) fn changed(&mut self) {
        self.is_written = false;
    }

    /// Marks the subscription as written.
    pub(crate) fn written(&mut self) {
        self.is_written = true;
    }

    /// Its identifier in the ZoneInsight.
    pub(super) fn id(&self) -> &str {
        &self.spec.id
    }

    /// Puts it into an insight: earlier connections are over, and of the oldest only `kept` stay.
    pub(super) fn show(&self, insight: &mut ZoneInsight, kept: usize) {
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
        let place = open.and_then(|spec| stream_place(&spec.global_instance_id, spec.connect_time));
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

/// Where a stream ends, and since when.
pub(super) fn stream_place(global_instance: &str, since: Option<ProtoTime>) -> Option<KdsStream> {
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
