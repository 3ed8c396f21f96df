//! What the proxies of this zone do with a call that arrives at them.

use std::collections::{BTreeMap, BTreeSet};

use api_types::{AccessReason, Caveat, CaveatReason, EffectiveValue, EndpointGroup, ExplainedEndpoint, RequestVerdict};
use model::Kri;
use model::kinds::dataplane::ListenerType;
use model::registry::{
    MESH_CIRCUIT_BREAKER, MESH_FAULT_INJECTION, MESH_RATE_LIMIT, MESH_TIMEOUT, MESH_TRAFFIC_PERMISSION,
};
use model::spiffe::SpiffeId;
use policy::warnings::KnownWorkloads;
use policy::{InboundKey, InboundRule};
use serde::{Deserialize, Serialize};
use xds::generators::dataplane::zone_listeners;
use xds::generators::outbound::DestinationPort;
use xds::view::{DataplaneEntry, Destination, Details, Port};
use xds::{MeshView, WorkloadIdentity};

use super::generated::{MeshFacts, host_port};
use super::{probes, values};
use crate::permissions::{ArrivingRequest, CallerIdentity, InboundAccess, identity_of};
use crate::policy_field::policy_field;

/// A service can have thousands of instances. A group names this many, and counts all.
const INSTANCES_MAX: usize = 10;

const HANDSHAKE_FAILS: &str = "the TLS handshake fails";

/// A call as it leaves the proxy of its caller.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ArrivingCall {
    /// The identifier of the called port.
    pub(super) port: String,
    /// `None` for plaintext.
    pub(super) tls: Option<ClientTls>,
    /// `None` after a rewrite that cannot be evaluated.
    #[serde(default)]
    pub(super) request: Option<ArrivingRequest>,
}

impl ArrivingCall {
    /// Any call of a proxy to a port, as its generated cluster makes it.
    pub(crate) fn from_caller(view: &MeshView, caller: &DataplaneEntry, port: &DestinationPort) -> Self {
        let tls = identity_of(view, caller).zip(port.spiffe_ids.as_deref()).map(|(spiffe_id, accepted)| ClientTls {
            spiffe_id,
            server_name: model::sni::server_name(&port.kri).unwrap_or_default(),
            accepted_ids: accepted.clone(),
            trusted_domains: trusted_domains(view, caller),
        });
        Self { port: port.kri.to_string(), tls, request: None }
    }
}

/// For each call, why an instance of this zone would refuse it whatever the request is.
pub fn list_refusals(view: &MeshView, calls: &[ArrivingCall]) -> Vec<Option<String>> {
    let list_receivers = |port: &&String| {
        let kri = Kri::parse(port)?;
        let service = view.destination(&kri)?;
        let all =
            instances(view, service, service.port(&kri.section)?).into_values().map(|it| Receiver::new(view, &it));
        Some(Vec::from_iter(BTreeMap::from_iter(all.map(|it| (it.class(), it))).into_values()))
    };
    let mut by_port = BTreeMap::new();
    let refusals = calls.iter().map(|call| {
        let tls = call.tls.as_ref();
        let caller =
            CallerIdentity { spiffe_id: tls.map(|it| &*it.spiffe_id), server_name: tls.map(|it| &*it.server_name) };
        by_port.entry(&call.port).or_insert_with_key(list_receivers).iter().flatten().find_map(|receiver| {
            let denial =
                || receiver.access.as_ref().filter(|it| !it.allows(caller)).map(|it| it.decide(caller).to_string());
            receiver.check_handshake(tls.map(|it| (it, &*it.spiffe_id))).or_else(denial)
        })
    });
    refusals.collect()
}

/// What a caller sends and accepts in the TLS handshake.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct ClientTls {
    pub(super) spiffe_id: String,
    pub(super) server_name: String,
    pub(super) accepted_ids: BTreeSet<String>,
    pub(super) trusted_domains: Option<Vec<String>>,
}

/// The endpoints of one zone for a call.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ServerSide {
    pub(super) groups: Vec<EndpointGroup>,
    pub(super) caveats: BTreeSet<Caveat>,
}

/// An inbound, or the listener of a zone egress.
pub(crate) struct Instance<'a> {
    pub(crate) entry: &'a DataplaneEntry,
    pub(crate) inbound: InboundKey,
    /// `None` for a call to the address of the proxy, which can also be for a port without an inbound.
    pub(crate) service: Option<&'a Details>,
}

