//! The settings of a joined proxy. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use anyhow::{Result, bail, ensure};
use join_client::JoinGrant;
use serde::{Deserialize, Serialize};

use crate::flags::{OutboundFlag, ProxyFlags};

/// The flags of a join, and the facts that it has found. Stored as JSON.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct JoinedProxy {
    pub(crate) name: String,
    pub(crate) grant: JoinGrant,
    pub(crate) flags: ProxyFlags,
    /// Has no meaning without transparent proxying.
    #[serde(default)]
    pub(crate) mode: RedirectMode,
    /// The address of the machine when it joined.
    pub(crate) address: IpAddr,
    /// The loopback address of the application; `None` if it listens only on the address of the machine.
    pub(crate) service_address: Option<IpAddr>,
    /// The same for the ports on which the application was found elsewhere.
    #[serde(default)]
    pub(crate) other_service_addresses: BTreeMap<u16, Option<IpAddr>>,
    pub(crate) admin_port: u16,
    pub(crate) readiness_port: u16,
    /// The ports of the SSH server when the machine joined.
    pub(crate) ssh_ports: BTreeSet<u16>,
    /// Whether Docker ran when the machine joined, so that a container may serve a declared port.
    #[serde(default)]
    pub(crate) has_docker: bool,
    pub(crate) envoy: PathBuf,
}

/// Which traffic transparent proxying redirects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RedirectMode {
    /// The declared ports, and calls to the mesh.
    Declared,
    /// Everything except SSH.
    All,
    /// The machine joined with release 0.2.0 or earlier: everything, or with `--redirect-mesh-only` everything that comes in.
    /// Calls to the addresses of instances have no mTLS, because they may lack a permission.
    #[default]
    Original,
}

impl RedirectMode {
    /// A repeated join keeps the mode unless it changes one of the two flags.
    pub(crate) fn choose(flags: &ProxyFlags, previous: Option<&JoinedProxy>) -> Self {
        let read_flags = |flags: &ProxyFlags| (flags.transparent_proxy, flags.redirect_all, flags.redirect_mesh_only);
        match previous.filter(|previous| read_flags(&previous.flags) == read_flags(flags)) {
            Some(previous) => previous.mode,
            None if flags.redirect_all => Self::All,
            None => Self::Declared,
        }
    }
}

impl JoinedProxy {
    pub(crate) fn mesh(&self) -> &str {
        self.grant.mesh()
    }

    pub(crate) fn workload(&self) -> &str {
        self.grant.workload()
    }

    pub(crate) fn is_ingress(&self) -> bool {
        matches!(self.grant, JoinGrant::ZoneIngress { .. })
    }

    pub(crate) fn has_replica(&self) -> bool {
        let is_default = matches!(self.grant, JoinGrant::ZoneIngress { replica: true, .. });
        self.flags.replica || is_default && !self.flags.no_replica
    }

    /// Whether only the declared ports, and calls to the mesh, are redirected.
    pub(crate) fn redirects_declared(&self) -> bool {
        self.flags.transparent_proxy && self.mode == RedirectMode::Declared
    }

    /// Whether calls to outside addresses bypass the proxy.
    pub(crate) fn redirects_mesh_only(&self) -> bool {
        self.redirects_declared() || self.flags.redirect_mesh_only
    }

    /// Whether calls to the addresses of instances get mTLS.
    pub(crate) fn secures_instance_addresses(&self) -> bool {
        self.flags.transparent_proxy && self.mode != RedirectMode::Original
    }

    /// The ports whose incoming connections are never redirected.
    pub(crate) fn list_excluded_ports(&self) -> BTreeSet<u16> {
        self.flags.exclude_inbound_ports.iter().map(|port| port.get()).chain(self.ssh_ports.iter().copied()).collect()
    }

