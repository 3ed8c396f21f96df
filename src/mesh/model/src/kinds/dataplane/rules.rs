//! Rules of Dataplane.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::{Dataplane, Inbound, ListenerType, Networking, Outbound, ReachableBackendRef};
use crate::identifiers::names::{check_name, dns_1035_label, is_dns_name, is_ip, is_unspecified};
use crate::kinds::destination_ports;
use crate::kinds::protocol::Protocol;
use crate::kinds::registered::SpecType;
use crate::kinds::rules::MUST_BE_DEFINED;
use crate::labels;
use crate::meta::Labels;
use crate::schema::derive_schema;
use crate::violation::Violations;

const PORT_RANGE: &str = "port must be in the range [1, 65535]";
const NO_IP: &str = "address has to be valid IP address";
const REF_KINDS: &[&str] = &["MeshExternalService", "MeshMultiZoneService", "MeshService"];
const BAD_REF_KIND: &str = "invalid value. Available values are: MeshExternalService,MeshMultiZoneService,MeshService";

/// How many references of a list may select without a name. All destinations are searched for each.
const SEARCHES_MAX: usize = 128;
/// How many roles an inbound may have. Each adds a health check.
const ROLES_MAX: usize = 8;
/// Longer than any valid address.
const ADDRESS_LEN_MAX: usize = 512;
/// How many destinations a transparent proxy may list.
const LISTED_MAX: usize = 4096;

fn check_searches<'a>(violations: &mut Violations, field: &str, all: impl Iterator<Item = &'a Labels>) {
    let name = labels::DISPLAY_NAME;
    if all.filter(|labels| !labels.is_empty() && !labels.contains_key(name)).count() > SEARCHES_MAX {
        violations.add(field, format!("at most {SEARCHES_MAX} items may select by labels without {name}"));
    }
}

impl SpecType for Dataplane {
    derive_schema!(Dataplane);

    fn check(&self, violations: &mut Violations) {
        match &self.networking {
            None => violations.add("networking", MUST_BE_DEFINED),
            Some(networking) => violations.nest("networking", networking.violations()),
        }
    }

    fn check_document(&self, document: &crate::Document<'_>, violations: &mut Violations) {
        if document.labels.contains_key(labels::GATEWAY) && self.is_callable() {
            violations.add("networking", "a gateway gets its ports from its MeshGateway: remove inbound and listeners");
        }
    }
}

fn is_port(port: u32) -> bool {
    (1..=65535).contains(&port)
}

fn port(violations: &mut Violations, path: &str, port: u32) {
    if !is_port(port) {
        violations.add(path, PORT_RANGE);
    }
}

/// Whether two addresses meet: equal, or one of them means all.
fn overlap(a: &str, b: &str) -> bool {
    match (a.parse::<IpAddr>(), b.parse::<IpAddr>()) {
        (Ok(a), Ok(b)) => a == b || a.is_unspecified() || b.is_unspecified(),
        _ => a == b,
    }
}

fn address_violation(address: &str) -> Option<&'static str> {
    if address.is_empty() {
        Some("address can't be empty")
    } else if is_unspecified(address) {
        Some("must not be 0.0.0.0 or ::")
    } else if !is_ip(address) && !is_dns_name(address) {
        Some("address has to be valid IP address or domain name")
    } else {
        None
    }
}

impl Networking {
    fn violations(&self) -> Violations {
        let mut violations = self.size_violations();
        // The other rules compare the address for each inbound.
        if let Some(violation) = address_violation(&self.address).filter(|_| self.address.len() > ADDRESS_LEN_MAX) {
            violations.add("address", violation);
        }
        if !violations.is_empty() {
            return violations;
        }
        if let Some(admin) = self.admin.filter(|admin| admin.port != 0) {
            violations.append(self.admin_violations(admin.port));
        }
        if let Some(violation) = address_violation(&self.address) {
            violations.add("address", violation);
        }
        for (i, inbound) in self.inbound.iter().enumerate() {
            if violations.is_full() {
                return violations;
            }
            violations.nest(&format!("inbound[{i}]"), inbound.violations(&self.address));
        }
        for (i, outbound) in self.outbound.iter().enumerate() {
            if violations.is_full() {
                return violations;
            }
            violations.nest(&format!("outbound[{i}]"), outbound.violations());
        }
        let reachable = self.transparent_proxying.as_ref().and_then(|proxying| proxying.reachable_backends.as_ref());
        for (i, backend) in reachable.iter().flat_map(|backends| &backends.refs).enumerate() {
            // The reference spells the field without its "y".
            violations.nest(&format!("transparentProxing.reachableBackends.refs[{i}]"), backend.violations());
        }
        violations.append(self.listener_violations());
        if self.drain.is_some() && self.inbound.iter().any(Inbound::is_ready) {
            violations.add(
                "drain",
                "a drained instance has no ready inbound: use `kumactl drain instance` and `kumactl undrain instance`",
            );
        }
        violations
    }

