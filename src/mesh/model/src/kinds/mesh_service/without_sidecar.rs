//! `spec.instancesWithoutSidecar`: the machines of a service that have not joined the mesh yet.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::{EndpointState, MeshService, MeshServicePort, PodEndpoint, ServiceEndpoints};
use crate::address::is_remote;
use crate::kinds::int_or_string::IntOrString;
use crate::labels::{ENV, Site};
use crate::resource::Resource;
use crate::violation::Violations;

const FIELD: &str = "spec.instancesWithoutSidecar";
const INSTANCES_MAX: usize = 1000;

impl MeshService {
    /// Refuses instances without a sidecar, unless the control plane is that of a Universal zone.
    pub fn check_site(&self, site: &Site) -> Violations {
        let mut violations = Violations::new();
        match site {
            _ if self.instances_without_sidecar.is_empty() => {}
            Site::Zone { kubernetes: false, .. } => {}
            Site::Zone { kubernetes: true, .. } => {
                violations
                    .add(FIELD, "is not allowed on Kubernetes: remove it; Services find their Pods without a sidecar");
            }
            Site::Global => {
                violations.add(
                    FIELD,
                    "is not allowed on a global control plane: write the service in the zone of its machines",
                );
            }
        }
        violations
    }

    pub(super) fn check_instances_without_sidecar(&self, violations: &mut Violations) {
        if self.instances_without_sidecar.is_empty() {
            return;
        }
        if self.instances_without_sidecar.len() > INSTANCES_MAX {
            return violations
                .add(FIELD, format!("must have at most {INSTANCES_MAX} addresses: list a load balancer instead"));
        }
        let mut seen = BTreeSet::new();
        for (index, text) in self.instances_without_sidecar.iter().enumerate() {
            let message = match parse_address(text) {
                None => "must be an IP address, without a port: the port is the targetPort",
                Some(address) if !is_remote(address) => {
                    "must be the address at which other machines reach the instance, and no loopback, link-local, \
                     multicast or unspecified address"
                }
                Some(address) if !seen.insert(address) => "is listed twice: remove one of the entries",
                Some(_) => continue,
            };
            violations.add(format!("{FIELD}[{index}]"), message);
        }
        if self.ports.is_empty() {
            violations
                .add("spec.ports", "must not be empty with instancesWithoutSidecar: add a port with a targetPort");
        }
        for (index, _) in self.ports.iter().enumerate().filter(|(_, port)| read_target_port(port).is_none()) {
            let message = "must be a number with instancesWithoutSidecar: set the port on which these instances listen";
            violations.add(format!("spec.ports[{index}].targetPort"), message);
        }
    }
}

impl ServiceEndpoints {
    /// The `instancesWithoutSidecar` of a MeshService of this Universal zone; `None` if there are none. Each is named by its
    /// address, and counts as ready. The list is partial, because the selector finds the instances with sidecars.
    pub fn from_spec(service: &Resource) -> Option<Self> {
        let spec = service.spec::<MeshService>().filter(|spec| !spec.instances_without_sidecar.is_empty())?;
        if !service.is_local() || service.label(ENV) == Some("kubernetes") {
            return None;
        }
        let ports = spec.ports.iter().filter_map(|port| Some((port.section_name(), read_target_port(port)?)));
        let ports = BTreeMap::from_iter(ports);
        let addresses = spec.instances_without_sidecar.iter().filter_map(|text| parse_address(text));
        let addresses = BTreeSet::from_iter(addresses.filter(|it| is_remote(*it)).map(|it| it.to_string()));
        let instances = addresses.into_iter().map(|address| PodEndpoint {
            name: address.clone(),
            address,
            ports: ports.clone(),
            state: EndpointState::Ready,
            without_sidecar: true,
            ..PodEndpoint::default()
        });
        Some(Self { pods: instances.collect(), partial: true, ..Self::default() })
    }
}

fn parse_address(text: &str) -> Option<IpAddr> {
    text.parse::<IpAddr>().ok().map(|address| address.to_canonical())
}

fn read_target_port(port: &MeshServicePort) -> Option<u16> {
    let Some(IntOrString::Int(number)) = port.target_port else { return None };
    u16::try_from(number).ok().filter(|number| *number != 0)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn read_service(addresses: &Value, target_port: &Value) -> MeshService {
        let spec = json!({"ports": [{"port": 80, "targetPort": target_port}], "instancesWithoutSidecar": addresses});
        serde_json::from_value(spec).unwrap()
    }

    fn list_invalid_fields(addresses: &Value, target_port: &Value) -> Vec<String> {
        let mut violations = Violations::new();
        read_service(addresses, target_port).check_instances_without_sidecar(&mut violations);
        violations.0.into_iter().map(|violation| violation.field).collect()
    }

    #[test]
    fn only_distinct_addresses_of_other_machines_are_accepted() {
        assert!(list_invalid_fields(&json!(["10.0.0.1", "fd00::1"]), &json!(80)).is_empty());
        for second in ["::ffff:10.0.0.1", "127.0.0.1", "169.254.169.254", "::", "10.0.0.2:80", "orders.example"] {
            assert_eq!(list_invalid_fields(&json!(["10.0.0.1", second]), &json!(80)), [format!("{FIELD}[1]")]);
        }
        let many = Value::from_iter((0..=INSTANCES_MAX).map(|index| format!("fd00::{index}")));
        assert_eq!(list_invalid_fields(&many, &json!(80)), [FIELD]);
    }

    #[test]
    fn each_port_needs_a_numeric_target_port() {
        for target in [json!("http"), json!(0), json!(70000), Value::Null] {
            assert_eq!(list_invalid_fields(&json!(["10.0.0.1"]), &target), ["spec.ports[0].targetPort"]);
            assert!(list_invalid_fields(&json!([]), &target).is_empty());
        }
    }

    #[test]
    fn only_universal_zones_accept_the_list() {
        let kubernetes = Site::Zone { name: "east".to_owned(), federated: false, kubernetes: true };
        let sites = [Site::universal_zone("east"), kubernetes, Site::Global];
        let service = read_service(&json!(["10.0.0.1"]), &json!(80));
        assert_eq!(sites.each_ref().map(|site| service.check_site(site).is_empty()), [true, false, false]);
        assert!(sites.iter().all(|site| MeshService::default().check_site(site).is_empty()));
    }
}
