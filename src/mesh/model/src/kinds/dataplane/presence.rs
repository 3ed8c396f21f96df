//! Whether the proxy of a Dataplane is known to run, and which instances get calls because of that.
//!
//! A control plane cannot tell a dead machine from one that has only lost its connection to it. So it removes offline instances
//! only while the others can take over. Callers avoid those that remain and do not answer.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::registration::Registration;
use crate::resource::Resource;

/// Instances that go offline at most this long after each other count as lost together: a control plane needs up to this long to
/// notice a silent connection. Those that are further apart are removed one by one.
const TOGETHER: SignedDuration = SignedDuration::from_secs(30);

/// What is known about the proxy of a Dataplane. Always `Serving` on Kubernetes, where the readiness of the Pod decides.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Presence {
    /// It has its configuration.
    #[default]
    Serving,
    /// It has not started, has not acknowledged its first configuration, or was replaced by others while it was offline.
    Pending,
    /// It was serving, and counts as disconnected since this time. It may still answer.
    Offline(Timestamp),
}

impl Presence {
    /// The presence of a stored Dataplane.
    pub fn from_dataplane(dataplane: &Resource) -> Self {
        dataplane.status::<Registration>().map(|status| status.presence).unwrap_or_default()
    }

    /// Since when it is offline.
    pub fn offline_since(self) -> Option<Timestamp> {
        if let Self::Offline(since) = self { Some(since) } else { None }
    }

    /// The status of a stored Dataplane with this presence.
    pub fn in_status_of(self, dataplane: &Resource) -> Registration {
        Registration { presence: self, ..dataplane.status().cloned().unwrap_or_default() }
    }
}

/// Which of the ready instances of a service get calls, in their order:
///
/// - those that are serving;
/// - those that were lost together, if they outnumber the serving ones and those lost later, which they could overload;
/// - the pending ones if there are no others.
pub fn select_endpoints<T>(mut instances: Vec<T>, presence: impl Fn(&T) -> Presence) -> Vec<T> {
    let mut others = instances.iter().filter(|instance| presence(instance) == Presence::Serving).count();
    let mut times: Vec<_> = instances.iter().filter_map(|instance| presence(instance).offline_since()).collect();
    times.sort_unstable();
    let mut kept = Vec::new();
    for lost in times.chunk_by(|earlier, later| later.duration_since(*earlier) <= TOGETHER).rev() {
        if lost.len() > others {
            kept.push(lost);
        }
        others += lost.len();
    }
    instances.retain(|instance| match presence(instance) {
        Presence::Serving => true,
        Presence::Offline(since) => kept.iter().any(|lost| lost.binary_search(&since).is_ok()),
        Presence::Pending => others == 0,
    });
    instances
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offline_instances_are_removed_only_while_the_others_can_take_over() {
        // S is serving, P is pending, and a number is the second at which an instance went offline.
        let presence = |word: &&str| match *word {
            "S" => Presence::Serving,
            "P" => Presence::Pending,
            second => Presence::Offline(Timestamp::from_second(second.parse().unwrap()).unwrap()),
        };
        for (case, instances, expected) in [
            ("one of two", "S 0", "S"),
            ("half", "S S 0 5", "S S"),
            ("the only one", "0", "0"),
            ("all", "0 20 45", "0 20 45"),
            ("a majority", "5 S 0", "5 S 0"),
            ("one after the other", "S 0 60", "S"),
            ("an earlier loss does not return", "0 100 105", "100 105"),
            ("a majority, then the rest", "0 1 2 100", "0 1 2 100"),
            ("new ones", "P S P", "S"),
            ("a new one replaces nothing yet", "P 0", "0"),
            ("only new ones", "P P", "P P"),
        ] {
            assert_eq!(select_endpoints(instances.split(' ').collect(), presence).join(" "), expected, "{case}");
        }
    }
}
