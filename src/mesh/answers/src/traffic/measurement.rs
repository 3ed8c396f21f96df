//! Adds up what the proxies of one zone have counted.
//!
//! A proxy supplies only numbers. Its workload, its identity and the services that it serves come from the view.

use std::collections::BTreeMap;
use std::fmt::Display;

use api_types::{ProxyCoverage, SilentProxy};
use model::printable;
use serde::{Deserialize, Serialize};
use xds::MeshView;
use xds::names::stat_name;
use xds::view::{Destination, Details, Port};

use super::sample::{Members, ProxySample, Servers};
use super::statistics::ProxyActivity;
use super::tally::CallTally;
use crate::access::identity_of;

/// A zone names this many silent proxies, so that they fit on a screen. The others are only counted.
pub(super) const SILENT_MAX: usize = 20;

/// What one zone has measured. It travels to the global control plane.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ZoneTraffic {
    pub(super) proxies: ProxyCoverage,
    pub(super) silent: Vec<SilentProxy>,
    /// The number of workloads that can call the services, and have no proxy in the sample.
    pub(super) skipped_workloads: usize,
    /// What instances have counted, by the identifier of their service.
    pub(super) received: BTreeMap<String, (ProxyCoverage, CallTally)>,
    pub(super) callers: Vec<PortCalls>,
    pub(super) outgoing: Vec<PortCalls>,
}

/// The calls of a workload to a port.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct PortCalls {
    /// Empty for the sum of many workloads.
    pub(super) caller: String,
    pub(super) dataplane: Option<String>,
    pub(super) spiffe_id: Option<String>,
    pub(super) port: String,
    pub(super) routed: bool,
    pub(super) proxies: ProxyCoverage,
    pub(super) tally: CallTally,
}

impl ZoneTraffic {
    /// Replaces the names of Dataplanes. `None` removes a name.
    pub fn rename_dataplanes(&mut self, rename: impl Fn(&str) -> Option<String>) {
        self.silent.retain_mut(|proxy| rename(&proxy.name).map(|name| proxy.name = name).is_some());
        for calls in self.callers.iter_mut().chain(&mut self.outgoing) {
            calls.dataplane = calls.dataplane.as_deref().and_then(&rename);
        }
    }
}

impl ProxySample<'_> {
    /// Adds up the answers of the proxies that were asked, by the names of their Dataplanes. An error says why one is silent.
    pub fn measure<E: Display>(&self, answers: &BTreeMap<String, Result<ProxyActivity, E>>) -> ZoneTraffic {
        let activities = answers.iter().map(|(name, answer)| (name.as_str(), answer.as_ref().ok())).collect();
        let measurement = Measurement { sample: self, activities, ports: ports_by_scope(self.view) };
        let silent = answers.iter().filter_map(|(name, answer)| {
            Some(SilentProxy {
                name: name.clone(),
                zone: String::new(),
                why: printable(&answer.as_ref().err()?.to_string()),
            })
        });
        let workloads = self.callers.values().map(|members| measurement.coverage(members));
        let served = self.servers.iter().filter(|it| !it.scopes.is_empty());
        ZoneTraffic {
            proxies: measurement.coverage(self.online.keys()),
            silent: silent.take(SILENT_MAX).collect(),
            skipped_workloads: workloads.filter(|it| it.total > 0 && it.asked == 0).count(),
            received: served.map(|it| (it.service.kri.to_string(), measurement.received(it))).collect(),
            callers: measurement.sent(&self.callers, |service| self.called.contains(&service.kri)),
            outgoing: measurement.sent(&self.own, |_| true),
        }
    }
}

struct Measurement<'a> {
    sample: &'a ProxySample<'a>,
    /// By the proxies that were asked; `None` if one did not answer.
    activities: BTreeMap<&'a str, Option<&'a ProxyActivity>>,
    ports: BTreeMap<String, (&'a Destination, &'a Port)>,
}