    /// The lists that are too long. Dataplanes of Pods have these limits too, but not all other rules.
    pub fn size_violations(&self) -> Violations {
        let mut violations = Violations::new();
        destination_ports::check(&mut violations, "inbound", self.inbound.iter().map(|inbound| &*inbound.name));
        destination_ports::check(&mut violations, "listeners", self.listeners.iter().map(|listener| &*listener.name));
        let of_outbounds = self.outbound.iter().filter_map(|outbound| Some(&outbound.backend_ref.as_ref()?.labels));
        check_searches(&mut violations, "outbound", of_outbounds);
        let reachable = self.transparent_proxying.as_ref().and_then(|proxying| proxying.reachable_backends.as_ref());
        let of_refs = reachable.iter().flat_map(|backends| &backends.refs).map(|backend| &backend.labels);
        check_searches(&mut violations, "transparentProxying.reachableBackends.refs", of_refs);
        let direct = self.transparent_proxying.as_ref().map(|proxying| proxying.direct_access_services.len());
        for (field, len) in
            [("directAccessServices", direct), ("reachableBackends.refs", reachable.map(|all| all.refs.len()))]
        {
            if len > Some(LISTED_MAX) {
                violations.add(format!("transparentProxying.{field}"), format!("must have at most {LISTED_MAX} items"));
            }
        }
        violations
    }

    /// The admin port stands on loopback, where workloads and outbounds may stand too.
    fn admin_violations(&self, admin_port: u32) -> Violations {
        const LOOPBACK: &str = "127.0.0.1";
        let mut violations = Violations::new();
        let is_taken = |inbound: &Inbound| {
            let workload = inbound.workload_port() == admin_port && overlap(self.workload_address(inbound), LOOPBACK);
            workload || (inbound.port == admin_port && overlap(self.inbound_address(inbound), LOOPBACK))
        };
        if self.inbound.iter().any(is_taken) {
            violations.add("admin.port", "must differ from inbound");
        }
        let is_outbound =
            |outbound: &Outbound| outbound.port == admin_port && overlap(outbound.listen_address(), LOOPBACK);
        if self.outbound.iter().any(is_outbound) {
            violations.add("admin.port", "must differ from outbound");
        }
        violations
    }

    fn listener_violations(&self) -> Violations {
        let mut violations = Violations::new();
        let mut names: BTreeSet<String> = self.inbound.iter().map(Inbound::section_name).collect();
        let inbounds: BTreeSet<_> =
            self.inbound.iter().map(|inbound| (self.inbound_address(inbound), inbound.port)).collect();
        let mut listeners: BTreeMap<(&str, u32), ListenerType> = BTreeMap::new();
        for (i, listener) in self.listeners.iter().enumerate() {
            if violations.is_full() {
                return violations;
            }
            let path = format!("listeners[{i}]");
            if listener.kind == ListenerType::Unspecified {
                violations.add(format!("{path}.type"), "type must be ZoneIngress or ZoneEgress");
            }
            if let Some(violation) = address_violation(&listener.address) {
                violations.add(format!("{path}.address"), violation);
            }
            port(&mut violations, &format!("{path}.port"), listener.port);
            if let Some(advertised) = &listener.advertised {
                violations.nest(&format!("{path}.advertised"), advertised.violations());
                if listener.kind != ListenerType::ZoneIngress {
                    violations.add(format!("{path}.advertised"), "must be left out unless the type is ZoneIngress");
                }
            }
            if !listener.name.is_empty() && !names.insert(listener.name.clone()) {
                let message = format!("name {:?} must be unique across inbounds and listeners", listener.name);
                violations.add(format!("{path}.name"), message);
            }
            let endpoint = (listener.address.as_str(), listener.port);
            let shown = format!("address:port {}:{}", endpoint.0, endpoint.1);
            match listeners.get(&endpoint) {
                Some(kind) if *kind == listener.kind => {
                    violations.add(path.as_str(), format!("{shown} is already used by another listener"));
                }
                Some(_) => violations.add(path.as_str(), format!("{shown} is used by listeners of different types")),
                None => {
                    listeners.insert(endpoint, listener.kind);
                }
            }
            if inbounds.contains(&endpoint) {
                violations.add(path.as_str(), format!("{shown} collides with an inbound listener"));
            }
        }
        violations
    }
}

