//! Builds and checks the Dataplane of a joined proxy. No I/O.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use anyhow::{Result, anyhow};
use health::ProbeCommands;
use model::kinds::dataplane::{
    Dataplane, EnvoyAdminPort, Inbound, Listener, ListenerType, ListeningProbe, Networking, Outbound, OutboundRef,
    RedirectState, ServiceProbe,
};
use model::kinds::mesh_zone_address::MeshZoneAddress;
use model::labels::{DISPLAY_NAME, GATEWAY, NAMESPACE, ORIGIN, ORIGIN_ZONE, WORKLOAD, ZONE};
use model::registry::DATAPLANE;
use model::{Document, Labels, Spec, Violations};
use redirection::DeclaredPort;
use serde_json::json;

use super::file::DataplaneFile;
use crate::flags::{OutboundFlag, ProxyFlags};
use crate::proxy::{JoinedProxy, local};

/// The ports of Envoy and of the DNS server for redirected traffic.
const REDIRECT_PORTS: [u16; 3] = [15001, 15006, 15053];

/// A valid Dataplane as the machine has it, with the commands of its probes.
#[derive(Clone, Debug, Default)]
pub(crate) struct LocalDataplane {
    pub(crate) labels: Labels,
    pub(crate) spec: Dataplane,
}

impl LocalDataplane {
    /// Combines the flags, the file and what `join` has found.
    ///
    /// # Errors
    /// If the control plane would refuse the result, or the proxy could not run with it. The error names the line of the file.
    pub(crate) fn build(proxy: &JoinedProxy, file: Option<&DataplaneFile>) -> Result<Self> {
        let (mut labels, mut networking) = match file {
            Some(file) => (file.labels.clone(), file.networking.clone()),
            None => (proxy.flags.label.iter().cloned().collect(), read_flags(&proxy.flags)),
        };
        let mut violations = check_labels(proxy, &labels);
        let fixed = proxy.grant.labels().iter().filter_map(|(key, value)| Some((&**key, value.as_deref()?)));
        let own = [(WORKLOAD, proxy.workload())].into_iter().chain(proxy.grant.gateway().map(|name| (GATEWAY, name)));
        labels.extend(fixed.chain(own).map(|(key, value)| (key.to_owned(), value.to_owned())));
        complete(proxy, &mut networking);
        let built = Self { labels, spec: Dataplane { networking: Some(networking) } };
        violations.append(file.map(|file| file.check_identity(proxy)).unwrap_or_default());
        violations.append(built.check(proxy)?);
        match (violations.is_empty(), file) {
            (true, _) => Ok(built),
            (false, Some(file)) => Err(file.explain(&violations)),
            (false, None) => Err(anyhow!("these flags give an invalid Dataplane: {violations}")),
        }
    }

    /// The REST form, as a template without placeholders: a command may contain `{{`.
    pub(crate) fn to_json(&self, proxy: &JoinedProxy) -> String {
        let document = json!({
            "type": "Dataplane", "mesh": proxy.mesh(), "name": proxy.name,
            "labels": self.labels, "networking": self.spec.networking,
        });
        document.to_string().replace("{{", r"\u007b\u007b")
    }

    /// Each inbound, with the socket of its application.
    pub(crate) fn list_inbounds(&self) -> impl Iterator<Item = (&Inbound, SocketAddr)> {
        self.spec
            .inbounds()
            .iter()
            .filter_map(|inbound| Some((inbound, DeclaredPort::find_application(&self.spec, inbound)?)))
    }

    /// The ports that transparent proxying protects.
    pub(crate) fn list_declared_ports(&self) -> BTreeSet<u16> {
        DeclaredPort::list(&self.spec).iter().map(|declared| declared.port).collect()
    }

