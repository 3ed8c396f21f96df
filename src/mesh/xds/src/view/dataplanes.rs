//! The dataplanes of a mesh, with indexes.

mod gateway;
mod ports;
mod workloads;

use std::sync::{Arc, OnceLock};

use call_stats::{PortSection, WorkloadPort};
use imbl::{OrdMap, OrdSet};
use model::kinds::dataplane::{Dataplane, ListenerType, Presence, Registration};
use model::kinds::target_ref::RefKind;
use model::kri::display_name;
use model::labels::{LISTENER_ZONE_EGRESS, NAMESPACE, SERVICE_ACCOUNT, WORKLOAD};
use model::{Kind, Labels, Resource, registry};
use policy::label_index::LabelIndex;
use policy::policy_spec::PolicySpecError;
use policy::selection::{Selection, collect_required_labels, select};
use policy::{Policy, ProxySubject};

pub use self::gateway::{GatewayEntry, find_gateway};
use super::reachable_backends::ReachableBackends;
use super::touched::Touched;
use crate::encode::OwnFields;
use crate::generators::outbound::Endpoint;
use crate::proxy_config::digest::InputsHash;

/// Label with the display name of a resource.
const DISPLAY_NAME: &str = "kuma.io/display-name";

/// A parsed Dataplane.
#[derive(Clone, Debug)]
pub struct DataplaneEntry {
    /// The stored resource.
    pub resource: Arc<Resource>,
    /// The stored spec, except that an inbound has HTTP while the callers of its generated service use HTTP.
    pub spec: Arc<Dataplane>,
    /// What policies can select it by.
    pub subject: Arc<ProxySubject>,
    /// Its labels, including the display name.
    pub labels: Labels,
    /// The MeshGateway that it is an instance of.
    pub gateway: Option<Arc<GatewayEntry>>,
    /// The destinations that it lists itself. They take precedence over MeshScopes.
    pub(super) own_backends: Option<ReachableBackends>,
    /// Each inbound as an endpoint with its hash, once a service needs it. Changes of other instances do not repeat that work.
    pub(super) endpoints: Box<[OnceLock<Option<HashedEndpoint>>]>,
    /// Encoded when its proxy connects, and not again for each change of a policy.
    pub(crate) inbound_fields: OnceLock<Box<[InboundFields]>>,
}

pub(super) type HashedEndpoint = (Endpoint, InputsHash);

/// What the listener and the cluster of an inbound have of their Dataplane: addresses and tags.
#[derive(Clone, Debug)]
pub(crate) struct InboundFields {
    pub(crate) name: String,
    pub(crate) listener: OwnFields,
    /// The same without the tags.
    pub(crate) address: OwnFields,
    pub(crate) cluster: OwnFields,
}

/// Why a Dataplane, a gateway or a destination cannot be part of a view.
#[derive(Debug, thiserror::Error)]
pub enum UnreadableSpec {
    /// The spec was not decoded as this kind.
    #[error("its spec is not that of a {0}")]
    WrongType(Kind),
    /// It was stored without validation.
    #[error("{0}")]
    Invalid(model::Violations),
    /// The fields by which policies select a Dataplane are invalid.
    #[error(transparent)]
    Selection(#[from] PolicySpecError),
}

impl DataplaneEntry {
    /// Parses a Dataplane.
    ///
    /// # Errors
    /// When it is invalid.
    pub(super) fn read(resource: &Arc<Resource>, settings: &super::ViewSettings) -> Result<Self, UnreadableSpec> {
        let spec = resource.spec.shared::<Dataplane>().ok_or(UnreadableSpec::WrongType(registry::DATAPLANE))?;
        let subject = ProxySubject::read(resource)?;
        let subject = Arc::new(subject.trusting_producers(settings.trusts_producers));
        let labels = labels_of(resource);
        let own_backends = ReachableBackends::from_dataplane(&spec, &labels);
        let endpoints = spec.inbounds().iter().map(|_| OnceLock::new()).collect();
        Ok(Self {
            resource: Arc::clone(resource),
            spec,
            subject,
            labels,
            gateway: None,
            own_backends,
            endpoints,
            inbound_fields: OnceLock::new(),
        })
    }

    /// The entry for a version of the Dataplane that differs only in whether and in which process its proxy runs; otherwise `None`.
    pub(super) fn with_presence_of(&self, resource: &Arc<Resource>) -> Option<Self> {
        let [old, new] = [&self.resource, resource].map(|it| {
            let claims = it.status::<Registration>().map(|status| (&status.token_id, &status.claimed_labels));
            (&it.meta.labels, &it.meta.owner, it.meta.creation_time, &it.spec, claims)
        });
        let differs_in_presence = self.resource.status != resource.status && old == new;
        differs_in_presence.then(|| Self { resource: Arc::clone(resource), ..self.clone() })
    }

