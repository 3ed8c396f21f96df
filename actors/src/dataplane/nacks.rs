//! The resources that a proxy currently rejects, and their causes.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::Key;
use xds::ResourceType;
use xds::excluded_policies::BlamedRejection;
use xds::names::controls_access;
use xds::session::Rejection;

use crate::propagation::RejectedResource;

type ResourceName = (ResourceType, Arc<str>);

/// The queue in which a rejection waits for its diagnosis. Access control resources have their own queue. Otherwise the owner
/// of another service could fill the queue by causing many rejections, and a permission change would take effect late on this
/// proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Queue {
    /// Resources that control access.
    Access,
    Other,
}

impl Queue {
    pub(super) const ALL: [Self; 2] = [Self::Access, Self::Other];

    pub(super) fn for_resource(resource: &str) -> Self {
        if controls_access(resource) { Self::Access } else { Self::Other }
    }
}

#[derive(Debug, Default)]
pub(super) struct Nacks {
    resources: BTreeMap<ResourceName, RejectedResource>,
    /// The rejections that were not diagnosed yet, each with its place in the queue.
    unsearched: BTreeMap<ResourceName, u64>,
    last_place: u64,
    /// This proxy's contribution to the gauge `xds_refused_resources`. Each rejection has one entry: the xDS type of the
    /// rejected resource, and the resource kind of the first cause.
    counted: Vec<(ResourceType, &'static str)>,
    /// Whether `resources` has changed since the last call of [`Self::take_if_changed`].
    has_changed: bool,
}

impl Nacks {
    /// Replaces the list of rejected resources with the session's current `rejections`, plus `reasons`. `reasons` are the
    /// earlier rejections that caused policies to be excluded. These earlier rejections stay listed although the rejected
    /// resources are no longer sent.
    pub(super) fn update<'a>(&mut self, rejections: impl Iterator<Item = &'a Rejection>, reasons: &[BlamedRejection]) {
        let mut rejections = rejections.peekable();
        if self.resources.is_empty() && rejections.peek().is_none() && reasons.is_empty() {
            return;
        }
        let mut previous = std::mem::take(&mut self.resources);
        let mut waiting = std::mem::take(&mut self.unsearched);
        for rejection in rejections {
            let name = (rejection.ty, Arc::clone(&rejection.name));
            let known = previous.remove(&name).filter(|known| known.rejection.version == rejection.version);
            let is_new = known.as_ref().is_none_or(|known| known.rejection != *rejection);
            self.has_changed |= is_new;
            self.last_place += 1;
            // A resource keeps its place in the queue when the proxy rejects a newer version of the resource.
            let place = waiting.remove(&name).or(is_new.then_some(self.last_place));
            self.unsearched.extend(place.map(|place| (name.clone(), place)));
            // If the proxy rejects the same version again, keep the known causes until the new diagnosis has finished.
            let causes = known.map(|known| known.causes).unwrap_or_default();
            self.resources.insert(name, RejectedResource { rejection: rejection.clone(), causes });
        }
        for BlamedRejection { rejection, causes } in reasons {
            let name = (rejection.ty, Arc::clone(&rejection.name));
            if self.resources.contains_key(&name) {
                continue;
            }
            let reason = RejectedResource { rejection: rejection.clone(), causes: Arc::clone(causes) };
            self.has_changed |= previous.remove(&name).is_none_or(|known| known != reason);
            self.resources.insert(name, reason);
        }
        self.has_changed |= !previous.is_empty();
        self.count();
    }

    /// Takes the rejection in this queue that has waited longest for its diagnosis.
    pub(super) fn next_unsearched(&mut self, queue: Queue) -> Option<Rejection> {
        let waiting = self.unsearched.iter().filter(|((_, name), _)| Queue::for_resource(name) == queue);
        let name = waiting.min_by_key(|(_, place)| **place)?.0.clone();
        self.unsearched.remove(&name);
        self.resources.get(&name).map(|refused| refused.rejection.clone())
    }

    /// Sets the causes of a rejection; `false` when the proxy no longer rejects the resource.
    pub(super) fn blame(&mut self, rejection: &Rejection, causes: Arc<[Key]>) -> bool {
        let refused = self.resources.get_mut(&(rejection.ty, Arc::clone(&rejection.name)));
        let Some(refused) = refused.filter(|refused| refused.rejection == *rejection) else { return false };
        refused.causes = causes;
        self.has_changed = true;
        self.count();
        true
    }

    /// The rejected resources, ordered by type and name; `None` if they have not changed since the last call.
    pub(super) fn take_if_changed(&mut self) -> Option<Arc<[RejectedResource]>> {
        std::mem::take(&mut self.has_changed).then(|| self.resources.values().cloned().collect())
    }

    fn count(&mut self) {
        let cause = |refused: &RejectedResource| refused.causes.first().map_or("unknown", |key| key.kind.name);
        let counted = self.resources.values().map(|refused| (refused.rejection.ty, cause(refused))).collect();
        for (previous, step) in [(std::mem::replace(&mut self.counted, counted), -1.0), (self.counted.clone(), 1.0)] {
            for (ty, cause) in previous {
                metrics::gauge!("xds_refused_resources", "type_url" => ty.type_url(), "cause" => cause).increment(step);
            }
        }
    }
}

