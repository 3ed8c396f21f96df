//! Finds the calls that work in one view and fail in the next. Pairs are in the order before and after.
//!
//! Listeners and clusters that proxies share are read once. Only the handshake and the permission are checked for each workload.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use api_types::{AffectedCaller, BrokenCalls, Excerpt};
use model::kinds::dataplane::ListenerType;
use model::registry::{MESH_HTTP_ROUTE, MESH_PROXY_PATCH, MESH_SERVICE, MESH_TCP_ROUTE};
use model::{Change, Kri};
use xds::names::port_of_cluster;
use xds::view::{Destination, Port};
use xds::{MeshView, ProxyResource, Redactor, ResourceType};

use super::affected_calls::CallerClass;
use super::permissions;
use crate::explain::outcome::{Action, Backend, Routing, Share, compare_gateway, explain_missing_listener};
use crate::explain::{MeshFacts, NO_ROUTE, describe_port};

/// A smaller difference between percentages is a rounding error.
const PERCENT_MIN: f64 = 1e-6;
/// So many of the calls with an unknown outcome are named, and the others counted.
const UNCHECKED_MAX: usize = 5;
/// The resources that decide where a call ends.
const CALL_TYPES: [ResourceType; 3] = [ResourceType::Listener, ResourceType::Cluster, ResourceType::Endpoint];

/// A port that exists before the changes.
struct CalledPort<'a> {
    service: &'a Destination,
    port: &'a Port,
    kri: Kri,
    /// The name of its listeners and clusters.
    resource: String,
    name: String,
    /// The port with the same number after the changes. It may have another name.
    successor: Option<(&'a Destination, &'a Port)>,
    /// The name of the listeners for that port.
    new_listener: Option<String>,
}

/// What callers address.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Called {
    /// With its position in [`CallComparison::ports`].
    Port(usize),
    /// With the identifier of its gateway.
    Url(String, Kri),
}

/// How some requests of a caller fail.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Failure {
    percent: u8,
    message: String,
}

/// Where a share of the requests ends.
enum Target {
    Backend(Rc<Backend>),
    Failure(String),
}

/// The targets of a class of requests, each with its percentage.
type Targets = Vec<(Target, f64)>;