/// What happens to a call from another zone.
pub fn arrival(facts: MeshFacts<'_>, call: &ArrivingCall) -> ServerSide {
    let view = facts.view;
    let mut side = ServerSide::default();
    let ingresses: Vec<_> = view.dataplanes().filter(|it| it.spec.has_listener(ListenerType::ZoneIngress)).collect();
    side.caveats.extend(ingresses.iter().flat_map(|ingress| facts.caveats_of(ingress)));
    if let Some(kri) = Kri::parse(&call.port).filter(|_| !ingresses.is_empty())
        && let Some(service) = view.destination(&kri)
        && let Some(port) = service.port(&kri.section)
    {
        instances(view, service, port).values().for_each(|instance| side.add_instance(facts, call, instance, false));
    }
    if side.groups.is_empty() {
        let missing = if ingresses.is_empty() { "zone ingress" } else { "ready instance with a sidecar" };
        side.groups.push(empty_group(view, RequestVerdict::Failed, format!("no endpoints: the zone has no {missing}")));
    }
    side
}

/// The proxies of this zone that take the calls to a port, by their addresses.
pub(crate) fn instances<'a>(
    view: &'a MeshView,
    service: &'a Destination,
    port: &Port,
) -> BTreeMap<String, Instance<'a>> {
    let instance = |entry: &'a DataplaneEntry, address: &str, port: u16| {
        let inbound = InboundKey { address: address.into(), port: port.into() };
        (host_port(address, port), Instance { entry, inbound, service: Some(&service.details) })
    };
    match &service.details {
        Details::Service { .. } => view
            .instances_of(service, port)
            .into_iter()
            .map(|(entry, it)| instance(entry, &it.address, it.port))
            .collect(),
        Details::MultiZone(members) => {
            let members = members.iter().filter_map(|member| view.destination(member));
            members.filter_map(|it| Some(instances(view, it, it.port(&port.section)?))).flatten().collect()
        }
        Details::External(_) => {
            let egresses = view.zone_proxies().flat_map(|entry| {
                let listeners = zone_listeners(&entry.spec, ListenerType::ZoneEgress);
                listeners.into_iter().map(move |it| instance(entry, &it.address, it.port))
            });
            egresses.collect()
        }
    }
}

/// The trust domains that a proxy accepts; `None` if SPIRE decides.
pub(super) fn trusted_domains(view: &MeshView, entry: &DataplaneEntry) -> Option<Vec<String>> {
    let is_external = WorkloadIdentity::named(view, entry).is_some_and(|identity| identity.is_external());
    (!is_external).then(|| view.trusted_cas().keys().cloned().collect())
}

/// A group in this zone without instances.
pub(super) fn empty_group(view: &MeshView, verdict: RequestVerdict, message: impl Into<String>) -> EndpointGroup {
    EndpointGroup {
        zone: view.settings().zone.to_string(),
        verdict,
        message: message.into(),
        ..EndpointGroup::default()
    }
}

impl ServerSide {
    pub(super) fn add_instance(
        &mut self,
        facts: MeshFacts<'_>,
        call: &ArrivingCall,
        instance: &Instance<'_>,
        standby: bool,
    ) {
        let group = EndpointGroup { standby, ..instance.receive(facts, call) };
        self.caveats.extend(facts.caveats_of(instance.entry));
        let faults = group.values.iter().flat_map(|it| &it.policy).filter(|it| it.kind == MESH_FAULT_INJECTION.name);
        let message = |policy| format!("{policy} delays or aborts requests of this caller");
        self.caveats.extend(faults.map(|it| Caveat { reason: CaveatReason::FaultInjection, message: message(it) }));
        let address = host_port(&instance.inbound.address, instance.inbound.port);
        // The search for typos reads the whole mesh, so it runs once for each result, and not for each instance.
        if self.groups.iter().all(|known| known.message != group.message) {
            self.caveats.extend(instance.find_typos(facts, call, &group));
        }
        self.add(group, address, Some(instance.entry.name().to_string()));
    }