    /// The sockets that the proxy listens on, each with the flag that decides it.
    pub(crate) fn list_sockets(&self, proxy: &JoinedProxy) -> Vec<(SocketAddr, &'static str)> {
        if proxy.flags.transparent_proxy {
            let for_containers = proxy.has_docker.then_some(iptables::CONTAINER_DNS_PORT);
            return REDIRECT_PORTS
                .into_iter()
                .chain(for_containers)
                .map(|port| (local(port), "--transparent-proxy"))
                .collect();
        }
        let has_file = proxy.flags.dataplane_file.is_some();
        let socket = |host: &str, port: u32, flag| {
            let ip = if host.is_empty() { proxy.address } else { host.parse().ok()? };
            Some((SocketAddr::new(ip, port.try_into().ok()?), if has_file { "--dataplane-file" } else { flag }))
        };
        let inbound_flag = if proxy.flags.service_port.len() > 1 { "--service-port" } else { "--port" };
        let outbounds = self.spec.outbounds().iter().map(|it| socket(it.listen_address(), it.port, "--outbound"));
        let inbounds = self.spec.inbounds().iter().map(|it| socket(&it.address, it.port, inbound_flag));
        let listeners = self.spec.listeners().iter().map(|it| socket(&it.address, it.port, "--port"));
        outbounds.chain(inbounds).chain(listeners).flatten().collect()
    }

    fn check(&self, proxy: &JoinedProxy) -> Result<Violations> {
        let mut violations = Violations::new();
        let mut sockets: BTreeSet<_> = self.list_inbounds().map(|(_, application)| application).collect();
        for (socket, flag) in self.list_sockets(proxy).into_iter().filter(|(socket, _)| !sockets.insert(*socket)) {
            violations.add(flag, format!("port {} would be used twice; choose another one", socket.port()));
        }
        let excluded = proxy.list_excluded_ports();
        let mut ports = BTreeSet::new();
        for (index, inbound) in self.spec.inbounds().iter().enumerate() {
            let mut add =
                |field: &str, message: String| violations.add(format!("networking.inbound[{index}].{field}"), message);
            let is_excluded = |port: &u32| excluded.iter().any(|excluded| u32::from(*excluded) == *port);
            if !ports.insert((&inbound.address, inbound.port)) {
                add("port", format!("port {} is declared twice", inbound.port));
            } else if let Some(port) = [inbound.port, inbound.workload_port()].into_iter().find(is_excluded) {
                add(
                    "port",
                    format!("port {port} cannot be redirected: it belongs to SSH, or is in --exclude-inbound-ports"),
                );
            }
            let of_roles =
                inbound.roles.iter().enumerate().map(|(index, role)| (format!("roles[{index}].probe"), &role.probe));
            for (field, probe) in
                inbound.service_probe.iter().map(|probe| ("serviceProbe".to_owned(), probe)).chain(of_roles)
            {
                if probe.exec.as_ref().is_some_and(|exec| exec.command.is_empty()) {
                    add(&format!("{field}.exec"), "must have a command, such as [pg_isready, -q]".to_owned());
                }
            }
        }
        let mut sent = self.spec.clone();
        ProbeCommands::take(&mut sent);
        let spec = Spec::from_typed(sent)?;
        let document = Document { mesh: proxy.mesh(), name: &proxy.name, labels: &Labels::new(), spec: &spec };
        violations.append((DATAPLANE.codec.validate)(&document));
        Ok(violations)
    }
}

fn check_labels(proxy: &JoinedProxy, labels: &Labels) -> Violations {
    let mut violations = model::labels::check_syntax(labels);
    for (key, value) in labels.iter() {
        let allowed = if key == WORKLOAD {
            Some(Some(proxy.workload()))
        } else {
            proxy.grant.labels().get(key).map(Option::as_deref)
        };
        let message = match allowed {
            Some(Some(fixed)) if fixed != value => format!("the join token allows only the value {fixed:?}"),
            Some(_) => continue,
            None => format!("the join token does not allow this label: generate one with `--label {key}`"),
        };
        violations.add(format!("labels[{key:?}]"), message);
    }
    violations
}