impl Measurement<'_> {
    fn activity(&self, proxy: &str) -> Option<&ProxyActivity> {
        *self.activities.get(proxy)?
    }

    fn coverage<'n>(&self, proxies: impl IntoIterator<Item = &'n &'n str>) -> ProxyCoverage {
        let mut coverage = ProxyCoverage::default();
        for name in proxies {
            let is_online = self.sample.online.get(*name) == Some(&true);
            coverage.add(ProxyCoverage {
                total: is_online.into(),
                asked: self.activities.contains_key(*name).into(),
                answered: self.activity(name).is_some().into(),
                offline: (!is_online).into(),
            });
        }
        coverage
    }

    fn received(&self, servers: &Servers<'_>) -> (ProxyCoverage, CallTally) {
        let (coverage, mut tally) = (self.coverage(servers.scopes.keys()), CallTally::default());
        for (proxy, scopes) in &servers.scopes {
            let Some(activity) = self.activity(proxy) else { continue };
            scopes
                .iter()
                .for_each(|(scope, is_http)| tally.add(&activity.received(scope, *is_http), coverage.weight()));
        }
        // A zone egress has one counter of denied handshakes for all services.
        tally.misses_denials = matches!(servers.service.details, Details::External(_)) && tally.connections.is_some();
        (coverage, tally)
    }

    fn sent(
        &self,
        workloads: &BTreeMap<String, Members<'_>>,
        is_wanted: impl Fn(&Destination) -> bool,
    ) -> Vec<PortCalls> {
        let (view, mut found) = (self.sample.view, BTreeMap::new());
        for (workload, members) in workloads {
            let proxies = self.coverage(members);
            for (proxy, activity) in members.iter().filter_map(|name| Some((*name, self.activity(name)?))) {
                let spiffe_id = view.dataplane(proxy).and_then(|entry| identity_of(view, entry));
                for (port, (is_http, scopes)) in self.active_ports(activity, &is_wanted) {
                    let (tally, routed) = activity.sent(&scopes, is_http);
                    if tally.calls() <= 0.0 {
                        continue;
                    }
                    // Refused calls stay apart by identity, which decides whether they were denied.
                    let refused_as = (tally.refused > 0.0).then(|| spiffe_id.clone());
                    let caller = if self.sample.has_edges { workload.as_str() } else { "" };
                    let calls = found.entry((caller, port.clone(), refused_as)).or_insert_with(|| PortCalls {
                        caller: caller.to_owned(),
                        dataplane: Some(proxy.to_owned()),
                        spiffe_id: spiffe_id.clone(),
                        port,
                        routed,
                        proxies,
                        tally: CallTally::default(),
                    });
                    calls.tally.add(&tally, proxies.weight());
                }
            }
        }
        found.into_values().collect()
    }

    /// By the identifier of a port: whether it has HTTP, and its scopes.
    fn active_ports<'p>(
        &self,
        activity: &'p ProxyActivity,
        is_wanted: impl Fn(&Destination) -> bool,
    ) -> BTreeMap<String, (bool, Vec<&'p str>)> {
        let mut ports = BTreeMap::new();
        for scope in activity.scopes() {
            if let Some((service, port)) = self.ports.get(scope).filter(|(service, _)| is_wanted(service)) {
                ports
                    .entry(service.port_kri(port).to_string())
                    .or_insert((port.protocol.is_http(), Vec::new()))
                    .1
                    .push(scope);
            }
        }
        ports
    }
}

/// A listener or cluster has the name or the number of its port, or nothing for the only one.
fn ports_by_scope(view: &MeshView) -> BTreeMap<String, (&Destination, &Port)> {
    let mut ports = BTreeMap::new();
    for service in view.destinations() {
        let sections = service.ports.iter().flat_map(|port| [port.section.to_string(), port.number.to_string()]);
        for section in sections.chain([String::new()]) {
            let scope = stat_name(&service.kri.with_section(&section).to_string());
            ports.extend(service.port(&section).map(|port| (scope, (&**service, port))));
        }
    }
    ports
}
