//! Finds the callers without a sidecar that strict mTLS refuses. Each note names the object that breaks, and a remedy.

use std::collections::{BTreeMap, BTreeSet};

use model::kinds::destination_ports::PORTS_MAX;
use model::{FaultReason, Labels};

use super::super::excluded_ports::{excludes_callers, retain_redirected};
use super::super::inbounds::PodPorts;
use super::warnings::{ObjectWarning, exclusion};
use crate::injector::SIDECAR;
use crate::objects::{CallerKind, ObjectMeta, PodView, PortRef, ServicePortView, ServiceView};

/// The annotations by which the jobs of Prometheus' Helm chart select Pods and Services.
const SCRAPE_KEYS: [&str; 2] = ["prometheus.io/scrape", "prometheus.io/scrape-slow"];
const SCRAPE_PORT: &str = "prometheus.io/port";
/// The names that Helm charts and operators give to the Pods of Prometheus and its drop-in replacement.
const PROMETHEUS_NAMES: [&str; 3] = ["prometheus", "prometheus-agent", "vmagent"];
/// A note names so many objects, and counts the others.
const NAMES_MAX: usize = 3;

/// Callers of a Service or Pod that its sidecars refuse.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedCallers {
    /// The reason of the event, and the code in `kumactl check`.
    pub reason: FaultReason,
    /// The message of both.
    pub note: String,
}

impl From<&RefusedCallers> for ObjectWarning {
    fn from(refused: &RefusedCallers) -> Self {
        Self { reason: refused.reason.name(), note: refused.note.clone() }
    }
}

/// On which ports a sidecar accepts only mTLS. The default is a sidecar without an identity.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StrictPorts {
    /// For each port with a listener of its own.
    pub listeners: BTreeMap<u32, bool>,
    /// For all other ports.
    pub others: bool,
}

/// A call to a Service by a program that is not known to have a sidecar.
#[derive(Clone, Copy, Debug)]
pub struct OutsideCall<'a> {
    /// The kind of the object that asks for it.
    pub kind: CallerKind,
    /// The name of that object.
    pub name: &'a str,
    /// The port of the Service.
    pub port: &'a PortRef,
}

/// What has to be known of a Pod with a sidecar.
#[derive(Clone, Debug)]
pub struct RefusalFacts<'a> {
    /// The Pod. For a Service, it stands for all of them.
    pub pod: &'a PodView,
    /// What its sidecar requires.
    pub strict: StrictPorts,
    /// Whether a Pod of Prometheus has an identity in the same mesh.
    pub has_meshed_prometheus: bool,
}

impl RefusalFacts<'_> {
    /// Those of the Pod's `ports` that refuse plaintext.
    fn refusing(&self, mut ports: BTreeSet<u16>) -> BTreeSet<u16> {
        ports.retain(|port| self.strict.listeners.get(&u32::from(*port)).copied().unwrap_or(self.strict.others));
        if !ports.is_empty() {
            retain_redirected(self.pod, &mut ports);
        }
        ports
    }
}

/// Whether the annotations of a Pod or Service ask Prometheus to read metrics.
pub fn is_scraped(object: &ObjectMeta) -> bool {
    scrape_key(object).is_some()
}

/// Whether these are the labels of a Pod of Prometheus.
pub fn is_prometheus(labels: &Labels) -> bool {
    let mut names = ["app.kubernetes.io/name", "app"].into_iter().filter_map(|key| labels.get(key));
    names.any(|name| PROMETHEUS_NAMES.contains(&name.as_str()))
}

