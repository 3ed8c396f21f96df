//! Chooses the proxies of a zone whose statistics are read.
//!
//! Instances of a workload do much the same, and workloads differ. So a sample first has one instance of each service and one
//! proxy of each workload that can call them, and only then further ones.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use model::kinds::dataplane::ListenerType;
use model::{Key, Kri, Resource};
use xds::MeshView;
use xds::generators::dataplane::inbounds;
use xds::names::{inbound, stat_name};
use xds::view::{DataplaneEntry, Destination, Details};

use super::selection::TrafficSelection;
use crate::access::{CallerIdentity, InboundAccess, identity_of};
use crate::callers::workload;
use crate::explain::server::instances;

/// A zone reads at most this many proxies for one answer: each costs two TLS handshakes. Further workloads are not measured,
/// and the answer says so.
const PROXIES_MAX: usize = 1000;
/// How many of them are a second or later proxy of their service or workload. They only make an estimate more exact.
const FURTHER_MAX: usize = 200;

/// Names of Dataplanes.
pub(super) type Members<'a> = BTreeSet<&'a str>;

/// The proxies that get the calls to a service.
#[derive(Debug)]
pub(super) struct Servers<'a> {
    pub(super) service: &'a Destination,
    /// For each proxy the scopes of its statistics, and whether their ports have HTTP.
    pub(super) scopes: BTreeMap<&'a str, BTreeMap<String, bool>>,
}

/// The proxies of a zone that concern some services, and which of them are asked.
#[derive(Debug)]
pub struct ProxySample<'a> {
    pub(super) view: &'a MeshView,
    pub(super) has_edges: bool,
    pub(super) called: BTreeSet<Kri>,
    pub(super) servers: Vec<Servers<'a>>,
    /// The proxies that can call the services, by workload.
    pub(super) callers: BTreeMap<String, Members<'a>>,
    /// The proxies of the services, ready or not, by workload.
    pub(super) own: BTreeMap<String, Members<'a>>,
    /// All of the above, and whether they are online.
    pub(super) online: BTreeMap<&'a str, bool>,
    asked: Vec<&'a str>,
}

impl<'a> ProxySample<'a> {
    /// Chooses the proxies. Another `seed` chooses other instances.
    pub fn new(view: &'a MeshView, selection: &TrafficSelection, is_online: impl Fn(&Key) -> bool, seed: u64) -> Self {
        let (called, has_edges) = (selection.called(view), selection.has_edges);
        let servers: Vec<_> = selection.services(view).into_iter().map(|it| Servers::new(view, it)).collect();
        let users = view.users_of(&called);
        let callers = by_workload(view.dataplanes().filter(|it| users.contains(it.name())));
        let own = by_workload(servers.iter().filter(|_| has_edges).flat_map(|it| it.with_unready(view)));
        let all = servers.iter().flat_map(|it| it.scopes.keys()).chain(callers.values().chain(own.values()).flatten());
        let online =
            all.map(|name| (*name, view.dataplane(name).is_some_and(|it| is_online(&it.resource.key)))).collect();
        let mut sample = Self { view, has_edges, called, servers, callers, own, online, asked: Vec::new() };
        sample.asked = sample.choose(seed);
        sample
    }

    /// The Dataplanes to ask, the most important first.
    pub fn proxies(&self) -> Vec<Arc<Resource>> {
        self.asked.iter().filter_map(|name| Some(Arc::clone(&self.view.dataplane(name)?.resource))).collect()
    }