    /// Adds an endpoint to the group with the same result.
    pub(super) fn add(&mut self, group: EndpointGroup, address: String, dataplane: Option<String>) {
        let is_same = |it: &EndpointGroup| {
            (it.standby, &it.message, &it.values) == (group.standby, &group.message, &group.values)
        };
        let at = self.groups.iter().position(is_same).unwrap_or(self.groups.len());
        if at == self.groups.len() {
            self.groups.push(group);
        }
        let group = &mut self.groups[at];
        group.total += 1;
        group.instances.extend((group.total <= INSTANCES_MAX).then_some(ExplainedEndpoint { address, dataplane }));
    }
}

impl<'a> Instance<'a> {
    pub(super) fn at(entry: &'a DataplaneEntry, port: u16) -> Self {
        Self { entry, inbound: InboundKey { address: entry.spec.address().into(), port: port.into() }, service: None }
    }

    fn receive(&self, facts: MeshFacts<'_>, call: &ArrivingCall) -> EndpointGroup {
        let view = facts.view_for(self.entry.name());
        let tls = call.tls.as_ref();
        let receiver = Receiver::new(view, self);
        if let Some(failure) = receiver.check_handshake(tls.map(|it| (it, &*it.spiffe_id))) {
            return empty_group(view, RequestVerdict::Failed, failure);
        }
        let caller =
            CallerIdentity { spiffe_id: tls.map(|it| &*it.spiffe_id), server_name: tls.map(|it| &*it.server_name) };
        let checks_tokens = receiver.access.as_ref().is_some_and(|it| it.list_authentications().next().is_some());
        let Some(access) = receiver.access.map(|it| it.decide_request(caller, call.request.as_ref())) else {
            return empty_group(view, RequestVerdict::Unknown, "unknown: the Dataplane has no such inbound");
        };
        let mut group = empty_group(view, RequestVerdict::Denied, access.to_string());
        if access.reason == AccessReason::NoPermission && self.has_lost_default_permission(view) {
            group.message += "; the default permission ended here when a MeshIdentity of yours selected this server";
        }
        if access.allowed {
            (group.verdict, group.values) = (RequestVerdict::Allowed, self.values_for(facts, caller));
            if access.depends_on_request() {
                group.verdict = RequestVerdict::Unknown;
            }
            if checks_tokens && call.request.as_ref().is_some_and(|request| request.claims.is_some()) {
                group.message += ", if the token has a valid signature and has not expired";
            }
            if let Some(Details::External(spec)) = self.service {
                let targets: Vec<_> = spec.endpoints().iter().map(|it| host_port(&it.address, it.port)).collect();
                group.message += &format!("; the zone egress connects to {}", targets.join(", "));
            }
        }
        EndpointGroup { access: Some(access), ..group }
    }

    fn has_lost_default_permission(&self, view: &MeshView) -> bool {
        let permissions = view.policies().list_kind(MESH_TRAFFIC_PERMISSION).iter();
        permissions.filter_map(|policy| policy.list_excluded()).any(|excluded| excluded.contains(&self.entry.labels))
    }

    /// The permissions of this instance that would decide about the caller, if they did not misspell it.
    fn find_typos(&self, facts: MeshFacts<'_>, call: &ArrivingCall, group: &EndpointGroup) -> Vec<Caveat> {
        let Some(caller) = call.tls.as_ref().and_then(|tls| SpiffeId::parse(&tls.spiffe_id).ok()) else {
            return Vec::new();
        };
        let mut known = KnownWorkloads::in_zone(|kind| facts.view.list_kind(kind));
        // A similar name can be that of another workload in the zone of the caller. So it is only a hint for a denied call.
        if group.access.as_ref().is_some_and(|access| access.reason == AccessReason::NoPermission) {
            known.insert(&caller);
        }
        let mut caveats = Vec::new();
        for policy in facts.rules(self.entry, MESH_TRAFFIC_PERMISSION).policies.iter() {
            for typo in known.find_unknown(policy).iter().filter(|unknown| unknown.is_typo_of(&caller)) {
                let field = policy_field(policy, &typo.field);
                let message = format!("{field} names {:?}, which is not this caller{}", typo.id.value, typo.hint());
                caveats.push(Caveat { reason: CaveatReason::Fault, message });
            }
        }
        caveats
    }

