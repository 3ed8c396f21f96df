//! Compares the addresses in stored resources with those that Pods and Services have now. Kubernetes gives a released
//! address to somebody else, and a resource that still has it would take that one's calls.

use std::collections::{BTreeMap, BTreeSet};

use kubernetes_convert::annotations::GATEWAY_BACKEND;
use kubernetes_convert::objects::{PodView, ServiceView};
use model::kinds::dataplane::Dataplane;
use model::kinds::mesh_service::{MeshService, MeshServiceStatus};
use model::labels::IS_HEADLESS_SERVICE;
use model::registry::DATAPLANE;
use model::{Key, Resource};
use server::limits::Priority;

use crate::work::{Work, is_generated, source_of};

/// A Pod or Service is named by its [`Work`].
#[derive(Debug, Default)]
pub(crate) struct Addresses {
    by_address: BTreeMap<String, Users>,
    /// The resources that were made of a Pod or Service, each with each of its addresses.
    by_source: BTreeMap<Work, BTreeSet<(Key, String)>>,
    /// See [`Self::take_reassigned`].
    reassigned: BTreeSet<Work>,
}

/// Who uses an address.
#[derive(Debug, Default)]
struct Users {
    /// They have it now. Pods with `hostNetwork` share one.
    holders: BTreeSet<Work>,
    /// When each of these Pods has last started something, unless it has `hostNetwork`.
    starts: BTreeMap<Work, String>,
    /// The resources with it, and what they were made of.
    resources: BTreeMap<Key, Work>,
}

impl Users {
    /// Whether a Pod of another namespace got the address after this one. Kubernetes gives it to one Pod at a time, so the status of
    /// this one is out of date: its owner can make a Pod so large that its end cannot be stored.
    fn has_successor(&self, pod: &Work) -> bool {
        let Some(own) = self.starts.get(pod) else { return false };
        self.starts.iter().any(|(other, start)| start > own && other.namespace() != pod.namespace())
    }
}

impl Addresses {
    /// Returns the Pods that may lose an address to this one, or get it back.
    pub(crate) fn take_pod(&mut self, old: Option<&PodView>, new: Option<&PodView>) -> Vec<Work> {
        let Some(PodView { metadata, .. }) = new.or(old) else { return Vec::new() };
        let holder = Work::pod(&metadata.namespace, &metadata.name);
        let start = new.filter(|pod| !pod.spec.host_network).and_then(|pod| pod.status.last_start());
        let [old, new] = [old, new].map(|pod| pod.into_iter().flat_map(|pod| pod.status.addresses()).collect());
        self.replace(&holder, &old, &new);
        let released = old.difference(&new).filter_map(|address| self.by_address.get(*address));
        let mut others: Vec<_> = released.flat_map(|users| users.starts.keys().cloned()).collect();
        for address in new {
            let Some(Users { starts, .. }) = self.by_address.get_mut(address) else { continue };
            let Some(start) = start else {
                starts.remove(&holder);
                continue;
            };
            if starts.insert(holder.clone(), start.to_owned()).as_deref() != Some(start) {
                others.extend(starts.iter().filter(|(_, other)| other.as_str() < start).map(|(pod, _)| pod.clone()));
            }
        }
        others
    }

