//! The settings of a joined proxy, and the Dataplane that follows from them. No I/O.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use anyhow::{Result, bail, ensure};
use join_client::JoinGrant;
use model::labels::{DISPLAY_NAME, GATEWAY, NAMESPACE, ORIGIN, ORIGIN_ZONE, WORKLOAD, ZONE};
use model::registry::DATAPLANE;
use model::{Document, Labels};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::settings::join_flags::{OutboundFlag, ProxyFlags};

/// What `join` was told and has found. Stored as JSON.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct JoinedProxy {
    pub(super) name: String,
    pub(super) grant: JoinGrant,
    pub(super) flags: ProxyFlags,
    /// The address of the machine when it joined.
    pub(super) address: IpAddr,
    /// The loopback address of the application; `None` if it listens only on the address of the machine.
    pub(super) service_address: Option<IpAddr>,
    pub(super) admin_port: u16,
    pub(super) readiness_port: u16,
    /// The ports of the SSH server when the machine joined.
    pub(super) ssh_ports: BTreeSet<u16>,
    pub(super) envoy: PathBuf,
}

impl JoinedProxy {
    pub(super) fn mesh(&self) -> &str {
        self.grant.mesh()
    }

    pub(super) fn workload(&self) -> &str {
        self.grant.workload()
    }

    pub(super) fn is_ingress(&self) -> bool {
        matches!(self.grant, JoinGrant::ZoneIngress { .. })
    }

    pub(super) fn has_replica(&self) -> bool {
        self.flags.replica || matches!(self.grant, JoinGrant::ZoneIngress { replica: true, .. })
    }

    /// The port that other proxies call. Its default does not depend on which ports are free, because all instances of a
    /// service need the same.
    pub(super) fn port(&self) -> Option<u16> {
        let default = match self.grant {
            JoinGrant::ZoneIngress { .. } => 10001,
            JoinGrant::ZoneEgress { .. } => 10002,
            JoinGrant::Gateway { .. } => return None,
            JoinGrant::Workload { .. } | JoinGrant::Zone { .. } => match self.flags.service_port?.get() {
                port if self.flags.transparent_proxy => port,
                8080 => 18080,
                _ => 8080,
            },
        };
        Some(self.flags.port.map_or(default, u16::from))
    }

    /// Where the proxy connects to the application.
    pub(super) fn application(&self) -> Option<SocketAddr> {
        Some((self.service_address.unwrap_or(self.address), self.flags.service_port?.get()).into())
    }

    /// The host and port at which other zones reach an ingress.
    pub(super) fn advertised(&self) -> Option<(String, u16)> {
        let port = self.port().filter(|_| self.is_ingress())?;
        Some(match &self.flags.advertised_address {
            Some(given) => (given.host.clone(), given.port.map_or(port, u16::from)),
            None => (self.address.to_string(), port),
        })
    }

    /// The sockets that the flags make the proxy listen on, each with its flag.
    pub(super) fn sockets(&self) -> Vec<(SocketAddr, &'static str)> {
        if self.flags.transparent_proxy {
            return [15001, 15006, 15053].map(|port| (local(port), "--transparent-proxy")).into();
        }
        let outbounds = self.flags.outbound.iter().map(|outbound| (local(outbound.local_port.get()), "--outbound"));
        outbounds.chain(self.port().map(|port| ((self.address, port).into(), "--port"))).collect()
    }

    /// Refuses flags that contradict the token or each other, and a Dataplane that the control plane would refuse.
    pub(super) fn check(&self) -> Result<()> {
        let (flags, is_workload) = (&self.flags, matches!(self.grant, JoinGrant::Workload { .. }));
        for (flag, is_given, is_allowed, role) in [
            ("--service-port", flags.service_port.is_some(), is_workload, "a workload"),
            ("--outbound", !flags.outbound.is_empty(), is_workload, "a workload"),
            ("--transparent-proxy", flags.transparent_proxy, is_workload, "a workload"),
            ("--advertised-address", flags.advertised_address.is_some(), self.is_ingress(), "a zone ingress"),
            ("--replica", flags.replica, self.is_ingress(), "a zone ingress"),
        ] {
            ensure!(
                is_allowed || !is_given,
                "{flag} needs a join token for {role}: remove the flag, or use such a token"
            );
        }
        ensure!(
            flags.port.is_none() || self.grant.gateway().is_none(),
            "--port: a gateway gets its ports from its MeshGateway"
        );
        ensure!(
            flags.port.is_none() || self.port().is_some(),
            "--port needs --service-port, the port of the application"
        );
        let mut sockets: BTreeSet<_> = self.application().into_iter().collect();
        for (socket, flag) in self.sockets() {
            ensure!(sockets.insert(socket), "{flag}: port {} would be used twice; choose another one", socket.port());
        }
        let mut destinations = BTreeSet::new();
        for OutboundFlag { service, location, port, .. } in &flags.outbound {
            ensure!(destinations.insert((service, location, port)), "--outbound: {service}:{port} is given twice");
        }
        if let Err(violations) = model::names::check_name(&self.name).into_result() {
            bail!("the name {:?} is invalid, set another one with --name: {violations}", self.name);
        }
        let spec = DATAPLANE.codec.admit(json!({"networking": self.networking()}))?;
        let document = Document { mesh: self.mesh(), name: &self.name, labels: &Labels::new(), spec: &spec };
        let violations = (DATAPLANE.codec.validate)(&document);
        ensure!(violations.is_empty(), "these flags give an invalid Dataplane: {violations}");
        Ok(())
    }

