//! The machines among the endpoints of a Service, which names their workload in an annotation.
//!
//! The policies of a Service apply to all its callers, so its owner could reach the machines with the identities of these callers.
//! The Namespace must therefore allow the workload. Kubernetes does not let the users of a namespace change that object.

use std::collections::{BTreeMap, BTreeSet};

use model::Resource;
use model::kinds::dataplane::{Dataplane, Inbound, Presence, select_endpoints};
use model::kinds::int_or_string::IntOrString;
use model::kinds::mesh_service::{EndpointState, PodEndpoint};
use model::kinds::protocol::Protocol;

use crate::annotations::{ALLOWED_MACHINE_WORKLOADS, MACHINE_WORKLOAD};
use crate::objects::{ObjectMeta, PortRef, ServicePortView, ServiceView};

/// The endpoints of the machines of a Service.
#[derive(Debug, Default)]
pub(in crate::controllers) struct ListedMachines {
    pub(in crate::controllers) endpoints: Vec<PodEndpoint>,
    /// Why machines get no calls, with the remedy.
    pub(in crate::controllers) warning: Option<String>,
}

impl ListedMachines {
    /// `ports` are the TCP ports of the Service, each with its protocol. A port stays TCP while one of its machines has no
    /// protocol. Once its callers use HTTP, such a machine is left out instead.
    pub(in crate::controllers) fn read(
        service: &ServiceView,
        namespace: &ObjectMeta,
        ports: &mut [(&ServicePortView, Protocol)],
        machines: &[&Resource],
        is_called_with_http: impl Fn(u16) -> bool,
    ) -> Self {
        let Some(workload) = service.machine_workload() else { return Self::default() };
        let describe = |problem: &str| format!("annotation {MACHINE_WORKLOAD}: {problem}");
        if let Some(refusal) = explain_refusal(service, namespace, workload) {
            return Self { warning: Some(describe(&refusal)), ..Self::default() };
        }
        let machines = Vec::from_iter(machines.iter().filter_map(|it| Some((*it, it.spec::<Dataplane>()?))));
        let mut problem = machines.is_empty().then(|| {
            format!("no machine of the workload {workload:?} has joined this mesh: correct the name, or remove the annotation")
        });
        let mut by_machine = BTreeMap::<_, PodEndpoint>::new();
        let is_only_port = ports.len() == 1;
        for (port, protocol) in ports {
            let target = read_target(port);
            let number = port.port;
            let found =
                machines.iter().filter_map(|(it, spec)| Some((*it, *spec, find_inbound(spec, &target, is_only_port)?)));
            let mut serving = Vec::from_iter(found);
            if serving.len() < machines.len() {
                let remedy = "set its targetPort to the --service-port of the machines";
                problem.get_or_insert(format!("a machine does not serve port {number}: {remedy}"));
            }
            if protocol.is_http() && serving.iter().any(|(.., inbound)| !inbound.parsed_protocol().is_http()) {
                let remedy = format!("join it again with --protocol {protocol}");
                let effect = if is_called_with_http(number) {
                    serving.retain(|(.., inbound)| inbound.parsed_protocol().is_http());
                    "it gets no calls to"
                } else {
                    *protocol = Protocol::Tcp;
                    "callers use TCP for"
                };
                problem.get_or_insert(format!("a machine has no protocol, so {effect} port {number}: {remedy}"));
            }
            let ready = serving.iter().filter(|(.., inbound)| inbound.is_ready() && !inbound.lacks_role(&target));
            let called = select_endpoints(ready.collect(), |(machine, ..)| Presence::from_dataplane(machine));
            let called = BTreeSet::from_iter(called.iter().map(|(machine, ..)| &machine.key));
            for (machine, spec, inbound) in &serving {
                let state = if called.contains(&machine.key) { EndpointState::Ready } else { EndpointState::NotReady };
                let endpoint = by_machine.entry((&machine.key.name, state)).or_insert_with(|| PodEndpoint {
                    name: machine.key.name.to_string(),
                    address: spec.address().to_owned(),
                    state,
                    terminating: spec.drain().is_some(),
                    ..PodEndpoint::default()
                });
                endpoint.ports.extend(u16::try_from(inbound.port).map(|number| (port.section_name(), number)));
            }
        }
        Self { endpoints: by_machine.into_values().collect(), warning: problem.as_deref().map(describe) }
    }
}

/// Why a Service cannot include the machines of a workload, with the remedy.
fn explain_refusal(service: &ServiceView, namespace: &ObjectMeta, workload: &str) -> Option<String> {
    let listed = namespace.annotations.get(ALLOWED_MACHINE_WORKLOADS).into_iter().flat_map(|list| list.split(','));
    let mut allowed = Vec::from_iter(listed.map(str::trim).filter(|name| !name.is_empty()));
    if !allowed.contains(&workload) {
        allowed.push(workload);
        return Some(format!(
            "this namespace may not include the machines of {workload:?}: an administrator must add the annotation \
             {ALLOWED_MACHINE_WORKLOADS}={} to the Namespace {}",
            allowed.join(","),
            namespace.name
        ));
    }
    let is_headless = service.spec.addresses().next().is_none();
    is_headless.then(|| "a Service without a cluster IP cannot include machines: use another Service".to_owned())
}