    /// Whether both are known to give their own proxy the same configuration, identity and rights.
    pub fn is_same_for_proxy(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.subject, &other.subject)
    }

    pub fn name(&self) -> &Arc<str> {
        &self.resource.key.name
    }

    /// Whether its proxy is known to run.
    pub fn presence(&self) -> Presence {
        Presence::from_dataplane(&self.resource)
    }

    /// Whether both are equal for all proxies. Times and versions are ignored.
    pub(super) fn same(&self, other: &Self) -> bool {
        let own = &self.resource;
        let others = &other.resource;
        // The status decides which SPIFFE ID of a zone egress is accepted.
        self.labels == other.labels
            && own.spec == others.spec
            && self.spec.inbounds() == other.spec.inbounds()
            && self.gateway.as_ref().map(|it| it.hash) == other.gateway.as_ref().map(|it| it.hash)
            && self.presence() == other.presence()
            && (own.status == others.status || !self.spec.is_zone_proxy())
    }

    /// Whether it calls other dataplanes directly by their addresses.
    fn has_direct_access(&self) -> bool {
        self.spec.redirection().is_some_and(|it| !it.direct_access_services.is_empty())
    }

    /// Whether it is a machine that asks for mTLS on calls to the addresses of other instances.
    pub fn secures_instance_addresses(&self) -> bool {
        self.spec.redirection().is_some_and(|it| it.secure_instance_addresses)
    }

    /// Whether incoming connections reach it only on the ports of its inbounds.
    pub(crate) fn has_declared_ports_only(&self) -> bool {
        self.spec.redirection().is_some_and(|it| it.declared_ports_only)
    }

    /// The names by which `directAccessServices` selects it.
    pub(crate) fn direct_access_names(&self) -> impl Iterator<Item = &str> {
        [WORKLOAD, "kuma.io/service"].into_iter().filter_map(|key| self.labels.get(key)).map(String::as_str)
    }
}

/// The name of a Dataplane as a caller: `workload[.namespace]`.
pub fn name_workload(labels: &Labels, dataplane: &str) -> String {
    match (application(labels), labels.get(NAMESPACE)) {
        (Some(workload), Some(namespace)) => format!("{workload}.{namespace}"),
        (Some(workload), None) => workload.clone(),
        (None, _) => dataplane.to_owned(),
    }
}

/// The labels that name the application of a Pod; the first one wins.
const APPLICATION_LABELS: [&str; 2] = ["app.kubernetes.io/name", "app"];

impl DataplaneEntry {
    /// One of its ports, as all instances of its workload have it.
    pub fn identify_port(&self, section: PortSection) -> WorkloadPort {
        let of_pod = APPLICATION_LABELS.into_iter().find(|label| self.labels.contains_key(*label));
        let keys = match (&section, self.labels.get(WORKLOAD), of_pod) {
            (PortSection::External(_), ..) if self.labels.contains_key(LISTENER_ZONE_EGRESS) => {
                vec![LISTENER_ZONE_EGRESS]
            }
            (_, None, _) => vec![NAMESPACE, DISPLAY_NAME],
            (_, workload, Some(label)) if self.labels.get(SERVICE_ACCOUNT) == workload => {
                vec![NAMESPACE, WORKLOAD, SERVICE_ACCOUNT, label]
            }
            _ => vec![NAMESPACE, WORKLOAD],
        };
        let labels = keys.into_iter().filter_map(|key| Some((key.to_owned(), self.labels.get(key)?.clone())));
        WorkloadPort { mesh: self.resource.key.mesh.to_string(), labels: labels.collect(), section, claimed_by: None }
    }
}

/// What people call a workload. By default that of a Pod has the name of its service account, which a whole namespace may share.
pub fn application(labels: &Labels) -> Option<&String> {
    let workload = labels.get(WORKLOAD)?;
    let of_pod = APPLICATION_LABELS.into_iter().find_map(|label| labels.get(label));
    // A machine chooses these labels itself, and must not pose as another caller. A namespace has to be in its token.
    of_pod
        .filter(|_| labels.contains_key(NAMESPACE) && labels.get(SERVICE_ACCOUNT) == Some(workload))
        .or(Some(workload))
}

/// The labels of a resource, including its display name.
pub(super) fn labels_of(resource: &Resource) -> Labels {
    let mut labels = resource.meta.labels.clone();
    labels.insert(DISPLAY_NAME.to_owned(), display_name(resource).to_owned());
    labels
}