/// The comparison so far.
pub(super) struct CallComparison<'a> {
    views: [&'a MeshView; 2],
    /// Those of the second view.
    facts: MeshFacts<'a>,
    ports: Rc<[CalledPort<'a>]>,
    /// The positions in `ports`, by [`CalledPort::resource`].
    positions: BTreeMap<String, Vec<usize>>,
    /// The ports of the services whose instances may accept other callers.
    changed_servers: BTreeSet<String>,
    /// By the addresses of the listeners. The configurations outlive it.
    routings: BTreeMap<[usize; 2], Rc<Routing>>,
    /// By the view, and the addresses of the cluster and its endpoints.
    backends: BTreeMap<(usize, [usize; 2]), Rc<Backend>>,
    /// Why the current class has no listener, by whether the service lacks an address.
    scope_messages: BTreeMap<bool, String>,
    /// By what is called, the failure and the requests.
    broken: BTreeMap<(Called, Failure, BTreeSet<String>), Callers>,
    unchecked: BTreeSet<String>,
}

/// For each, whether it is foreign, and its name.
type Callers = BTreeSet<(bool, String)>;

impl<'a> CallComparison<'a> {
    pub(super) fn new(
        before: &'a MeshView,
        after: MeshFacts<'a>,
        changed_servers: &BTreeSet<Kri>,
        classes: &[CallerClass<'a>],
    ) -> Self {
        let listeners = classes.iter().flat_map(|class| class.configs[0].resources(ResourceType::Listener).iter());
        let names: BTreeSet<_> = listeners.map(|it| &it.resource.name).collect();
        let called = names.into_iter().filter_map(|name| Some(Kri::parse(name)?.with_section("")));
        let ports = before
            .list_destinations(&called.chain(changed_servers.iter().cloned()).collect())
            .into_iter()
            .flat_map(|service| {
                service.ports.iter().map(move |port| {
                    let described = describe_port(service, port);
                    let successor = after
                        .view
                        .destination(&service.kri)
                        .and_then(|new| Some((&**new, new.ports.iter().find(|it| it.number == port.number)?)));
                    let new_listener = successor.map(|(service, port)| service.port_kri(port).to_string());
                    CalledPort {
                        service,
                        port,
                        successor,
                        new_listener,
                        kri: service.port_kri(port),
                        resource: described.kri,
                        name: described.name,
                    }
                })
            });
        let ports: Rc<[_]> = ports.collect();
        let mut positions = BTreeMap::<_, Vec<_>>::new();
        ports.iter().enumerate().for_each(|(at, it)| positions.entry(it.resource.clone()).or_default().push(at));
        let changed = ports.iter().filter(|it| changed_servers.contains(&it.service.kri));
        Self {
            views: [before, after.view],
            facts: after,
            changed_servers: changed.map(|it| it.resource.clone()).collect(),
            positions,
            ports,
            routings: BTreeMap::new(),
            backends: BTreeMap::new(),
            scope_messages: BTreeMap::new(),
            broken: BTreeMap::new(),
            unchecked: BTreeSet::new(),
        }
    }

    /// Compares the calls of these proxies whose listener, backends or servers change.
    pub(super) fn add_class(&mut self, class: &CallerClass<'a>) {
        self.scope_messages.clear();
        let [before, after] = class.configs;
        let types = CALL_TYPES.into_iter();
        let changed: BTreeSet<&str> =
            types.flat_map(|ty| before.resources(ty).differences(after.resources(ty))).map(|it| &**it).collect();
        let gateways = class.entries.map(|entry| entry.gateway.as_deref());
        if let Some(gateway) = gateways[0].or(gateways[1]) {
            let is_changed = |name: &str| {
                class.has_new_ids || changed.contains(name) || self.changed_servers.contains(port_of_cluster(name))
            };
            for (url, routing) in compare_gateway(gateways, class.configs, is_changed) {
                self.add_calls(class, &Called::Url(url.to_string(), Kri::from_resource(&gateway.resource)), &routing);
            }
        }
        // A listener that differs only in the address or the labels of the proxy sends calls to the same cluster.
        let is_replaced = |name: &str| {
            CALL_TYPES.into_iter().any(|ty| address_of(before.get(ty, name)) != address_of(after.get(ty, name)))
        };
        let [http, tcp, patches] =
            [MESH_HTTP_ROUTE, MESH_TCP_ROUTE, MESH_PROXY_PATCH].map(|kind| self.facts.rules(class.entries[1], kind));
        let may_be_routed =
            |kri| !patches.policies.is_empty() || http.to.compute(kri).or_else(|| tcp.to.compute(kri)).is_some();
        let ports = Rc::clone(&self.ports);
        let own = before.resources(ResourceType::Listener).iter().flat_map(|listener| {
            self.positions.get(&*listener.resource.name).into_iter().flatten().map(move |at| (*at, listener))
        });
        for (at, old) in Vec::from_iter(own) {
            let called = &ports[at];
            let is_changed =
                |name: &str| class.has_new_ids || changed.contains(name) || self.changed_servers.contains(name);
            let name = called.resource.as_str();
            let is_affected =
                class.has_new_ids || self.changed_servers.contains(name) || changed.contains(name) && is_replaced(name);
            if !is_affected && !may_be_routed(&called.kri) {
                continue;
            }
            let listeners =
                [Some(old), called.new_listener.as_ref().and_then(|name| after.get(ResourceType::Listener, name))];
            let known = self.routings.entry(listeners.map(address_of));
            let routing = Rc::clone(known.or_insert_with(|| Rc::new(Routing::compare(listeners))));
            if is_changed(&called.resource) || routing.clusters().any(is_changed) {
                self.add_calls(class, &Called::Port(at), &routing);
            }
        }
    }

    /// Its name, and the identifier of its service or gateway.
    fn describe(&self, called: &Called) -> (String, String) {
        match called {
            Called::Port(at) => (self.ports[*at].name.clone(), self.ports[*at].service.kri.to_string()),
            Called::Url(url, gateway) => (url.clone(), gateway.to_string()),
        }
    }

    fn add_calls(&mut self, class: &CallerClass<'a>, called: &Called, routing: &Routing) {
        let (name, _) = self.describe(called);
        if routing.is_partial {
            self.unchecked.insert(format!("some calls to {name}: not all routes can be evaluated"));
        }
        let mut resolved = Vec::new();
        for requests in &routing.classes {
            let targets = [0, 1].map(|side| self.resolve(class, side, called, &requests.shares[side]));
            let is_new = |it: &(&str, &str)| class.has_new_ids || list_unknown(&targets[0]).all(|old| old != *it);
            let unknown = list_unknown(&targets[1]).filter(is_new);
            self.unchecked.extend(unknown.map(|(backend, why)| format!("calls that go to {backend}: {why}")));
            resolved.push((&requests.requests, targets));
        }
        for (workload, ids) in &class.callers {
            let mut failures = BTreeMap::<_, Vec<_>>::new();
            for (requests, targets) in &resolved {
                if let Some(failure) = find_new_failure(targets, ids, &name) {
                    failures.entry(failure).or_default().push(*requests);
                }
            }
            for (failure, requests) in failures {
                let is_for_all = requests.len() == resolved.len();
                let requests = requests.into_iter().filter(|_| !is_for_all).flatten().cloned().collect();
                let caller = match called {
                    Called::Port(_) => (false, workload.clone()),
                    Called::Url(_, gateway) => (true, format!("clients of the gateway {}", gateway.name)),
                };
                self.broken.entry((called.clone(), failure, requests)).or_default().insert(caller);
            }
        }
    }

    fn resolve(&mut self, class: &CallerClass<'a>, side: usize, called: &Called, shares: &[Share]) -> Targets {
        let resolve = |(action, percent): &Share| {
            let target = match action {
                Action::Redirect => return None,
                Action::Fail(cause) => Target::Failure(cause.clone()),
                Action::NoRoute => Target::Failure(NO_ROUTE.to_owned()),
                Action::NoListener => Target::Failure(self.explain_missing_listener(class, called)),
                Action::Forward(cluster) => Target::Backend(self.read_backend(class, side, cluster)),
            };
            Some((target, *percent))
        };
        shares.iter().filter_map(resolve).collect()
    }

    fn read_backend(&mut self, class: &CallerClass<'a>, side: usize, cluster: &str) -> Rc<Backend> {
        let config = class.configs[side];
        let read = || Rc::new(Backend::read(self.views[side], class.entries[side], config, cluster));
        match [ResourceType::Cluster, ResourceType::Endpoint].map(|ty| config.get(ty, cluster)) {
            [None, _] => read(),
            resources => Rc::clone(self.backends.entry((side, resources.map(address_of))).or_insert_with(read)),
        }
    }

    fn explain_missing_listener(&mut self, class: &CallerClass<'a>, called: &Called) -> String {
        let successor = if let Called::Port(at) = called { self.ports[*at].successor } else { None };
        let Some((service, port)) = successor else {
            return "the service or its port no longer exists".to_owned();
        };
        let explain = || {
            explain_missing_listener(self.facts, class.entries[1].name(), service, port)
                .unwrap_or_else(|error| error.to_string())
        };
        self.scope_messages.entry(service.vips.is_empty()).or_insert_with(explain).clone()
    }

    /// Compares the calls that arrive from other zones, and from clients without a proxy.
    pub(super) fn add_foreign_callers(&mut self, changes: &[Change]) {
        if self.changed_servers.is_empty() {
            return;
        }
        let has_ingress = self.views[0].zone_proxies().any(|it| it.spec.has_listener(ListenerType::ZoneIngress));
        let callers = LazyCell::new(|| {
            if has_ingress {
                permissions::callers(self.views, changes)
            } else {
                [permissions::Caller::without_proxy()].into()
            }
        });
        for (at, called) in self.ports.iter().enumerate() {
            let is_changed = called.kri.kind == MESH_SERVICE && self.changed_servers.contains(&called.resource);
            let Some((service, port)) = called.successor.filter(|_| is_changed) else { continue };
            let old = Backend::for_foreign_callers(self.views[0], called.service, called.port);
            if old.is_empty() {
                continue;
            }
            let backends = [old, Backend::for_foreign_callers(self.views[1], service, port)];
            if backends[0].is_uniform_with(&backends[1]) {
                continue;
            }
            let targets = backends.map(|backend| vec![(Target::Backend(Rc::new(backend)), 100.0)]);
            for caller in callers.iter().filter(|caller| caller.is_foreign) {
                if let Some(failure) = find_new_failure(&targets, &caller.ids, &called.name) {
                    self.broken
                        .entry((Called::Port(at), failure, BTreeSet::new()))
                        .or_default()
                        .insert((true, caller.name.clone()));
                }
            }
        }
    }

    /// All broken calls with all their callers, and in words the calls whose outcome is unknown.
    pub(super) fn finish(mut self, secrets: &[Redactor]) -> (Excerpt<BrokenCalls>, Vec<String>) {
        // A MeshProxyPatch can copy a secret into a match, or into the name of a cluster.
        let mask = |text: String| secrets.iter().fold(text, |text, secrets| secrets.mask_text(&text));
        let to_caller = |(foreign, name)| AffectedCaller { name, foreign, calls_per_second: None };
        let broken = std::mem::take(&mut self.broken).into_iter().map(
            |((called, Failure { percent, message }, requests), callers)| {
                let (service, service_kri) = self.describe(&called);
                BrokenCalls {
                    service: mask(service),
                    service_kri,
                    requests: Excerpt::new(requests.into_iter().map(mask)),
                    percent,
                    message,
                    callers: Excerpt::whole(callers.into_iter().map(to_caller).collect()),
                    calls_per_second: None,
                    measured: false,
                }
            },
        );
        let more = self.unchecked.len().saturating_sub(UNCHECKED_MAX);
        let more = (more > 0).then(|| format!("calls to {more} more services"));
        (
            Excerpt::whole(broken.collect()),
            self.unchecked.into_iter().take(UNCHECKED_MAX).map(mask).chain(more).collect(),
        )
    }
}

fn address_of(resource: Option<ProxyResource<'_>>) -> usize {
    resource.map_or(0, |it| Arc::as_ptr(it.resource).addr())
}

/// The names of the backends that cannot be evaluated, each with the reason.
fn list_unknown(targets: &Targets) -> impl Iterator<Item = (&str, &str)> {
    targets.iter().filter_map(|(target, _)| match target {
        Target::Backend(backend) => Some((backend.name.as_str(), backend.unknown.as_deref()?)),
        Target::Failure(_) => None,
    })
}

/// `None` unless more calls of the caller with these SPIFFE IDs fail than before.
fn find_new_failure(targets: &[Targets; 2], ids: &[Option<String>; 2], called: &str) -> Option<Failure> {
    let failing_percent = |side: usize| -> f64 {
        let shares = targets[side].iter().map(|(target, percent)| match target {
            Target::Backend(backend) => percent * backend.failing_share(ids[side].as_deref()),
            Target::Failure(_) => *percent,
        });
        shares.sum()
    };
    let percent = failing_percent(1);
    if percent < PERCENT_MIN || percent - failing_percent(0) < PERCENT_MIN {
        return None;
    }
    let mut causes = BTreeSet::new();
    for (target, _) in &targets[1] {
        match target {
            Target::Failure(cause) => causes.extend([cause.clone()]),
            Target::Backend(backend) => {
                causes.extend(backend.list_causes(ids[1].as_deref()).into_iter().map(|cause| {
                    if backend.name == called { cause } else { format!("backend {}: {cause}", backend.name) }
                }))
            }
        }
    }
    Some(Failure { percent: percent.round().max(1.0) as u8, message: Vec::from_iter(causes).join("; ") })
}