impl Drop for Nacks {
    fn drop(&mut self) {
        self.resources.clear();
        self.count();
    }
}

#[cfg(test)]
mod tests {
    use xds::ContentHash;
    use xds::session::RevisionRange;

    use super::*;

    fn rejection(name: &str, version: u64) -> Rejection {
        let spans = Arc::new([RevisionRange { after: 0, upto: version }]);
        let version = ContentHash(version);
        Rejection { ty: ResourceType::Cluster, name: name.into(), version, message: "no".into(), spans }
    }

    /// Updates `nacks`, and then dequeues all rejections that are waiting for a diagnosis.
    fn update(nacks: &mut Nacks, rejections: &[&Rejection], reasons: &[BlamedRejection]) -> Vec<Rejection> {
        nacks.update(rejections.iter().copied(), reasons);
        std::iter::from_fn(|| Queue::ALL.into_iter().find_map(|queue| nacks.next_unsearched(queue))).collect()
    }

    #[test]
    fn what_was_found_stays_until_something_else_is_refused() {
        let mut rejections = Nacks::default();
        let a = rejection("a", 1);
        let b = rejection("b", 1);
        assert_eq!(update(&mut rejections, &[&a], &[]), vec![a.clone()]);
        let policy = Key::new(model::registry::MESH_PROXY_PATCH, "m", "p");
        assert!(rejections.blame(&a, [policy.clone()].into()));
        assert_eq!(update(&mut rejections, &[&a, &b], &[]), vec![b.clone()]);
        let found = rejections.take_if_changed().expect("it is new");
        assert!(found[0].causes.iter().eq([&policy]));
        assert_eq!(update(&mut rejections, &[&a, &b], &[]), []);
        assert_eq!(rejections.take_if_changed(), None);
        assert_eq!(rejections.counted, [(ResourceType::Cluster, "MeshProxyPatch"), (ResourceType::Cluster, "unknown")]);
        let newer = rejection("a", 2);
        assert_eq!(update(&mut rejections, &[&newer], &[]), [newer]);
        assert!(!rejections.blame(&a, [policy].into()), "that was the previous one");
        assert!(rejections.take_if_changed().expect("another one")[0].causes.is_empty());
        rejections.update([].into_iter(), &[]);
        assert_eq!(rejections.take_if_changed().as_deref(), Some(&[][..]));
        assert!(rejections.counted.is_empty());
    }

    #[test]
    fn a_refusal_is_told_as_long_as_the_proxy_runs_without_the_policy() {
        let mut rejections = Nacks::default();
        let refused = rejection("a", 1);
        rejections.update([&refused].into_iter(), &[]);
        let policy: Arc<[Key]> = [Key::new(model::registry::MESH_PROXY_PATCH, "m", "p")].into();
        rejections.blame(&refused, Arc::clone(&policy));
        rejections.take_if_changed();
        let reasons = [BlamedRejection { rejection: refused, causes: policy }];
        assert_eq!(update(&mut rejections, &[], &reasons), []);
        assert_eq!(rejections.take_if_changed(), None, "it runs something else now, for the same reason");
        rejections.update([].into_iter(), &[]);
        assert_eq!(rejections.take_if_changed().as_deref(), Some(&[][..]));
    }

    #[test]
    fn a_version_that_is_rejected_again_is_never_shown_without_its_causes() {
        let mut rejections = Nacks::default();
        let first = rejection("a", 1);
        update(&mut rejections, &[&first], &[]);
        let policy: Arc<[Key]> = [Key::new(model::registry::MESH_PROXY_PATCH, "m", "p")].into();
        rejections.blame(&first, Arc::clone(&policy));
        let again = Rejection { spans: Arc::default(), ..first };
        assert_eq!(update(&mut rejections, &[&again], &[]), [again]);
        assert_eq!(rejections.take_if_changed().expect("it is new")[0].causes, policy);
    }

    #[test]
    fn causes_are_searched_in_turn_and_only_for_current_versions() {
        let mut rejections = Nacks::default();
        let [gone, z, newer_z, a] =
            [("gone", 1), ("z", 1), ("z", 2), ("a", 1)].map(|(name, version)| rejection(name, version));
        rejections.update([&gone, &z].into_iter(), &[]);
        assert_eq!(update(&mut rejections, &[&a, &newer_z], &[]), [newer_z, a]);
    }

    #[test]
    fn the_cause_of_a_rejected_inbound_is_searched_apart_from_those_of_services() {
        let mut rejections = Nacks::default();
        let [service, inbound] = ["kri_msvc_m_evil__a_80", "self_inbound_dp_main"].map(|name| rejection(name, 1));
        rejections.update([&service].into_iter(), &[]);
        rejections.update([&service, &inbound].into_iter(), &[]);
        assert_eq!(Queue::ALL.map(|queue| rejections.next_unsearched(queue)), [Some(inbound), Some(service)]);
    }
}