/// The refused callers of a Service, at most one item for each reason.
pub fn service_refusals(
    service: &ServiceView,
    calls: &[OutsideCall<'_>],
    facts: &RefusalFacts<'_>,
) -> Vec<RefusedCallers> {
    let of_pod = PodPorts::new(facts.pod);
    let tcp = service.spec.ports.iter().filter(|port| port.is_tcp()).take(PORTS_MAX);
    let targets: Vec<_> = tcp.filter_map(|port| Some((port, of_pod.find(port)?.number))).collect();
    let all: BTreeSet<_> = targets.iter().map(|(_, target)| *target).collect();
    let refusing = facts.refusing(all.clone());
    let refused: Vec<_> = targets.into_iter().filter(|(_, target)| refusing.contains(target)).collect();
    let (of_ingress, of_api_server): (Vec<_>, Vec<_>) = calls.iter().partition(|call| call.kind == CallerKind::Ingress);
    let notes = [
        // The API server may be among the excluded addresses, and an error that cannot be cleared would fail each check.
        (FaultReason::ApiServerRefused, api_server(&of_api_server, &refused).filter(|_| !excludes_callers(facts.pod))),
        (FaultReason::ExternalTrafficRefused, external(service, refusing)),
        (FaultReason::IngressRefused, ingress(&of_ingress, &refused)),
        (FaultReason::ScrapeRefused, scrape(&service.metadata, all, facts)),
    ];
    notes.into_iter().filter_map(|(reason, note)| Some(RefusedCallers { reason, note: note? })).collect()
}

/// The scrape that the annotations of the Pod ask for, if it is refused.
pub fn pod_refusal(facts: &RefusalFacts<'_>) -> Option<RefusedCallers> {
    let containers = facts.pod.spec.containers.iter().filter(|container| container.name != SIDECAR);
    let declared = containers.flat_map(|it| &it.ports).filter(|port| port.is_tcp()).map(|port| port.container_port);
    let note = scrape(&facts.pod.metadata, declared.collect(), facts)?;
    Some(RefusedCallers { reason: FaultReason::ScrapeRefused, note })
}

fn remedy(ports: BTreeSet<u16>) -> Option<String> {
    Some(format!("a MeshTLS with mode Permissive to the Pods, or {}", exclusion(ports)?))
}

fn api_server(calls: &[OutsideCall<'_>], refused: &[(&ServicePortView, u16)]) -> Option<String> {
    let (objects, ports) = refused_calls(calls, refused);
    Some(format!(
        "{objects}: the API server does not use mTLS, so the sidecars refuse its calls. Apply {}",
        remedy(ports)?
    ))
}

fn external(service: &ServiceView, ports: BTreeSet<u16>) -> Option<String> {
    let field = service.spec.exposed_by()?;
    Some(format!(
        "{field}: calls to node ports, load balancers and external IPs do not use mTLS, so the sidecars refuse them. Apply {}",
        remedy(ports)?
    ))
}

fn ingress(calls: &[OutsideCall<'_>], refused: &[(&ServicePortView, u16)]) -> Option<String> {
    let (objects, ports) = refused_calls(calls, refused);
    Some(format!(
        "{objects}: the sidecars refuse an ingress controller that is not in the mesh. Give it a sidecar, apply {}",
        remedy(ports)?
    ))
}

/// Without `prometheus.io/port`, Prometheus tries all `declared` ports. One that is open may be the one with the metrics.
fn scrape(object: &ObjectMeta, declared: BTreeSet<u16>, facts: &RefusalFacts<'_>) -> Option<String> {
    let key = scrape_key(object).filter(|_| !facts.has_meshed_prometheus)?;
    let annotated = object.annotations.get(SCRAPE_PORT).and_then(|port| port.parse().ok());
    let ports = annotated.map_or(declared, |port| [port].into());
    let refusing = Some(facts.refusing(ports.clone())).filter(|refusing| *refusing == ports)?;
    Some(format!(
        "annotation {key}: the sidecars refuse a Prometheus that is not in the mesh. Give it a sidecar, apply {}",
        remedy(refusing)?
    ))
}

fn scrape_key(object: &ObjectMeta) -> Option<&'static str> {
    SCRAPE_KEYS.into_iter().find(|key| object.annotations.get(*key).is_some_and(|value| value == "true"))
}

/// The objects whose calls go to a `refused` port, as text, and the ports of the Pods that these lead to.
fn refused_calls(calls: &[OutsideCall<'_>], refused: &[(&ServicePortView, u16)]) -> (String, BTreeSet<u16>) {
    let mut objects = BTreeSet::new();
    let mut targets = BTreeSet::new();
    for call in calls {
        let found = refused.iter().find(|(port, _)| match call.port {
            PortRef::Number(number) => port.port == *number,
            PortRef::Name(name) => port.name == *name,
        });
        if let Some((_, target)) = found {
            objects.insert((call.kind, call.name));
            targets.insert(*target);
        }
    }
    let names = objects.iter().map(|(kind, name)| format!("{} {name}", kind.name()));
    (model::names::list_first(names, NAMES_MAX), targets)
}