    fn choose(&self, seed: u64) -> Vec<&'a str> {
        // All groups have the same order, so one proxy serves as an instance and as a caller.
        let shuffled = |mut names: Vec<&'a str>| {
            names.retain(|name| self.online.get(name) == Some(&true));
            names.sort_by_cached_key(|name| position(seed, name));
            names
        };
        let servers = self.servers.iter().map(|it| it.scopes.keys().copied().collect());
        let mut servers: Vec<_> =
            servers.chain(self.own.values().map(|it| it.iter().copied().collect())).map(shuffled).collect();
        let mut callers: Vec<_> = self.callers.values().map(|it| shuffled(it.iter().copied().collect())).collect();
        // If not all groups are read, the next sample has others.
        for groups in [&mut servers, &mut callers] {
            groups.sort_by_cached_key(|names| names.first().map(|name| position(!seed, name)));
        }
        let access = self.access();
        let (permitted, others): (Vec<_>, Vec<_>) = callers.into_iter().partition(|names| {
            let id = names.first().and_then(|name| identity_of(self.view, self.view.dataplane(name)?));
            access.iter().any(|it| it.allows(CallerIdentity { spiffe_id: id.as_deref(), server_name: None }))
        });
        let firsts = servers.iter().chain(&permitted).chain(&others).filter_map(|names| names.first().copied());
        let mut asked = Vec::new();
        fill(&mut asked, firsts, PROXIES_MAX);
        let (half, all) = (asked.len() + FURTHER_MAX / 2, asked.len() + FURTHER_MAX);
        for (groups, limit) in [(&servers, half), (&permitted, all), (&others, all), (&servers, all)] {
            let rounds = 0..groups.iter().map(Vec::len).max().unwrap_or_default();
            let in_turn = rounds.flat_map(|at| groups.iter().filter_map(move |names| names.get(at).copied()));
            fill(&mut asked, in_turn, limit.min(PROXIES_MAX));
        }
        asked
    }

    /// The permissions of one instance of each service whose callers are listed.
    fn access(&self) -> Vec<InboundAccess> {
        let examples = self
            .servers
            .iter()
            .filter(|_| self.has_edges)
            .filter_map(|it| self.view.dataplane(it.scopes.keys().next()?));
        examples.flat_map(|entry| InboundAccess::all(self.view, entry).into_values()).collect()
    }
}

impl<'a> Servers<'a> {
    fn new(view: &'a MeshView, service: &'a Destination) -> Self {
        let mut scopes = BTreeMap::<&str, BTreeMap<_, _>>::new();
        for port in &service.ports {
            for instance in instances(view, service, port).into_values() {
                let name = match service.details {
                    Details::Service { .. } => {
                        let mut all = inbounds(&instance.entry.spec).into_iter();
                        all.find(|it| u32::from(it.port) == instance.inbound.port).map(|it| inbound(&it.section))
                    }
                    Details::External(_) => Some(service.port_kri(port).to_string()),
                    // An instance cannot tell these calls from those to its own MeshService.
                    Details::MultiZone(_) => None,
                };
                if let Some(name) = name {
                    scopes
                        .entry(&**instance.entry.name())
                        .or_default()
                        .insert(stat_name(&name), port.protocol.is_http());
                }
            }
        }
        Self { service, scopes }
    }

    /// An instance is often not ready because its own calls fail.
    fn with_unready(&self, view: &'a MeshView) -> Vec<&'a Arc<DataplaneEntry>> {
        let mut all: Vec<_> = self.scopes.keys().filter_map(|name| view.dataplane(name)).collect();
        if let Details::Service { selector, .. } = &self.service.details
            && self.service.is_local
        {
            all.extend(view.selected_dataplanes(selector));
        }
        all
    }
}

/// Zone proxies are left out: what they forward was counted by its caller.
fn by_workload<'a>(entries: impl Iterator<Item = &'a Arc<DataplaneEntry>>) -> BTreeMap<String, Members<'a>> {
    let mut groups = BTreeMap::<_, Members<'a>>::new();
    for entry in entries {
        if ![ListenerType::ZoneIngress, ListenerType::ZoneEgress].into_iter().any(|it| entry.spec.has_listener(it)) {
            groups.entry(workload(entry)).or_default().insert(&**entry.name());
        }
    }
    groups
}

fn position(seed: u64, name: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    (seed, name).hash(&mut hasher);
    hasher.finish()
}

fn fill<'a>(asked: &mut Vec<&'a str>, mut names: impl Iterator<Item = &'a str>, limit: usize) {
    while asked.len() < limit
        && let Some(name) = names.next()
    {
        if !asked.contains(&name) {
            asked.push(name);
        }
    }
}
