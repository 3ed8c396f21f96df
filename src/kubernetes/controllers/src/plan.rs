//! What has to be written for a piece of work: a function of the objects and of the stored resources.

pub(crate) mod refusals;
mod service_warnings;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kubernetes_convert::annotations::GATEWAY_BACKEND;
use kubernetes_convert::controllers::{
    DataplaneFacts, DataplaneSettings, Derived, DerivedObject, MeshServiceFacts, MeshServices, MeshZoneAddressFacts,
    ObjectWarning, WorkloadOutcome, dataplane, is_incomplete_gateway, is_only_sidecar_left, mesh_services,
    mesh_zone_address, missing_annotations, pod_warnings, sidecar_failure, too_many_excluded_ports, workload,
};
use kubernetes_convert::objects::{ObjectMeta, PodView};
use model::kinds::dataplane::Dataplane;
use model::kinds::mesh_service::{MeshServiceStatus, ServiceEndpoints};
use model::registry::{DATAPLANE, MESH, MESH_SERVICE, MESH_TLS, MESH_ZONE_ADDRESS, WORKLOAD};
use model::{FaultReason, Key, Kind, Resource};
use policy::PolicySet;
use policy::selection::plaintext::forbidding_policy;
use store::State;

use self::refusals::Refusals;
use crate::actions::Action;
use crate::compare::Wanted;
use crate::events::Report;
use crate::view::ClusterView;
use crate::view::namespace::NamespaceView;
use crate::work::{Work, is_managed};

/// A task has so many writes at most. Then other work has its turn.
const CHANGES_MAX: usize = 4;

/// One write.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Change {
    Create(Box<Wanted>),
    /// Make what is stored as it should be.
    Update(Box<Wanted>),
    Delete(Key),
}

impl Change {
    pub(crate) fn key(&self) -> &Key {
        match self {
            Self::Create(wanted) | Self::Update(wanted) => &wanted.key,
            Self::Delete(key) => key,
        }
    }

    /// The write after which a resource is as it should be; `None` when it is.
    pub(crate) fn to(wanted: Wanted, state: &State) -> Option<Self> {
        match state.get(&wanted.key) {
            Some(stored) if wanted.is_met_by(stored) => None,
            Some(_) => Some(Self::Update(Box::new(wanted))),
            None => Some(Self::Create(Box::new(wanted))),
        }
    }
}

/// What has to be done.
#[derive(Clone, Debug, Default)]
pub(crate) struct Plan {
    pub(crate) changes: Vec<Change>,
    /// MeshServices that are yet to be compared with the stored ones.
    pub(crate) further: MeshServices,
    /// Why nothing can be done now.
    pub(crate) fault: Option<Report>,
    /// What sidecars do differently than the Service or Pod says.
    pub(crate) warnings: Vec<ObjectWarning>,
    /// Why the sidecar of the Pod does not run.
    pub(crate) sidecar_failure: Option<String>,
    /// The callers that its sidecars refuse. They are also among the `warnings`.
    pub(crate) refusals: Refusals,
    /// What else `kumactl check` says about the Service.
    pub(crate) findings: Vec<(FaultReason, String)>,
    /// Why a resource that follows from the object cannot be stored.
    pub(crate) invalid: Option<String>,
    /// The object that the work is about, for messages.
    pub(crate) source: Option<(&'static str, ObjectMeta)>,
    /// What else this object needs.
    pub(crate) actions: Vec<Action>,
}

impl Plan {
    fn report_invalid(&mut self) {
        if let Some((note, (kind, object))) = self.invalid.take().and_then(|note| Some((note, self.source.clone()?))) {
            let reason = "InvalidKumaResource";
            let action = "FailedToGenerate";
            let reporter = "k8s.kuma.io/controller";
            self.fault = Some(Report { kind, object, is_warning: true, reason, action, note, reporter });
        }
    }