    /// An address of the Pod that a Pod of another namespace got later.
    pub(crate) fn lost_by<'a>(&self, pod: &'a PodView) -> Option<&'a str> {
        let holder = Work::pod(&pod.metadata.namespace, &pod.metadata.name);
        pod.status
            .addresses()
            .find(|address| self.by_address.get(*address).is_some_and(|users| users.has_successor(&holder)))
    }

    /// The Pods that have lost no address. The others must not be endpoints: no certificate tells who answers without a sidecar.
    pub(crate) fn current_holders<'a>(&self, mut pods: Vec<&'a PodView>) -> Vec<&'a PodView> {
        pods.retain(|pod| self.lost_by(pod).is_none());
        pods
    }

    pub(crate) fn take_service(&mut self, old: Option<&ServiceView>, new: Option<&ServiceView>) {
        let Some(ServiceView { metadata, .. }) = new.or(old) else { return };
        let [old, new] = [old, new].map(|service| service.into_iter().flat_map(|it| it.spec.addresses()).collect());
        self.replace(&Work::service(&metadata.namespace, &metadata.name), &old, &new);
    }

    fn replace(&mut self, holder: &Work, old: &BTreeSet<&str>, new: &BTreeSet<&str>) {
        for address in old.difference(new) {
            self.leave(address, |users| {
                users.holders.remove(holder);
                users.starts.remove(holder);
            });
        }
        for address in new.difference(old) {
            let users = self.by_address.entry((*address).to_owned()).or_default();
            users.holders.insert(holder.clone());
            self.reassigned.extend(users.resources.values().filter(|source| !users.holders.contains(source)).cloned());
        }
    }

    fn leave(&mut self, address: &str, leave: impl FnOnce(&mut Users)) {
        let Some(users) = self.by_address.get_mut(address) else { return };
        leave(users);
        if users.holders.is_empty() && users.resources.is_empty() {
            self.by_address.remove(address);
        }
    }

    /// Takes the change of a stored resource. Returns its Pod or Service if one of the versions has a released address.
    pub(crate) fn take_stored(&mut self, before: Option<&Resource>, after: Option<&Resource>) -> Option<Work> {
        let mut outdated = None;
        for (source, key, address) in before.into_iter().flat_map(addresses_of) {
            self.leave(&address, |users| drop(users.resources.remove(&key)));
            outdated = outdated.or_else(|| (!self.holds(&source, &address)).then(|| source.clone()));
            let Some(own) = self.by_source.get_mut(&source) else { continue };
            own.remove(&(key, address));
            if own.is_empty() {
                self.by_source.remove(&source);
            }
        }
        for (source, key, address) in after.into_iter().flat_map(addresses_of) {
            outdated = outdated.or_else(|| (!self.holds(&source, &address)).then(|| source.clone()));
            self.by_address.entry(address.clone()).or_default().resources.insert(key.clone(), source.clone());
            self.by_source.entry(source).or_default().insert((key, address));
        }
        outdated
    }

    /// Forgets all stored resources.
    pub(crate) fn clear_stored(&mut self) {
        self.by_source.clear();
        self.by_address.retain(|_, users| {
            users.resources.clear();
            !users.holders.is_empty()
        });
    }

    /// Whose former addresses were given to somebody else since the last call.
    pub(crate) fn take_reassigned(&mut self) -> BTreeSet<Work> {
        std::mem::take(&mut self.reassigned)
    }

    fn holds(&self, holder: &Work, address: &str) -> bool {
        self.by_address.get(address).is_some_and(|users| users.holders.contains(holder) && !users.has_successor(holder))
    }

    /// The resources of a Pod or Service with an address that it has released.
    pub(crate) fn outdated<'a>(&'a self, source: &'a Work) -> impl Iterator<Item = &'a (Key, String)> {
        self.by_source.get(source).into_iter().flatten().filter(|(_, address)| !self.holds(source, address))
    }

    /// The priority of the work for a Pod or Service: high if it has a stale address, critical if another namespace uses that.
    pub(crate) fn priority(&self, source: &Work) -> Priority {
        // The MeshServices of a Pod have a listener only as long as it has a Dataplane.
        let has_dataplane = || self.by_source.get(source).into_iter().flatten().any(|(key, _)| key.kind == DATAPLANE);
        if matches!(source, Work::Pod { .. }) && !has_dataplane() {
            return Priority::Normal;
        }
        let of_address = |(_, address): &(Key, String)| {
            let mut holders = self.by_address.get(address).into_iter().flat_map(|users| &users.holders);
            let is_of_others = holders.any(|holder| holder.namespace() != source.namespace());
            if is_of_others { Priority::Critical } else { Priority::High }
        };
        self.outdated(source).map(of_address).min().unwrap_or(Priority::Normal)
    }
}

