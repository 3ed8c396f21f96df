//! The immutable view of one mesh.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use model::kinds::config::{ANNOUNCEMENT_FOR_PROXIES, VIRTUAL_RANGES};
use model::kinds::mesh_identity::{self, IdentityRequirement, MeshIdentity, SelectedProxies};
use model::kinds::mesh_suspension::MeshSuspension;
use model::kinds::references::{Material, is_own_secret};
use model::kinds::secret::Secret;
use model::transition::Transition;
use model::{Change, Key, Kind, Kri, Resource, Scope, registry};

use super::dataplanes::{DataplaneEntry, Dataplanes, GatewayEntry};
use super::destinations::Destinations;
use super::fold::transition::MeshTransition;
use super::reduced::ReducedViews;
use super::scope::{AccessTable, MeshedInstances, Receivers, ScopeGroups, ServiceAddresses};
use super::{Destination, DestinationEndpoints, Policies, PortEndpoints, Touched, ViewSettings, ZoneEgress};
use super::{fold, identities, staged, vips};
use crate::mesh_cache::versions::Versions;
use crate::mesh_cache::{Counters, EndpointsVersion, PortsVersion, SharedParts};
use crate::redact::Redactor;
use identities::{Identities, Trust};

/// The kinds of destinations, in the order in which proxies list them.
pub(crate) const DESTINATION_KINDS: [Kind; 3] =
    [registry::MESH_SERVICE, registry::MESH_EXTERNAL_SERVICE, registry::MESH_MULTI_ZONE_SERVICE];

/// An immutable view of a mesh at one revision. Clones share the data.
#[derive(Clone, Debug)]
pub struct MeshView {
    pub(super) mesh: Arc<str>,
    pub(super) settings: Arc<ViewSettings>,
    /// All resources that affect proxies, as stored.
    pub(super) resources: OrdMap<Key, Arc<Resource>>,
    pub(super) dataplanes: Dataplanes,
    pub(super) gateways: OrdMap<Key, Arc<GatewayEntry>>,
    pub(super) destinations: Destinations,
    pub(super) destination_endpoints: OrdMap<Key, DestinationEndpoints>,
    pub(super) versions: Versions,
    pub(super) announcement: Option<Arc<str>>,
    pub(super) identities: Identities,
    /// The proxies to which the default permission does not apply.
    pub(super) selected_proxies: Arc<SelectedProxies>,
    pub(super) transition: Arc<MeshTransition>,
    pub(super) trusts: OrdMap<Arc<str>, Arc<Trust>>,
    pub(super) trusted_cas: Arc<BTreeMap<String, Vec<String>>>,
    /// MeshZoneAddresses by zone and name.
    pub(super) zone_addresses: OrdMap<Arc<str>, OrdMap<Arc<str>, Arc<Resource>>>,
    pub(super) zone_egresses: Arc<Vec<ZoneEgress>>,
    pub(super) policies: Arc<Policies>,
    pub(super) scopes: ScopeGroups,
    pub(super) instances: MeshedInstances,
    pub(super) receivers: Receivers,
    /// Who may call each destination; `None` unless a MeshScope has the mode `Permitted`.
    pub(super) access: Option<AccessTable>,
    /// Computed on first use.
    pub(super) service_addresses: Arc<OnceLock<ServiceAddresses>>,
    /// Virtual addresses of all destinations, computed on first use.
    pub(super) vips: Arc<OnceLock<vips::Outbounds>>,
    /// The cache that all proxies of the mesh share.
    pub(crate) shared_parts: Arc<SharedParts>,
    pub(super) reduced: ReducedViews,
    /// Invalid resources, with the reason. They are ignored.
    pub(super) invalid: OrdMap<Key, String>,
    pub(super) staged: Option<staged::StagedView>,
}

