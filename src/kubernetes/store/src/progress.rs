//! Keeps the objects of a kind from going back in time. They come from its watcher and from the lists of consistent reads, which
//! overtake each other. Nothing is remembered of a deleted object, so an older list or event would bring it back.

use kubernetes_client::WatchEvent;

use crate::object::StoredObject;

/// Up to which resource versions the objects of a kind are known.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Progress {
    watched: u64,
    /// By a list that was not made by the watcher.
    listed: u64,
    /// The version of the last change of an object. Other processes get an event with it, but not with that of a list.
    pub(crate) last_change: u64,
}

impl Progress {
    /// Whether a list or an event of the watcher has to be taken.
    pub(crate) fn takes_watched(&mut self, event: &WatchEvent<StoredObject>) -> bool {
        let (version, is_list) = match event {
            WatchEvent::Relisted(list) => (&list.metadata.resource_version, true),
            WatchEvent::Applied(object) | WatchEvent::Deleted(object) => (&object.metadata.resource_version, false),
        };
        let Ok(version) = version.parse() else { return true };
        self.watched = version;
        // Its own list always counts, because the cluster may have been restored from a backup. All later events follow it.
        if is_list {
            (self.listed, self.last_change) = (0, 0);
        }
        is_list || version > self.listed
    }

    /// Whether all changes up to this version were received.
    pub(crate) fn covers(&self, version: u64) -> bool {
        self.watched.max(self.listed) >= version
    }

    /// Whether another list with this resource version has to be taken.
    pub(crate) fn takes_list(&mut self, version: &str) -> bool {
        let newer = version.parse().ok().filter(|version| *version > self.watched.max(self.listed));
        newer.inspect(|version| self.listed = *version).is_some()
    }
}