/// The addresses of a generated resource that Kubernetes gives out, each with the Pod or Service that must have it.
fn addresses_of(resource: &Resource) -> Vec<(Work, Key, String)> {
    if !is_generated(resource) || resource.label(GATEWAY_BACKEND).is_some() {
        return Vec::new();
    }
    let (source, addresses) = if let Some(dataplane) = resource.spec::<Dataplane>() {
        (source_of(resource), vec![dataplane.address()])
    } else if let Some(status) = resource.status::<MeshServiceStatus>() {
        let is_headless = resource.label(IS_HEADLESS_SERVICE) == Some("true");
        let source = if is_headless { pod_of(resource) } else { source_of(resource) };
        (source, status.vips.iter().map(|vip| &*vip.ip).collect())
    } else {
        return Vec::new();
    };
    addresses.into_iter().filter_map(|ip| Some((source.clone()?, resource.key.clone(), ip.to_owned()))).collect()
}

/// The Pod for which a headless Service has this MeshService.
fn pod_of(service: &Resource) -> Option<Work> {
    let (_, namespace) = service.key.name.rsplit_once('.')?;
    let pod = &service.spec::<MeshService>()?.selector.dataplane_ref.as_ref()?.name;
    Some(Work::pod(namespace, pod.strip_suffix(namespace)?.strip_suffix('.')?))
}

#[cfg(test)]
mod tests {
    use model::registry::MESH_SERVICE;
    use model::{Kind, Meta, Timestamp};
    use serde_json::{Value, from_value, json};

    use super::*;

    fn pod(namespace: &str, ips: &[&str]) -> PodView {
        let all: Vec<_> = ips.iter().map(|ip| json!({"ip": ip})).collect();
        let status = json!({"podIP": ips[0], "podIPs": all});
        from_value(json!({"metadata": {"namespace": namespace, "name": "web"}, "status": status})).unwrap()
    }

    fn service(namespace: &str, ip: &str) -> ServiceView {
        from_value(json!({"metadata": {"namespace": namespace, "name": "web"}, "spec": {"clusterIP": ip}})).unwrap()
    }

    fn stored(kind: Kind, spec: Value) -> Resource {
        let key = Key::new(kind, "default", "web.evil");
        let spec = (kind.codec.decode)(spec).unwrap();
        let labels = [(model::labels::SERVICE_ACCOUNT.to_owned(), "web".to_owned())].into();
        Resource { key, meta: Meta { labels, ..Meta::new(Timestamp::UNIX_EPOCH) }, spec, status: None }
    }

    fn mesh_service(ip: &str, is_headless: bool) -> Resource {
        let mut resource = stored(MESH_SERVICE, json!({"selector": {"dataplaneRef": {"name": "web.evil"}}}));
        let labels = json!({"kuma.io/managed-by": "k8s-controller", IS_HEADLESS_SERVICE: is_headless.to_string()});
        resource.meta.labels = from_value(labels).unwrap();
        resource.status = Some((MESH_SERVICE.codec.decode_status)(json!({"vips": [{"ip": ip}]})).unwrap());
        resource
    }

    #[test]
    fn a_released_address_is_urgent_until_no_resource_has_it() {
        let mut addresses = Addresses::default();
        let work = Work::service("evil", "web");
        let [own, other] = ["evil", "shop"].map(|namespace| service(namespace, "10.0.0.1"));
        let resource = mesh_service("10.0.0.1", false);
        addresses.take_service(None, Some(&own));
        assert_eq!((addresses.take_stored(None, Some(&resource)), addresses.priority(&work)), (None, Priority::Normal));
        addresses.take_service(Some(&own), None);
        assert_eq!((addresses.take_reassigned().len(), addresses.priority(&work)), (0, Priority::High));
        addresses.take_service(None, Some(&other));
        assert_eq!(
            (addresses.take_reassigned(), addresses.priority(&work)),
            ([work.clone()].into(), Priority::Critical)
        );
        addresses.take_stored(Some(&resource), None);
        assert_eq!(addresses.priority(&work), Priority::Normal);
        addresses.take_service(Some(&other), None);
        assert!(addresses.by_address.is_empty() && addresses.by_source.is_empty());
    }