impl MeshView {
    pub fn empty(mesh: &str, settings: &Arc<ViewSettings>) -> Self {
        Self {
            mesh: mesh.into(),
            settings: Arc::clone(settings),
            resources: OrdMap::new(),
            dataplanes: Dataplanes::default(),
            gateways: OrdMap::new(),
            destinations: Destinations::default(),
            destination_endpoints: OrdMap::new(),
            versions: Versions::default(),
            announcement: None,
            identities: OrdMap::new(),
            selected_proxies: Arc::default(),
            transition: Arc::default(),
            trusts: OrdMap::new(),
            trusted_cas: Arc::default(),
            zone_addresses: OrdMap::new(),
            zone_egresses: Arc::default(),
            policies: Arc::default(),
            scopes: ScopeGroups::default(),
            instances: MeshedInstances::default(),
            receivers: Receivers::default(),
            access: None,
            service_addresses: Arc::default(),
            vips: Arc::default(),
            shared_parts: Arc::default(),
            reduced: ReducedViews::default(),
            invalid: OrdMap::new(),
            staged: None,
        }
    }

    /// Builds a view from resources. Resources of other meshes, and kinds that do not affect proxies, are
    /// ignored.
    pub fn build<'a>(
        mesh: &str,
        resources: impl IntoIterator<Item = &'a Arc<Resource>>,
        settings: &Arc<ViewSettings>,
    ) -> Self {
        Self::empty(mesh, settings).catch_up(resources)
    }

    /// The view of exactly these resources. What was computed for unchanged ones stays, in the view and in the caches of proxies.
    #[must_use]
    pub fn catch_up<'a>(&self, resources: impl IntoIterator<Item = &'a Arc<Resource>>) -> Self {
        let mut previous = BTreeMap::from_iter(self.resources.iter());
        let mut changes = Vec::from_iter(resources.into_iter().filter_map(|after| {
            let before = previous.remove(&after.key);
            (before != Some(after)).then(|| Change {
                key: after.key.clone(),
                before: before.cloned(),
                after: Some(Arc::clone(after)),
            })
        }));
        changes.extend(previous.into_values().map(to_deletion));
        self.fold(&changes).0
    }

    /// Applies changes: returns the next view, and the proxies whose configuration may change.
    pub fn fold(&self, changes: &[Change]) -> (Self, Touched) {
        let (mut view, touched) = fold::fold(self, changes);
        let of_rollout = staged::update(self, &mut view, changes);
        (view, touched.or(of_rollout))
    }

    /// The same view without these resources. It is computed once for all proxies that need it.
    pub fn without(&self, keys: &BTreeSet<Key>) -> Arc<Self> {
        self.reduced.get_or_make(keys, || {
            let stored = keys.iter().filter_map(|key| self.resource(key));
            self.fold(&stored.map(to_deletion).collect::<Vec<_>>()).0
        })
    }

    /// Whether a resource is part of the view of `mesh`.
    pub fn holds(mesh: &str, key: &Key) -> bool {
        if key.kind == registry::MESH {
            return *key.name == *mesh;
        }
        if key.kind == registry::CONFIG {
            return [VIRTUAL_RANGES, ANNOUNCEMENT_FOR_PROXIES].contains(&&*key.name)
                || SelectedProxies::find_mesh(key) == Some(mesh)
                || Transition::find_mesh(key, false) == Some(mesh);
        }
        key.kind.scope == Scope::Mesh && *key.mesh == *mesh && (key.kind.is_policy || HELD_KINDS.contains(&key.kind))
    }

    /// The content of the Config [`ANNOUNCEMENT_FOR_PROXIES`].
    pub(crate) fn announcement(&self) -> Option<&Arc<str>> {
        self.announcement.as_ref()
    }

    pub fn mesh(&self) -> &Arc<str> {
        &self.mesh
    }

    pub fn settings(&self) -> &Arc<ViewSettings> {
        &self.settings
    }

    pub fn resource(&self, key: &Key) -> Option<&Arc<Resource>> {
        self.resources.get(key)
    }

    /// All resources of a kind, by name.
    pub fn list_kind(&self, kind: Kind) -> impl Iterator<Item = &Arc<Resource>> {
        self.resources.range(Key::new(kind, &self.mesh, "")..).map(|(_, r)| r).take_while(move |r| r.key.kind == kind)
    }

    pub fn dataplane(&self, name: &str) -> Option<&Arc<DataplaneEntry>> {
        self.dataplanes.get(name)
    }

    /// All dataplanes, by name.
    pub fn dataplanes(&self) -> impl Iterator<Item = &Arc<DataplaneEntry>> {
        self.dataplanes.iter()
    }

    pub fn count_dataplanes(&self) -> usize {
        self.dataplanes.len()
    }

    /// At least one wanted dataplane for each pair of [`super::name_workload`] and SPIFFE ID, in no particular order.
    pub fn sample_workloads(&self, is_wanted: impl Fn(&DataplaneEntry) -> bool) -> Vec<&Arc<DataplaneEntry>> {
        self.dataplanes.workloads.sample(self.identities(), is_wanted)
    }

    /// The touched dataplanes that exist, by name.
    pub fn list_touched(&self, touched: &Touched) -> Vec<&Arc<DataplaneEntry>> {
        match touched {
            Touched::None => Vec::new(),
            Touched::Some(names) => names.iter().filter_map(|name| self.dataplane(name)).collect(),
            Touched::All => self.dataplanes().collect(),
        }
    }

    /// The dataplanes that are zone ingresses or egresses.
    pub fn zone_proxies(&self) -> impl Iterator<Item = &Arc<DataplaneEntry>> {
        self.dataplanes.zone_proxies()
    }

    /// Whether a dataplane is a Pod of this zone. A cluster can also have machines.
    pub fn is_pod(&self, entry: &DataplaneEntry) -> bool {
        self.settings.kubernetes && !model::labels::is_universal(&entry.labels)
    }

    /// Whether a dataplane is a machine in a zone on Kubernetes.
    pub fn is_machine_in_cluster(&self, entry: &DataplaneEntry) -> bool {
        self.settings.kubernetes && !self.is_pod(entry)
    }

    /// The destination with this identifier. The section is ignored.
    pub fn destination(&self, kri: &Kri) -> Option<&Arc<Destination>> {
        self.destinations.by_kri(kri)
    }

    /// All destinations: MeshServices, MeshExternalServices, MeshMultiZoneServices, each by name.
    pub fn destinations(&self) -> impl Iterator<Item = &Arc<Destination>> {
        DESTINATION_KINDS.into_iter().flat_map(|kind| self.destinations.list_kind(&self.mesh, kind))
    }

    /// The destinations with these identifiers, which have no sections, in the order of [`Self::destinations`].
    pub fn list_destinations(&self, wanted: &BTreeSet<Kri>) -> Vec<&Arc<Destination>> {
        let mut found: Vec<_> = wanted.iter().flat_map(|kri| self.destinations.all_by_kri(kri)).collect();
        found.sort_by_key(|&it| (DESTINATION_KINDS.iter().position(|kind| *kind == it.key.kind), &it.key.name));
        found
    }

    /// The MeshMultiZoneServices that contain a MeshService.
    pub(crate) fn list_multi_zone_services(&self, member: &Kri) -> impl Iterator<Item = &Arc<Destination>> {
        self.destinations.with_member(member).filter_map(|key| self.destinations.get(key))
    }

    pub fn endpoints_of(&self, destination: &Key) -> Option<&DestinationEndpoints> {
        self.destination_endpoints.get(destination)
    }

    /// A port with its endpoints. The section may be the name or number of the port, or empty if there is
    /// only one.
    pub fn port(&self, kri: &Kri) -> Option<&Arc<PortEndpoints>> {
        self.port_of(self.destination(kri)?, &kri.section)
    }

    pub(super) fn port_of(&self, destination: &Destination, section: &str) -> Option<&Arc<PortEndpoints>> {
        self.endpoints_of(&destination.key)?.port(&destination.port(section)?.section)
    }

    /// The MeshIdentity that applies to a dataplane, ready or not.
    pub fn identity_of(&self, dataplane: &DataplaneEntry) -> Option<&Arc<Resource>> {
        identities::identity_of(&self.identities, &dataplane.labels)
    }

    /// The proxies that must not run without an identity.
    pub fn read_identity_requirement(&self) -> IdentityRequirement {
        IdentityRequirement::read(&self.mesh, |key| self.resource(key))
    }

    /// All MeshIdentities, by name.
    pub fn identities(&self) -> impl Iterator<Item = &Arc<Resource>> {
        self.identities.values()
    }

    /// The SPIFFE ID of a dataplane, whether its MeshIdentity is ready or not.
    pub fn spiffe_id_of(&self, dataplane: &DataplaneEntry) -> Option<String> {
        mesh_identity::spiffe_id(self.identity_of(dataplane)?, &dataplane.labels, &self.settings.zone).ok()
    }

    /// Whether the MeshIdentity of a dataplane issues certificates.
    pub fn gets_certificate(&self, entry: &DataplaneEntry) -> bool {
        let identity = self.identity_of(entry).and_then(|identity| identity.spec::<MeshIdentity>());
        identity.is_some_and(|identity| identity.provider.is_some())
    }

    /// The CAs (PEM) by trust domain.
    pub fn trusted_cas(&self) -> &Arc<BTreeMap<String, Vec<String>>> {
        &self.trusted_cas
    }

    /// The ready zone egresses, ordered by dataplane name.
    pub fn zone_egresses(&self) -> &[ZoneEgress] {
        &self.zone_egresses
    }

    pub fn policies(&self) -> &Arc<Policies> {
        &self.policies
    }

    /// The MeshSuspension because of which proxies ignore a stored policy.
    pub fn find_suspension(&self, policy: &Resource) -> Option<&Arc<Resource>> {
        self.list_kind(registry::MESH_SUSPENSION)
            .find(|it| it.spec::<MeshSuspension>().is_some_and(|it| it.suspends(policy)))
    }

    /// The stored policies that a MeshSuspension applies to.
    pub(super) fn list_suspended(&self, suspension: &MeshSuspension) -> impl Iterator<Item = &Arc<Resource>> {
        suspension.policy_kind().into_iter().flat_map(|kind| self.list_kind(kind)).filter(|it| suspension.suspends(it))
    }

    /// The virtual addresses and names of all destinations. The pointer changes when any of them changes, or the scope of a proxy.
    pub(crate) fn vips(&self) -> &Arc<OnceLock<vips::Outbounds>> {
        &self.vips
    }

    pub(crate) fn service_addresses(&self) -> &ServiceAddresses {
        self.service_addresses.get_or_init(|| ServiceAddresses::collect(self))
    }

    /// Whether callers send their tags to destinations, as Kuma's do in a mesh with a MeshFaultInjection. Nothing here
    /// matches on them, and they change all proxies, so only policies of the operator count.
    pub fn are_kuma_tags_used(&self) -> bool {
        self.policies
            .for_kind(registry::MESH_FAULT_INJECTION)
            .is_some_and(|set| set.policies().iter().any(|policy| policy.role == policy::PolicyRole::System))
    }

    /// The value that a resource takes from a Secret of the mesh; `None` if the Secret does not exist, has other
    /// content, or belongs to the control plane.
    pub fn secret_material(&self, name: &str, takes: Material) -> Option<String> {
        self.usable_secret(name)?.material(takes).map(str::to_owned)
    }

    /// A Secret that resources may refer to.
    pub(super) fn usable_secret(&self, name: &str) -> Option<&Secret> {
        self.secret(name).filter(|secret| !is_own_secret(secret, self.identities()))?.spec()
    }

    /// Hides the values of Secrets that the configurations of the mesh's proxies may contain.
    pub fn redactor(&self) -> Redactor {
        let referring = Redactor::KINDS.into_iter().flat_map(|kind| self.list_kind(kind));
        Redactor::for_resources(referring, |name| self.secret(name))
    }

    fn secret(&self, name: &str) -> Option<&Arc<Resource>> {
        self.resources.get(&Key::new(registry::SECRET, &self.mesh, name))
    }

    /// The MeshTrusts.
    pub(crate) fn trusts(&self) -> impl Iterator<Item = &Arc<Resource>> {
        self.trusts.values().map(|trust| &trust.resource)
    }

    /// Invalid resources, with the reason. They are ignored.
    pub fn invalid(&self) -> impl Iterator<Item = (&Key, &str)> {
        self.invalid.iter().map(|(key, why)| (key, why.as_str()))
    }

    /// The version of all destinations, apart from their endpoints.
    pub fn ports_version(&self) -> PortsVersion {
        self.versions.ports()
    }

    /// The version of all endpoints.
    pub fn endpoints_version(&self) -> EndpointsVersion {
        self.versions.endpoints()
    }

    /// The destinations, without section, that may have had other endpoints in that version. One can occur several times.
    /// `None` if the version is too old, or if this view does not descend from it.
    pub fn endpoints_changed_since(&self, former: EndpointsVersion) -> Option<impl Iterator<Item = &Kri>> {
        self.versions.list_changed_since(former)
    }

    /// The resources that differ from those of another view.
    pub(super) fn list_changed_since<'a>(&'a self, previous: &'a Self) -> impl Iterator<Item = &'a Key> {
        previous.resources.diff(&self.resources).map(|item| match item {
            DiffItem::Add(key, _) | DiffItem::Remove(key, _) | DiffItem::Update { new: (key, _), .. } => key,
        })
    }

    /// Counts the work done so far for the proxies of this mesh.
    pub fn counters(&self) -> Counters {
        self.shared_parts.counters()
    }

    /// The same view, built from scratch. Used by tests, and when views are verified.
    #[must_use]
    pub fn rebuilt(&self) -> Self {
        Self::build(&self.mesh, self.resources.values(), &self.settings)
    }

    /// The first difference to a view of the same resources; `None` when they are equal.
    pub fn difference(&self, other: &Self) -> Option<String> {
        let dataplanes = |view: &Self| {
            view.dataplanes().map(|d| (Arc::clone(d.name()), d.gateway.as_ref().map(|it| it.hash))).collect::<Vec<_>>()
        };
        let destinations = |view: &Self| view.destinations().cloned().collect::<Vec<_>>();
        let policies = |view: &Self| {
            let sets = view.policies.kinds().filter_map(|kind| view.policies.for_kind(kind));
            // A policy is not read again when only its status changes.
            let content = |policy: &Resource| (policy.key.clone(), policy.meta.labels.clone(), policy.spec.clone());
            sets.flat_map(|set| set.policies()).map(|policy| content(&policy.resource)).collect::<Vec<_>>()
        };
        let named = [
            ("resources", self.resources == other.resources),
            ("dataplanes", dataplanes(self) == dataplanes(other)),
            ("destinations", destinations(self) == destinations(other)),
            ("destination_endpoints", self.destination_endpoints == other.destination_endpoints),
            ("identities", self.identities == other.identities),
            ("transition", self.transition == other.transition),
            ("trusted CAs", self.trusted_cas == other.trusted_cas),
            ("zone egresses", self.zone_egresses == other.zone_egresses),
            ("scopes", self.scopes.is_same(&other.scopes)),
            ("instances", self.instances.by_dataplane == other.instances.by_dataplane),
            ("receivers of telemetry", self.receivers == other.receivers),
            ("permitted callers", self.access == other.access),
            ("policies", policies(self) == policies(other)),
            ("invalid", self.invalid == other.invalid),
        ];
        named.into_iter().find(|(_, equal)| !equal).map(|(name, _)| format!("{name} differ"))
    }
}

/// The kinds that affect proxies, besides policies and the mesh itself.
const HELD_KINDS: [Kind; 12] = [
    registry::DATAPLANE,
    registry::MESH_SERVICE,
    registry::MESH_EXTERNAL_SERVICE,
    registry::MESH_MULTI_ZONE_SERVICE,
    registry::MESH_GATEWAY,
    registry::MESH_IDENTITY,
    registry::MESH_TRUST,
    registry::MESH_ZONE_ADDRESS,
    registry::MESH_OPEN_TELEMETRY_BACKEND,
    registry::MESH_ROLLOUT,
    registry::MESH_SUSPENSION,
    registry::SECRET,
];

fn to_deletion(resource: &Arc<Resource>) -> Change {
    Change { key: resource.key.clone(), before: Some(Arc::clone(resource)), after: None }
}