    /// What may end a request that is allowed.
    fn values_for(&self, facts: MeshFacts<'_>, caller: CallerIdentity<'_>) -> Vec<EffectiveValue> {
        let applies = |rule: &&InboundRule| rule.matched.as_ref().is_none_or(|it| caller.matches(it) == Some(true));
        let all = [MESH_TIMEOUT, MESH_RATE_LIMIT, MESH_FAULT_INJECTION].into_iter().flat_map(|kind| {
            let rules = facts.rules(self.entry, kind).inbound;
            values::collect_for_inbound(
                kind,
                rules.get(&self.inbound).into_iter().flat_map(|it| &it.rules).filter(applies),
            )
        });
        let is_limit =
            |it: &EffectiveValue| it.field == "http.requestTimeout" && (it.value != "0s" || it.matches.is_some());
        all.filter(|it| it.kind != MESH_TIMEOUT.name || is_limit(it)).chain(self.list_limits(facts)).collect()
    }

    /// The circuit breaker between an inbound and its application. It is the same for all callers.
    fn list_limits(&self, facts: MeshFacts<'_>) -> Vec<EffectiveValue> {
        if self.entry.spec.inbounds().iter().all(|inbound| inbound.port != self.inbound.port) {
            return Vec::new();
        }
        let rules = facts.rules(self.entry, MESH_CIRCUIT_BREAKER).inbound;
        let rules = rules.get(&self.inbound).into_iter().flat_map(|it| &it.rules).filter(|it| it.matched.is_none());
        let mut limits = values::collect_for_inbound(MESH_CIRCUIT_BREAKER, rules);
        for (limit, of_envoy) in probes::ENVOY_LIMITS {
            let field = format!("connectionLimits.{limit}");
            if limits.iter().all(|it| it.field != field) {
                limits.push(EffectiveValue::built_in(MESH_CIRCUIT_BREAKER, &field, of_envoy.into()));
            }
        }
        limits
    }
}

/// What decides whether an instance accepts a call.
pub(super) struct Receiver {
    spiffe_id: Option<String>,
    trusted_domains: Option<Vec<String>>,
    is_egress: bool,
    /// `None` if the Dataplane has no such inbound.
    pub(super) access: Option<InboundAccess>,
}

impl Receiver {
    pub(super) fn new(view: &MeshView, instance: &Instance<'_>) -> Self {
        let mut all = InboundAccess::all(view, instance.entry);
        let own = all.remove(&instance.inbound).map(|access| access.for_service(instance.service));
        let of_other_ports =
            all.into_values().next().filter(|_| instance.service.is_none()).map(InboundAccess::for_other_ports);
        Self {
            spiffe_id: identity_of(view, instance.entry),
            trusted_domains: trusted_domains(view, instance.entry),
            is_egress: matches!(instance.service, Some(Details::External(_))),
            access: own.or(of_other_ports),
        }
    }

    /// The instances of a port that have the same class decide alike.
    pub(super) fn class(&self) -> impl Ord + use<> {
        (self.spiffe_id.clone(), self.trusted_domains.is_some(), self.access.as_ref().map(InboundAccess::class))
    }

    /// Why no TLS handshake succeeds.
    pub(super) fn check_certificate(&self) -> Option<String> {
        self.spiffe_id.is_none().then(|| format!("{HANDSHAKE_FAILS}: no MeshIdentity gives this proxy a certificate"))
    }

    /// Why the handshake fails for a client with these settings and this SPIFFE ID, or for one in plaintext.
    pub(super) fn check_handshake(&self, client: Option<(&ClientTls, &str)>) -> Option<String> {
        let Some(id) = &self.spiffe_id else {
            return (client.is_some() || self.is_egress).then(|| self.check_certificate())?;
        };
        let (client, client_id) = client?;
        let distrust = |who: &str, trusted: &Option<Vec<String>>, id: &str| {
            let domain = id.split('/').nth(2)?;
            let is_trusted = trusted.as_ref()?.iter().any(|it| it == domain);
            (!is_trusted).then(|| format!("the zone of the {who} has no MeshTrust for {domain}"))
        };
        distrust("caller", &client.trusted_domains, id)
            .or_else(|| distrust("server", &self.trusted_domains, client_id))
            .or_else(|| {
                (!client.accepted_ids.contains(id)).then(|| format!("the service does not list the identity {id}"))
            })
            .map(|why| format!("{HANDSHAKE_FAILS}: {why}"))
    }
}