    #[test]
    fn an_address_belongs_to_the_pod_that_got_it_last() {
        let early = "2026-01-01T10:00:00Z";
        let late = "2026-01-01T10:00:01Z";
        let network =
            |time| json!([{"type": "PodReadyToStartContainers", "status": "True", "lastTransitionTime": time}]);
        let containers = json!([{"state": {"running": {"startedAt": late}}}]);
        for (namespace, host_network, mut status, is_lost) in [
            ("shop", false, json!({"startTime": late}), true),
            ("shop", false, json!({"startTime": early, "conditions": network(late)}), true),
            ("shop", false, json!({"startTime": early, "containerStatuses": containers}), true),
            ("shop", false, json!({"startTime": early}), false),
            ("shop", false, json!({}), false),
            ("shop", true, json!({"startTime": late}), false),
            ("evil", false, json!({"startTime": late}), false),
        ] {
            let mut stale = pod("evil", &["10.0.0.1"]);
            let work = Work::pod("evil", "web");
            stale.status.start_time = Some(early.to_owned());
            status["podIP"] = json!("10.0.0.1");
            let metadata = json!({"namespace": namespace, "name": "db"});
            let other =
                from_value(json!({"metadata": metadata, "spec": {"hostNetwork": host_network}, "status": status}));
            let other: PodView = other.unwrap();
            // A list tells Pods in any order.
            for order in [[&stale, &other], [&other, &stale]] {
                let mut addresses = Addresses::default();
                addresses.take_stored(None, Some(&stored(DATAPLANE, json!({"networking": {"address": "10.0.0.1"}}))));
                for pod in order {
                    addresses.take_pod(None, Some(pod));
                }
                assert_eq!(
                    (addresses.lost_by(&stale).is_some(), addresses.lost_by(&other)),
                    (is_lost, None),
                    "{status}"
                );
                assert_eq!(addresses.priority(&work) == Priority::Critical, is_lost, "{status}");
                assert!(addresses.take_pod(Some(&other), None).contains(&work) && addresses.lost_by(&stale).is_none());
            }
        }
    }

    #[test]
    fn a_resource_that_arrives_after_its_address_was_released_is_noticed() {
        let late = Addresses::default().take_stored(None, Some(&mesh_service("10.0.0.1", false)));
        assert_eq!(late, Some(Work::service("evil", "web")));
    }

    #[test]
    fn the_second_address_of_a_former_pod_is_urgent_while_there_is_a_dataplane() {
        let mut addresses = Addresses::default();
        let work = Work::pod("evil", "web");
        let [former, new] = ["fd00::1", "fd00::2"].map(|second| pod("evil", &["10.0.0.1", second]));
        let dataplane = stored(DATAPLANE, json!({"networking": {"address": "10.0.0.1"}}));
        let headless = mesh_service("fd00::1", true);
        addresses.take_pod(None, Some(&former));
        for resource in [&dataplane, &headless] {
            assert_eq!(addresses.take_stored(None, Some(resource)), None);
        }
        // The new holder can be seen first.
        addresses.take_pod(None, Some(&pod("shop", &["10.0.0.2", "fd00::1"])));
        addresses.take_pod(Some(&former), Some(&new));
        assert_eq!(addresses.outdated(&work).map(|(key, _)| key).collect::<Vec<_>>(), [&headless.key]);
        assert_eq!(addresses.priority(&work), Priority::Critical);
        addresses.take_stored(Some(&dataplane), None);
        assert_eq!(addresses.priority(&work), Priority::Normal);
    }
}