fn read_target(port: &ServicePortView) -> IntOrString {
    match &port.target_port {
        PortRef::Number(0) => IntOrString::Int(port.port.into()),
        PortRef::Number(number) => IntOrString::Int((*number).into()),
        PortRef::Name(name) => IntOrString::Text(name.to_string()),
    }
}

/// A number is the port of the application, as in a Pod, or else that of the proxy. Machines seldom name their ports, so a name
/// also finds the only port, if both sides have only one.
fn find_inbound<'a>(machine: &'a Dataplane, target: &IntOrString, is_only_port: bool) -> Option<&'a Inbound> {
    let inbounds = machine.inbounds();
    let named = || inbounds.iter().find(|inbound| inbound.is_target_port(target));
    match (target, inbounds) {
        (IntOrString::Int(number), _) => {
            inbounds.iter().find(|inbound| u32::try_from(*number) == Ok(inbound.workload_port())).or_else(named)
        }
        (IntOrString::Text(_), [only]) if is_only_port && only.name.is_empty() && only.roles.is_empty() => Some(only),
        (IntOrString::Text(_), _) => named(),
    }
}

#[cfg(test)]
mod tests {
    use model::registry::DATAPLANE;
    use model::{Key, Meta, Timestamp};
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn a_machine_gets_the_calls_to_the_port_of_its_application() {
        use EndpointState::{NotReady, Ready};
        let plain = json!({"port": 8080, "servicePort": 8081, "protocol": "http"});
        let replica = json!({"port": 5432, "roles": [{"name": "primary", "probe": {}}]});
        for (target, protocol, inbound, expected) in [
            (json!(8081), Protocol::Http, &plain, Ok((8080, Ready))),
            (json!(8080), Protocol::Tcp, &plain, Ok((8080, Ready))),
            (json!("http"), Protocol::Http, &plain, Ok((8080, Ready))),
            (json!(9090), Protocol::Http, &plain, Err("set its targetPort")),
            (json!(80), Protocol::Http, &json!({"port": 80}), Err("--protocol http")),
            (json!(80), Protocol::Tcp, &json!({"port": 80, "state": "NotReady"}), Ok((80, NotReady))),
            (json!("primary"), Protocol::Tcp, &replica, Ok((5432, NotReady))),
        ] {
            let service = build_service(&target);
            let machine = build_machine(inbound);
            let namespace = build_namespace("db, ledger");
            let mut ports = [(&service.spec.ports[0], protocol)];
            let listed = ListedMachines::read(&service, &namespace, &mut ports, &[&machine], |_| true);
            let found = listed.endpoints.first().map(|endpoint| (endpoint.ports["web"], endpoint.state));
            assert_eq!(found, expected.ok(), "{target}");
            assert_eq!(listed.warning.is_some(), expected.is_err(), "{target}");
            assert!(listed.warning.unwrap_or_default().contains(expected.err().unwrap_or_default()), "{target}");
            let listed = ListedMachines::read(&service, &namespace, &mut ports, &[&machine], |_| false);
            if expected == Err("--protocol http") {
                assert_eq!((listed.endpoints.len(), ports[0].1), (1, Protocol::Tcp));
            }
        }
    }

    #[test]
    fn a_namespace_includes_only_the_machines_that_it_is_allowed() {
        let service = build_service(&json!(80));
        let machine = build_machine(&json!({"port": 80}));
        for (allowed, remedy) in [("", "=ledger to"), ("ledger-2,db", "=ledger-2,db,ledger to")] {
            let mut ports = [(&service.spec.ports[0], Protocol::Tcp)];
            let listed = ListedMachines::read(&service, &build_namespace(allowed), &mut ports, &[&machine], |_| true);
            assert_eq!(listed.endpoints, []);
            assert!(listed.warning.unwrap().contains(remedy), "{allowed}");
        }
    }

    fn build_service(target: &Value) -> ServiceView {
        let spec = json!({"clusterIP": "10.96.0.1", "ports": [{"name": "web", "port": 80, "targetPort": target}]});
        from_value(json!({"metadata": {"annotations": {MACHINE_WORKLOAD: "ledger"}}, "spec": spec})).unwrap()
    }

    fn build_namespace(allowed: &str) -> ObjectMeta {
        from_value(json!({"name": "shop", "annotations": {ALLOWED_MACHINE_WORKLOADS: allowed}})).unwrap()
    }

    fn build_machine(inbound: &Value) -> Resource {
        let spec = (DATAPLANE.codec.decode)(json!({"networking": {"address": "10.0.0.1", "inbound": [inbound]}}));
        let key = Key::new(DATAPLANE, "default", "ledger-1");
        Resource { key, meta: Meta::new(Timestamp::UNIX_EPOCH), spec: spec.unwrap(), status: None }
    }
}