    /// The Dataplane in its REST form.
    pub(super) fn dataplane(&self) -> Value {
        let labels = [(WORKLOAD, self.workload())].into_iter().chain(self.grant.gateway().map(|name| (GATEWAY, name)));
        json!({
            "type": "Dataplane", "mesh": self.mesh(), "name": self.name,
            "labels": Value::from_iter(labels), "networking": self.networking(),
        })
    }

    fn networking(&self) -> Value {
        let outbounds: Vec<_> = self.flags.outbound.iter().map(outbound).collect();
        let mut networking =
            json!({"address": self.address, "admin": {"port": self.admin_port}, "outbound": outbounds});
        if self.flags.redirect_mesh_only {
            networking["transparentProxying"] = json!({"redirectMeshOnly": true});
        }
        let Some(port) = self.port() else { return networking };
        if let Some(service_port) = self.flags.service_port {
            networking["inbound"] = json!([{
                "port": port, "servicePort": service_port, "serviceProbe": {"tcp": {}},
                "serviceAddress": self.service_address.map(|address| address.to_string()).unwrap_or_default(),
                "protocol": self.flags.protocol.as_deref().unwrap_or("tcp"),
            }]);
        } else if let Some((host, public_port)) = self.advertised() {
            let advertised = json!({"address": host, "port": public_port});
            networking["listeners"] =
                json!([{"type": "ZoneIngress", "address": self.address, "port": port, "advertised": advertised}]);
        } else {
            networking["listeners"] = json!([{"type": "ZoneEgress", "address": self.address, "port": port}]);
        }
        networking
    }
}

/// A port on the IPv4 loopback address.
pub(super) fn local(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

/// Selects by labels, because resources from other control planes have hashed names.
fn outbound(flag: &OutboundFlag) -> Value {
    let name = &flag.service;
    let (kind, labels) = match flag.location.as_deref() {
        None => ("MeshService", json!({DISPLAY_NAME: name, ORIGIN: ORIGIN_ZONE})),
        Some("any") => ("MeshMultiZoneService", json!({DISPLAY_NAME: name})),
        Some("external") => ("MeshExternalService", json!({DISPLAY_NAME: name})),
        Some(zone) => match name.split_once('.') {
            Some((name, namespace)) => ("MeshService", json!({DISPLAY_NAME: name, NAMESPACE: namespace, ZONE: zone})),
            None => ("MeshService", json!({DISPLAY_NAME: name, ZONE: zone})),
        },
    };
    json!({"port": flag.local_port, "backendRef": {"kind": kind, "labels": labels, "port": flag.port}})
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::settings::flags::{Cli, Command};

    fn proxy(role: &str, flags: &str) -> JoinedProxy {
        let cli = Cli::try_parse_from(format!("kuma-dp join - {flags}").split_whitespace()).unwrap();
        let Command::Join(flags) = cli.command else { panic!("not join") };
        let mesh = "default".to_owned();
        JoinedProxy {
            name: flags.name.unwrap_or("vm-1".to_owned()),
            grant: match role {
                "ingress" => JoinGrant::ZoneIngress { mesh, replica: false },
                "egress" => JoinGrant::ZoneEgress { mesh },
                workload => JoinGrant::Workload { mesh, workload: workload.to_owned() },
            },
            flags: flags.proxy,
            address: [10, 0, 0, 1].into(),
            service_address: Some(Ipv4Addr::LOCALHOST.into()),
            admin_port: 9901,
            readiness_port: 9902,
            ssh_ports: BTreeSet::new(),
            envoy: PathBuf::new(),
        }
    }

    #[test]
    fn the_port_follows_from_the_token_and_the_flags() {
        for (role, flags, port) in [
            ("web", "--outbound 1=a:80 --outbound 2=a@west:80 --outbound 3=a@any:80", None),
            ("web", "--service-port 8081", Some(8080)),
            ("web", "--service-port 8080", Some(18080)),
            ("web", "--service-port 8081 --transparent-proxy", Some(8081)),
            ("web", "--service-port 8081 --port 80", Some(80)),
            ("ingress", "--advertised-address east.example:443", Some(10001)),
            ("egress", "", Some(10002)),
        ] {
            let proxy = proxy(role, flags);
            proxy.check().unwrap();
            assert_eq!(proxy.port(), port, "{flags}");
        }
    }

    #[test]
    fn contradictions_are_refused() {
        for (role, flags, error) in [
            ("web", "--port 80", "--port needs --service-port"),
            ("web", "--replica", "token for a zone ingress"),
            ("web", "--name Web_1", "--name"),
            ("web", "--service-port 81 --outbound 81=a:80", "port 81 would be used twice"),
            ("web", "--outbound 1=a:80 --outbound 2=a:80", "a:80 is given twice"),
            ("ingress", "--service-port 80", "token for a workload"),
            ("ingress", "--advertised-address 0.0.0.0", "advertised.address"),
        ] {
            let found = proxy(role, flags).check().unwrap_err().to_string();
            assert!(found.contains(error), "{flags}: {found}");
        }
    }
}