/// The inbounds and outbounds of the flags. One probe decides about all ports.
fn read_flags(flags: &ProxyFlags) -> Networking {
    let first_port = flags.service_port.first().map(|first| first.port.get());
    let inbounds = flags.service_port.iter().enumerate().map(|(index, given)| {
        // The default does not depend on which ports are free, because all instances of a service need the same.
        let default = match given.port.get() {
            port if flags.transparent_proxy || flags.service_port.len() > 1 => port,
            8080 => 18080,
            _ => 8080,
        };
        Inbound {
            port: flags.port.map_or(default, u16::from).into(),
            service_port: given.port.get().into(),
            protocol: given.protocol.as_ref().or(flags.protocol.as_ref()).map_or("tcp", String::as_str).to_owned(),
            service_probe: flags.probe.clone().map(|probe| with_default_port(probe, first_port.filter(|_| index > 0))),
            roles: if index == 0 { flags.role.clone() } else { Vec::new() },
            ..Inbound::default()
        }
    });
    Networking {
        inbound: inbounds.collect(),
        outbound: flags.outbound.iter().map(read_outbound).collect(),
        ..Networking::default()
    }
}

fn with_default_port(mut probe: ServiceProbe, port: Option<u16>) -> ServiceProbe {
    let ports = [
        probe.tcp.as_mut().map(|tcp| &mut tcp.port),
        probe.http.as_mut().map(|http| &mut http.port),
        probe.grpc.as_mut().map(|grpc| &mut grpc.port),
    ];
    ports.into_iter().flatten().for_each(|own| *own = own.or(port));
    probe
}

/// Selects by labels, because resources from other control planes have hashed names.
fn read_outbound(flag: &OutboundFlag) -> Outbound {
    let name = flag.service.as_str();
    let (kind, labels) = match (flag.location.as_deref(), name.split_once('.')) {
        (None, None) => ("MeshService", vec![(DISPLAY_NAME, name), (ORIGIN, ORIGIN_ZONE)]),
        (None, Some((name, namespace))) => {
            ("MeshService", vec![(DISPLAY_NAME, name), (NAMESPACE, namespace), (ORIGIN, ORIGIN_ZONE)])
        }
        (Some("any"), _) => ("MeshMultiZoneService", vec![(DISPLAY_NAME, name)]),
        (Some("external"), _) => ("MeshExternalService", vec![(DISPLAY_NAME, name)]),
        (Some(zone), Some((name, namespace))) => {
            ("MeshService", vec![(DISPLAY_NAME, name), (NAMESPACE, namespace), (ZONE, zone)])
        }
        (Some(zone), None) => ("MeshService", vec![(DISPLAY_NAME, name), (ZONE, zone)]),
    };
    let labels = labels.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
    let backend = OutboundRef { kind: kind.to_owned(), labels, port: flag.port.get().into(), name: String::new() };
    Outbound { address: String::new(), port: flag.local_port.get().into(), backend_ref: Some(backend) }
}

/// Adds what `join` decides, and the defaults of inbounds.
fn complete(proxy: &JoinedProxy, networking: &mut Networking) {
    networking.address = proxy.address.to_string();
    networking.admin = Some(EnvoyAdminPort { port: proxy.admin_port.into() });
    for inbound in &mut networking.inbound {
        inbound
            .service_probe
            .get_or_insert_with(|| ServiceProbe { listening: Some(ListeningProbe {}), ..ServiceProbe::default() });
        if inbound.service_address.is_empty() {
            let found =
                u16::try_from(inbound.workload_port()).ok().and_then(|port| proxy.other_service_addresses.get(&port));
            inbound.service_address =
                found.unwrap_or(&proxy.service_address).as_ref().map(IpAddr::to_string).unwrap_or_default();
        } else if inbound.service_address == networking.address {
            // A Dataplane says this by leaving the field out.
            inbound.service_address.clear();
        }
    }
    if proxy.flags.transparent_proxy {
        let redirection = networking.transparent_proxying.get_or_insert_default();
        redirection.redirect_mesh_only = proxy.redirects_mesh_only();
        redirection.declared_ports_only = proxy.redirects_declared();
        redirection.secure_instance_addresses = proxy.secures_instance_addresses();
        redirection.state = Some(RedirectState::Installed);
    }
    networking.listeners.extend(proxy.zone_port().map(|port| Listener {
        kind: if proxy.is_ingress() { ListenerType::ZoneIngress } else { ListenerType::ZoneEgress },
        address: proxy.address.to_string(),
        port: port.into(),
        advertised: proxy.advertised().map(|(address, port)| MeshZoneAddress { address, port: port.into() }),
        ..Listener::default()
    }));
}