    /// Whether there is nothing to do, but for telling a fault.
    pub(crate) fn is_empty(&self) -> bool {
        self.changes.is_empty()
            && self.warnings.is_empty()
            && self.actions.is_empty()
            && self.further.names().next().is_none()
    }
}

fn no_dataplane(pod: &ObjectMeta, why: &dyn std::fmt::Display) -> Report {
    Report {
        kind: "Pod",
        object: pod.clone(),
        is_warning: true,
        reason: "FailedToGenerateKumaDataplane",
        action: "FailedToGenerate",
        note: format!("Failed to generate Kuma Dataplane: {why}"),
        reporter: "k8s.kuma.io/dataplane-generator",
    }
}

/// The inputs of a plan.
#[derive(Clone, Copy)]
pub(crate) struct Planner<'a> {
    pub(crate) view: &'a ClusterView,
    pub(crate) state: &'a State,
    pub(crate) settings: &'a DataplaneSettings,
    pub(crate) allowed_namespaces: &'a [String],
    pub(crate) zone: &'a str,
}

impl Planner<'_> {
    pub(crate) fn plan(&self, work: &Work) -> Plan {
        let mut plan = match work {
            Work::Pod { namespace, name } => self.pod(namespace, name),
            Work::Service { namespace, name } => self.service(namespace, name),
            Work::Workload { namespace, name } => self.workload(namespace, name),
            Work::Node { name } => self.node(name),
            Work::Search { .. } => Plan::default(),
        };
        if let Work::Service { .. } = work {
            // The end of an address waits for no other write.
            let outdated: BTreeSet<_> = self.view.addresses.outdated(work).map(|(key, _)| key).collect();
            plan.changes.sort_by_key(|change| !outdated.contains(change.key()));
        }
        plan.warnings.extend(plan.refusals.callers.iter().map(ObjectWarning::from));
        plan.report_invalid();
        plan
    }

    /// Takes what one task does out of a plan.
    pub(crate) fn next_part(&self, plan: &mut Plan) -> Plan {
        let mut part = if plan.changes.is_empty() {
            let wanted: Vec<_> = plan.further.by_ref().take(CHANGES_MAX).collect();
            let stored = wanted.iter().flat_map(|object| self.managed(object)).collect::<Vec<_>>();
            self.exactly(wanted, &stored)
        } else {
            let changes = plan.changes.drain(..CHANGES_MAX.min(plan.changes.len())).collect();
            Plan { changes, ..Plan::default() }
        };
        (part.fault, part.actions) = (plan.fault.take(), std::mem::take(&mut plan.actions));
        part.warnings = std::mem::take(&mut plan.warnings);
        part.source = if plan.is_empty() { plan.source.take() } else { plan.source.clone() };
        part.report_invalid();
        part
    }

    /// The stored resource that stands for an object, if the controllers made it.
    fn managed(&self, object: &DerivedObject) -> Option<&Arc<Resource>> {
        self.named(object.kind, &format!("{}.{}", object.name, object.namespace)).find(|stored| is_managed(stored))
    }

    fn find_mesh_service(&self, namespace: &str, name: &str) -> Option<&Resource> {
        self.named(MESH_SERVICE, &format!("{name}.{namespace}")).map(Arc::as_ref).find(|stored| is_managed(stored))
    }

    /// Deletes the MeshServices that are not wanted, and plans the first one. If that cannot be stored, neither can the
    /// others: they have the same labels and ports.
    fn mesh_services(&self, mut wanted: MeshServices, stored: &[&Arc<Resource>]) -> Plan {
        let by_name: BTreeMap<_, _> = stored.iter().map(|service| (short_name(&service.key), service)).collect();
        // A change of the Service starts over. Outdated addresses come first, and then the MeshServices that are missing.
        wanted.sort_by_key(|name, vips| match by_name.get(name).map(|service| service.status::<MeshServiceStatus>()) {
            Some(Some(status)) if status.vips.iter().map(|vip| &vip.ip).eq(vips) => 2,
            Some(_) => 0,
            None => 1,
        });
        let first = wanted.next().into_iter().collect();
        let mut plan = self.exactly(first, stored);
        if plan.invalid.is_none() {
            let names: BTreeSet<_> = wanted.names().collect();
            plan.changes.retain(|change| !matches!(change, Change::Delete(key) if names.contains(short_name(key))));
            plan.further = wanted;
        }
        plan
    }

    /// A namespace that exists and may be in a mesh. The owner of another one can set the annotations and labels of the injector himself.
    fn namespace(&self, name: &str) -> Option<(&NamespaceView, &ObjectMeta)> {
        let listed = self.allowed_namespaces;
        let is_allowed =
            listed.is_empty() || name == self.settings.system_namespace || listed.iter().any(|one| one == name);
        self.view.namespace(name).filter(|_| is_allowed)
    }

    fn meshes(&self) -> BTreeSet<String> {
        self.state.list_kind(MESH).map(|mesh| mesh.key.name.to_string()).collect()
    }

    fn pod(&self, namespace: &str, name: &str) -> Plan {
        let stored: Vec<_> = self.named(DATAPLANE, &format!("{name}.{namespace}")).collect();
        let found =
            self.namespace(namespace).and_then(|(space, metadata)| Some((space, metadata, space.pods.named(name)?)));
        let Some((space, metadata, pod)) = found else {
            // Kubernetes would delete it later or never, and its address may belong to somebody else by then.
            return self.exactly(Vec::new(), &stored);
        };
        let mut plan = self.plan_dataplane(pod, space, metadata, &stored);
        plan.warnings.extend(pod_warnings(pod, &metadata.labels, &space.services));
        plan.actions.extend(is_incomplete_gateway(pod).then(|| Action::DeletePod(pod.metadata.clone())));
        if !plan.warnings.is_empty() {
            plan.source.get_or_insert_with(|| ("Pod", pod.metadata.clone()));
        }
        Plan { sidecar_failure: sidecar_failure(pod), ..plan }
    }

    fn plan_dataplane(
        &self,
        pod: &PodView,
        space: &NamespaceView,
        metadata: &ObjectMeta,
        stored: &[&Arc<Resource>],
    ) -> Plan {
        let ObjectMeta { namespace, name, .. } = &pod.metadata;
        if let Some(address) = self.view.addresses.lost_by(pod) {
            // Pods outside of the mesh get no event.
            let why = format!("a Pod of another namespace got the address {address} later");
            let fault = stored.first().map(|_| no_dataplane(&pod.metadata, &why));
            return Plan { fault, ..self.exactly(Vec::new(), stored) };
        }
        let is_outdated =
            stored.iter().filter_map(|own| own.spec::<Dataplane>()).any(|own| !pod.status.has_address(own.address()));
        if pod.status.has_address(&pod.status.pod_ip)
            && let Some(plan) = self.plan_former_pod(&Work::pod(namespace, name), stored, is_outdated)
        {
            return plan;
        }
        let node = self.view.node(&pod.spec.node_name);
        let former = stored.first().filter(|_| !is_outdated).and_then(|own| own.spec::<Dataplane>());
        let facts = DataplaneFacts {
            find_mesh_service: &|name| self.find_mesh_service(namespace, name),
            former_inbounds: former.map_or(&[], Dataplane::inbounds),
            namespace: metadata,
            meshes: &self.meshes(),
            services: &space.services,
            endpoint_slices: &space.slices.find(pod.status.addresses()),
            node_labels: node.map(|node| &node.metadata.labels),
        };
        let source = Some(("Pod", pod.metadata.clone()));
        match dataplane(pod, &facts, self.settings) {
            // It is that of a former Pod of this name. Its deletion brings this work again.
            Ok(Derived::Unchanged) | Err(_) if is_outdated => self.exactly(Vec::new(), stored),
            Ok(Derived::Unchanged) => Plan::default(),
            Ok(Derived::Exactly(wanted)) => {
                let finished = stored.iter().filter(|_| is_only_sidecar_left(pod));
                let actions = finished.map(|own| Action::EndSidecar(Arc::clone(own))).collect();
                let warnings = too_many_excluded_ports(pod).into_iter().collect();
                Plan { source, actions, warnings, refusals: self.pod_refusals(pod), ..self.exactly(wanted, stored) }
            }
            Err(fault) => Plan { fault: Some(no_dataplane(&pod.metadata, &fault)), ..Plan::default() },
        }
    }

    /// Deletes the MeshServices with former addresses of a Pod. Its Dataplane waits for that, because it would give them listeners.
    fn plan_former_pod(&self, pod: &Work, stored: &[&Arc<Resource>], is_outdated: bool) -> Option<Plan> {
        let outdated = self.view.addresses.outdated(pod).map(|(key, _)| key);
        let services: BTreeSet<_> = outdated.filter(|key| key.kind == MESH_SERVICE).collect();
        if services.is_empty() {
            return None;
        }
        // One write ends the listeners of all of them.
        let mut plan = if is_outdated || services.len() > CHANGES_MAX {
            self.exactly(Vec::new(), stored)
        } else {
            Plan::default()
        };
        plan.changes.extend(services.into_iter().cloned().map(Change::Delete));
        Some(plan)
    }

    fn service(&self, namespace: &str, name: &str) -> Plan {
        let services = self.view.members.list(MESH_SERVICE, namespace, name).filter_map(|key| self.state.get(key));
        let services: Vec<_> = services.filter(|service| is_managed(service)).collect();
        let addresses: Vec<_> =
            self.named(MESH_ZONE_ADDRESS, &format!("{name}.{namespace}")).filter(|r| is_managed(r)).collect();
        let found = self
            .namespace(namespace)
            .and_then(|(space, metadata)| Some((space, metadata, space.services.named(name)?)));
        let Some((space, metadata, service)) = found else {
            let mut plan = self.exactly(Vec::new(), &services);
            plan.changes.extend(self.exactly(Vec::new(), &addresses).changes);
            return plan;
        };
        let stored = services.iter().find(|it| short_name(&it.key) == name && it.label(GATEWAY_BACKEND).is_none());
        let slices = space.find_slices(name);
        let stored_endpoints = stored.and_then(|it| ServiceEndpoints::from_service(it));
        let machines = service.machine_workload().into_iter().flat_map(|it| self.view.members.list(DATAPLANE, "", it));
        let facts = MeshServiceFacts {
            find_mesh_service: &|name| self.find_mesh_service(namespace, name),
            machines: &Vec::from_iter(machines.filter_map(|key| self.state.get(key).map(Arc::as_ref))),
            retained_in: stored.and_then(|it| self.retained_in(namespace, it)),
            stored_endpoints,
            namespace: metadata,
            meshes: &self.meshes(),
            endpoint_slices: &slices,
            pods: &self.view.addresses.current_holders(space.find_endpoint_pods(&slices, stored_endpoints)),
        };
        let mut wanted = mesh_services(service, &facts);
        let newest = self.newest_meshed_pod(space, &slices);
        let warnings = self.service_warnings(space, service, &wanted, newest);
        let mut findings = self.list_service_findings(service, &wanted);
        findings.extend(self.find_injector_outage(service, &slices));
        // Other zones have no DNS of this cluster, so they need a service for the name of a headless Service.
        let for_zones = wanted.find_stateful_set_mesh().filter(|_| self.settings.site.is_federated_zone());
        let for_gateways =
            self.view.gateway_backends.find_mesh(namespace, name, services.first().map(|it| &*it.key.mesh));
        if let Some(mesh) = for_gateways.or(for_zones.as_deref()) {
            wanted.add_aggregate(service, &facts, mesh);
        }
        let mut plan = Plan {
            warnings,
            findings,
            refusals: self.service_refusals(service, newest),
            ..self.mesh_services(wanted, &services)
        };
        let facts = MeshZoneAddressFacts {
            zone: self.zone,
            namespace_labels: &metadata.labels,
            endpoint_slices: &space.slices,
            nodes: &self.view.nodes,
        };
        // Other zones send all their requests there, so only the operator says where.
        let is_system = metadata.name == self.settings.system_namespace;
        let address = if is_system { mesh_zone_address(service, &facts) } else { Ok(Derived::NONE) };
        if let Err(error) = address {
            plan.invalid = Some(format!("Failed to generate MeshZoneAddress {name}: {error}"));
        }
        if let Derived::Exactly(wanted) = address.unwrap_or(Derived::NONE) {
            plan.changes.extend(self.exactly(wanted, &addresses).changes);
        }
        let keys = missing_annotations(service, &metadata.labels);
        let actions = if keys.is_empty() {
            Vec::new()
        } else {
            vec![Action::Annotate { namespace: namespace.to_owned(), name: name.to_owned(), keys }]
        };
        Plan { source: Some(("Service", service.metadata.clone())), actions, ..plan }
    }

    /// The mesh in which a Service that leaves keeps its MeshService: callers would close their connections with its listeners.
    /// Where plaintext is forbidden, it would only block calls.
    fn retained_in<'r>(&self, namespace: &str, stored: &'r Resource) -> Option<&'r str> {
        let mesh = &*stored.key.mesh;
        let policies = PolicySet::new(MESH_TLS, self.state.in_mesh(MESH_TLS, mesh));
        forbidding_policy(&policies, self.zone, namespace).is_none().then_some(mesh)
    }

    fn workload(&self, namespace: &str, name: &str) -> Plan {
        let dataplanes = self.view.members.list(DATAPLANE, namespace, name);
        let meshes: BTreeSet<_> = dataplanes.map(|dataplane| dataplane.mesh.to_string()).collect();
        let stored: Vec<_> = self.named(WORKLOAD, &format!("{name}.{namespace}")).filter(|r| is_managed(r)).collect();
        match workload(namespace, name, &meshes) {
            WorkloadOutcome::Unused => self.exactly(Vec::new(), &stored),
            WorkloadOutcome::Used(wanted) => self.exactly(vec![*wanted], &stored),
            WorkloadOutcome::SeveralMeshes(meshes) => Plan {
                fault: Some(Report {
                    kind: "Namespace",
                    object: ObjectMeta { name: namespace.to_owned(), ..ObjectMeta::default() },
                    is_warning: true,
                    reason: "MultipleMeshesDetected",
                    action: "Skip",
                    note: format!(
                        "Skipping Workload generation: namespace {namespace} has pods in multiple meshes ({} meshes) \
                         for workload {name}. This configuration is not supported.",
                        meshes.len()
                    ),
                    reporter: "kuma-workload-controller",
                }),
                ..Plan::default()
            },
        }
    }

    fn node(&self, name: &str) -> Plan {
        let taint = || {
            let cni_pods = self.view.cni_pods.as_ref()?;
            let node = self.view.node(name)?;
            let space = self.view.namespaces.get(&cni_pods.namespace);
            let taints = cni_pods.taints(node, space.map_or(&[], |space| &space.pods))?;
            Some(Action::Taint { node: name.to_owned(), version: node.metadata.resource_version.clone(), taints })
        };
        Plan { actions: taint().into_iter().collect(), ..Plan::default() }
    }

    /// The resources with a name, of which there is one at most.
    fn named(&self, kind: Kind, name: &str) -> impl Iterator<Item = &Arc<Resource>> + use<'_> {
        let name = name.to_owned();
        let meshes = self.state.list_kind(MESH).map(|mesh| &mesh.key.name);
        meshes.filter_map(move |mesh| self.state.get(&Key::new(kind, mesh, &name)))
    }

    /// Creates and changes what is wanted, and deletes the rest.
    fn exactly(&self, wanted: Vec<DerivedObject>, stored: &[&Arc<Resource>]) -> Plan {
        let mut changes = Vec::new();
        let mut kept = BTreeSet::new();
        let mut invalid = None;
        for object in wanted {
            let kind = object.kind;
            let name = object.name.clone();
            match Wanted::new(object, self.settings) {
                Ok(wanted) => {
                    kept.insert((kind, Arc::clone(&wanted.key.name)));
                    changes.extend(Change::to(wanted, self.state));
                }
                Err(error) => {
                    tracing::warn!(%kind, name, error = error.to_string(), "a controller made a resource that cannot be stored");
                    invalid = Some(format!("Failed to generate {kind} {name}: {error}"));
                }
            }
        }
        // One that moves to another mesh keeps its name, and is the same object.
        let is_kept = |key: &Key| kept.contains(&(key.kind, Arc::clone(&key.name)));
        let surplus = stored.iter().filter(|stored| !is_kept(&stored.key));
        let mut all: Vec<_> = surplus.map(|stored| Change::Delete(stored.key.clone())).collect();
        all.append(&mut changes);
        Plan { changes: all, invalid, ..Plan::default() }
    }
}

/// The name of a resource without its namespace.
fn short_name(key: &Key) -> &str {
    key.name.rsplit_once('.').map_or(&key.name, |(name, _)| name)
}