impl Inbound {
    fn violations(&self, dataplane_address: &str) -> Violations {
        let mut violations = Violations::new();
        port(&mut violations, "port", self.port);
        if self.service_port != 0 {
            port(&mut violations, "servicePort", self.service_port);
        }
        if !self.service_address.is_empty() {
            if !is_ip(&self.service_address) {
                violations.add("serviceAddress", "serviceAddress has to be valid IP address");
            }
            let same_address = self.service_address == dataplane_address || self.service_address == self.address;
            if same_address && self.workload_port() == self.port {
                violations.add("serviceAddress", "serviceAddress and servicePort has to differ from address and port");
            }
        }
        if !self.address.is_empty() && !is_ip(&self.address) {
            violations.add("address", NO_IP);
        }
        if !self.protocol.is_empty() && self.parsed_protocol() == Protocol::Unknown {
            let message = format!("has an invalid value {:?}. Allowed values: grpc, http, http2, tcp", self.protocol);
            violations.add("protocol", message);
        }
        if let Some(probe) = &self.service_probe {
            violations.nest("serviceProbe", probe.violations());
        }
        let mut names = BTreeSet::from([&self.name]);
        for (i, role) in self.roles.iter().enumerate().take(ROLES_MAX) {
            if !dns_1035_label(&role.name).is_empty() {
                violations.add(format!("roles[{i}].name"), "must be a DNS label in lower case, such as primary");
            } else if !names.insert(&role.name) {
                violations
                    .add(format!("roles[{i}].name"), "must differ from the names of the inbound and its other roles");
            }
            violations.nest(&format!("roles[{i}].probe"), role.probe.violations());
        }
        if self.roles.len() > ROLES_MAX {
            violations.add("roles", format!("must have at most {ROLES_MAX} items"));
        }
        violations
    }
}

impl Outbound {
    fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        port(&mut violations, "port", self.port);
        if !self.address.is_empty() && !is_ip(&self.address) {
            violations.add("address", NO_IP);
        }
        let Some(backend) = &self.backend_ref else {
            violations.add("backendRef", MUST_BE_DEFINED);
            return violations;
        };
        if !REF_KINDS.contains(&backend.kind.as_str()) {
            violations.add("backendRef.kind", BAD_REF_KIND);
        }
        if backend.name.is_empty() && backend.labels.is_empty() {
            violations.add("backendRef", "either 'name' or 'labels' should be specified");
        }
        if backend.kind != "MeshExternalService" {
            port(&mut violations, "backendRef.port", backend.port);
        }
        violations
    }
}

impl ReachableBackendRef {
    /// Its validation errors.
    pub fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        let Self { kind, name, namespace, labels, .. } = self;
        if !REF_KINDS.contains(&kind.as_str()) {
            violations.add("kind", BAD_REF_KIND);
        }
        if !name.is_empty() {
            violations.append(check_name(name));
        }
        if name.is_empty() && namespace.is_empty() && labels.is_empty() {
            violations.add("labels", "must not be empty");
        }
        if name.is_empty() && !namespace.is_empty() {
            violations.add("name", "name is required, when namespace is defined");
        }
        let is_named = !name.is_empty() || !namespace.is_empty();
        if is_named && !labels.is_empty() {
            violations.add("labels", "labels cannot be defined when name is specified");
        }
        violations
    }
}