/// All dataplanes, with indexes.
#[derive(Clone, Debug, Default)]
pub(super) struct Dataplanes {
    by_name: OrdMap<Arc<str>, Arc<DataplaneEntry>>,
    by_label: LabelIndex<Arc<str>>,
    /// Address and name of the dataplanes of Pods.
    pod_addresses: OrdSet<(Arc<str>, Arc<str>)>,
    /// Dataplanes with direct access to others.
    direct_access: OrdSet<Arc<str>>,
    /// Dataplanes of machines that call the addresses of other instances with mTLS.
    pub(super) address_callers: OrdSet<Arc<str>>,
    /// Zone ingresses and egresses.
    zone_proxies: OrdSet<Arc<str>>,
    /// Dataplanes that list destinations themselves.
    with_backends: OrdSet<Arc<str>>,
    pub(super) workloads: workloads::WorkloadIndex,
}

impl Dataplanes {
    pub(super) fn get(&self, name: &str) -> Option<&Arc<DataplaneEntry>> {
        self.by_name.get(name)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<DataplaneEntry>> {
        self.by_name.values()
    }

    pub(super) fn zone_proxies(&self) -> impl Iterator<Item = &Arc<DataplaneEntry>> {
        self.zone_proxies.iter().filter_map(|name| self.by_name.get(name))
    }

    pub(super) fn with_backends(&self) -> impl Iterator<Item = &Arc<DataplaneEntry>> {
        self.with_backends.iter().filter_map(|name| self.get(name))
    }

    pub(super) fn len(&self) -> usize {
        self.by_name.len()
    }

    /// The dataplanes of Pods at an address. There are several while that of a former Pod is not yet deleted.
    pub(super) fn pods_at(&self, address: &str) -> impl Iterator<Item = &Arc<DataplaneEntry>> {
        let later = self.pod_addresses.range((Arc::<str>::from(address), Arc::<str>::from(""))..);
        later.take_while(move |(own, _)| **own == *address).filter_map(|(_, name)| self.get(name))
    }

    /// Names of the dataplanes with all these labels.
    pub(super) fn select(&self, wanted: &Labels) -> OrdSet<Arc<str>> {
        self.by_label.select(wanted)
    }

    /// Adds, replaces or removes a dataplane. Returns the former one.
    pub(super) fn set(&mut self, name: &Arc<str>, entry: Option<&Arc<DataplaneEntry>>) -> Option<Arc<DataplaneEntry>> {
        let gone = match entry {
            Some(entry) => self.by_name.insert(Arc::clone(name), Arc::clone(entry)),
            None => self.by_name.remove(name),
        };
        if gone.as_ref().map(|gone| &gone.labels) != entry.map(|entry| &entry.labels) {
            gone.iter().for_each(|gone| self.by_label.remove(name, &gone.labels));
            entry.iter().for_each(|entry| self.by_label.insert(name, &entry.labels));
        }
        if let Some(gone) = &gone {
            self.pod_addresses.remove(&(Arc::<str>::from(gone.spec.address()), Arc::clone(name)));
        }
        if let Some(pod) = entry.filter(|entry| entry.labels.contains_key(SERVICE_ACCOUNT)) {
            self.pod_addresses.insert((pod.spec.address().into(), Arc::clone(name)));
        }
        self.workloads.replace(gone.as_ref(), entry);
        for (names, is_member) in [
            (
                &mut self.with_backends,
                entry.is_some_and(|it| it.own_backends.is_some() || !it.spec.outbounds().is_empty()),
            ),
            (&mut self.direct_access, entry.is_some_and(|entry| entry.has_direct_access())),
            (&mut self.address_callers, entry.is_some_and(|entry| entry.secures_instance_addresses())),
            (&mut self.zone_proxies, entry.is_some_and(|entry| entry.spec.is_zone_proxy())),
        ] {
            if is_member {
                names.insert(Arc::clone(name));
            } else {
                names.remove(name);
            }
        }
        gone
    }

    /// Marks all dataplanes that the top-level `targetRef` of a policy selects.
    pub(super) fn touch_selected(&self, policy: &Policy, touched: &mut Touched) {
        let target = &policy.spec.target_ref;
        if *touched == Touched::All || !matches!(target.kind, RefKind::Mesh | RefKind::Dataplane) {
            return;
        }
        let wanted = collect_required_labels(policy);
        if wanted.is_empty() && target.section().is_none() && policy.list_excluded().is_none() {
            *touched = Touched::All;
            return;
        }
        for name in self.select(&wanted).iter() {
            let selected = |entry: &Arc<DataplaneEntry>| select(policy, &entry.subject) != Selection::None;
            if self.by_name.get(name).is_some_and(selected) {
                touched.add(name);
            }
        }
    }

    /// Marks dataplanes with direct access to others.
    pub(super) fn touch_direct_access(&self, touched: &mut Touched) {
        self.direct_access.iter().for_each(|name| touched.add(name));
    }

    /// Marks zone proxies with listeners of this type.
    pub(super) fn touch_zone_proxies(&self, kind: ListenerType, touched: &mut Touched) {
        self.zone_proxies().filter(|entry| entry.spec.has_listener(kind)).for_each(|entry| touched.add(entry.name()));
    }
}