    /// The port of a zone ingress or egress.
    pub(crate) fn zone_port(&self) -> Option<u16> {
        let default = match self.grant {
            JoinGrant::ZoneIngress { .. } => 10001,
            JoinGrant::ZoneEgress { .. } => 10002,
            JoinGrant::Gateway { .. } | JoinGrant::Workload { .. } | JoinGrant::Zone { .. } => return None,
        };
        Some(self.flags.port.map_or(default, u16::from))
    }

    /// The host and port at which other zones reach an ingress.
    pub(crate) fn advertised(&self) -> Option<(String, u16)> {
        let port = self.zone_port().filter(|_| self.is_ingress())?;
        Some(match &self.flags.advertised_address {
            Some(given) => (given.host.clone(), given.port.map_or(port, u16::from)),
            None => (self.address.to_string(), port),
        })
    }

    /// Refuses flags that contradict the token or each other.
    pub(crate) fn check_flags(&self) -> Result<()> {
        let flags = &self.flags;
        let is_workload = matches!(self.grant, JoinGrant::Workload { .. });
        for (flag, is_given, is_allowed, role) in [
            ("--service-port", !flags.service_port.is_empty(), is_workload, "a workload"),
            ("--dataplane-file", flags.dataplane_file.is_some(), is_workload, "a workload"),
            ("--label", !flags.label.is_empty(), is_workload, "a workload"),
            ("--outbound", !flags.outbound.is_empty(), is_workload, "a workload"),
            ("--transparent-proxy", flags.transparent_proxy, is_workload, "a workload"),
            ("--allow-direct-access", flags.allow_direct_access, is_workload, "a workload"),
            ("--advertised-address", flags.advertised_address.is_some(), self.is_ingress(), "a zone ingress"),
            ("--replica", flags.replica, self.is_ingress(), "a zone ingress"),
            ("--no-replica", flags.no_replica, self.is_ingress(), "a zone ingress"),
        ] {
            ensure!(
                is_allowed || !is_given,
                "{flag} needs a join token for {role}: remove the flag, or use such a token"
            );
        }
        let service_port = ("--service-port", !flags.service_port.is_empty());
        let transparent_proxy = ("--transparent-proxy", flags.transparent_proxy);
        for (flag, is_given, (needed, has_needed)) in [
            ("--protocol", flags.protocol.is_some(), service_port),
            ("--probe", flags.probe.is_some(), service_port),
            ("--role", !flags.role.is_empty(), service_port),
            ("--redirect-all", flags.redirect_all, transparent_proxy),
            ("--redirect-mesh-only", flags.redirect_mesh_only, transparent_proxy),
            ("--exclude-inbound-ports", !flags.exclude_inbound_ports.is_empty(), transparent_proxy),
            ("--exclude-outbound-ports", !flags.exclude_outbound_ports.is_empty(), transparent_proxy),
            ("--preserve-source-address", flags.preserve_source_address, transparent_proxy),
        ] {
            ensure!(has_needed || !is_given, "{flag} needs {needed}");
        }
        if flags.port.is_some() {
            ensure!(self.grant.gateway().is_none(), "--port: a gateway gets its ports from its MeshGateway");
            ensure!(
                !is_workload || !flags.service_port.is_empty(),
                "--port needs --service-port, the port of the application"
            );
            ensure!(
                flags.service_port.len() < 2,
                "--port fits only one --service-port: use --dataplane-file for several"
            );
        }
        let mut destinations = BTreeSet::new();
        for OutboundFlag { service, location, port, .. } in &flags.outbound {
            ensure!(destinations.insert((service, location, port)), "--outbound: {service}:{port} is given twice");
        }
        let mut keys = BTreeSet::new();
        for (key, _) in &flags.label {
            ensure!(keys.insert(key), "--label: {key} is given twice");
        }
        if let Err(violations) = model::names::check_name(&self.name).into_result() {
            bail!("the name {:?} is invalid, set another one with --name: {violations}", self.name);
        }
        Ok(())
    }
}

/// A port on the IPv4 loopback address.
pub(crate) fn local(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}
