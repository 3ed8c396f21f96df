//! The flags that set up a joined proxy.

use std::net::IpAddr;
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::str::FromStr;

use clap::{Args, ValueEnum};
use model::kinds::dataplane::{InboundRole, ServiceProbe};
use model::names::{check_name, split_host_port};
use serde::{Deserialize, Serialize};

use super::invalid::InvalidFlag;
use super::service::{ServicePortFlag, parse_label, parse_probe, parse_role, read_service_ports};

/// The flags of `kuma-dp join` that say how the proxy is set up.
#[derive(Debug, Args)]
pub struct JoinFlags {
    /// File with an OpenID Connect token of this machine's platform, if the join token was generated with --issuer
    #[arg(long, value_name = "FILE")]
    pub(crate) platform_token_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) proxy: ProxyFlags,
    /// Remove these flags of the previous join, such as label,probe. With all, only the flags of this command describe the proxy
    #[arg(long, value_name = "FLAGS", value_delimiter = ',', hide_possible_values = true)]
    pub(crate) unset: Vec<StoredFlag>,
    /// Name of the Dataplane, unique in the mesh [default: the host name]
    #[arg(long)]
    pub(crate) name: Option<String>,
    #[command(flatten)]
    pub(crate) state: StateFlags,
    /// Run the proxy in this process, not as a systemd unit. The default without root or systemd
    #[arg(long)]
    pub(crate) foreground: bool,
    /// Run the proxy as a background process, and return when it is ready. For trials: nothing restarts it
    #[arg(long, conflicts_with = "foreground")]
    pub(crate) background: bool,
    /// Existing user that runs the proxy and nothing else [default: a new system user, if one is needed]
    #[arg(long)]
    pub(crate) user: Option<String>,
    /// Path of the Envoy executable [default: envoy]
    #[arg(long, env = "KUMA_DATAPLANE_RUNTIME_BINARY_PATH")]
    pub(crate) binary_path: Option<String>,
    /// Local port of /ready [default: 9902, or the next free one]
    #[arg(long, env = "KUMA_READINESS_PORT")]
    pub(crate) readiness_port: Option<NonZeroU16>,
}

#[cfg(test)]
impl JoinFlags {
    /// Parses flags that are separated by spaces.
    pub(crate) fn parse_line(line: &str) -> Self {
        let command = Self::augment_args(clap::Command::new("join").no_binary_name(true));
        clap::FromArgMatches::from_arg_matches(&command.try_get_matches_from(line.split_whitespace()).unwrap()).unwrap()
    }
}

/// The flags of `join` that describe the proxy. They are stored, so a flag that another one needs may come from an earlier join.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ProxyFlags {
    /// Port on which the application listens, optionally with its protocol; repeatable. Leave it out if the application only
    /// makes calls
    #[arg(long, value_name = "PORT[/PROTOCOL]", value_delimiter = ',')]
    #[serde(deserialize_with = "read_service_ports")]
    pub(crate) service_port: Vec<ServicePortFlag>,
    /// Port at which others call the proxy [default: 8080, or 18080 if that is the service port; the service port with
    /// --transparent-proxy or several ports; 10001 for a zone ingress; 10002 for a zone egress]
    #[arg(long)]
    pub(crate) port: Option<NonZeroU16>,
    /// Protocol of the application [default: tcp]
    #[arg(long, value_parser = ServicePortFlag::PROTOCOLS)]
    pub(crate) protocol: Option<String>,
    /// How to check the application: listening, tcp[:PORT], http:[PORT]/PATH, grpc[:PORT][/SERVICE] or exec:COMMAND. Without a
    /// port, it checks the first service port [default: listening, which does not connect]
    #[arg(long, value_parser = parse_probe)]
    pub(crate) probe: Option<ServiceProbe>,
    /// A role that the first service port has while a probe passes, such as primary=http:8008/primary; repeatable. A MeshService
    /// with the name as its targetPort follows the role
    #[arg(long, value_name = "NAME=PROBE", value_parser = parse_role)]
    pub(crate) role: Vec<InboundRole>,
    /// Label of the Dataplane; repeatable. The join token must allow it
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_label)]
    pub(crate) label: Vec<(String, String)>,
    /// File with the labels, inbounds and outbounds in the format of a Dataplane, instead of these flags. A reload reads it again
    #[arg(long, value_name = "FILE", conflicts_with_all = ["service_port", "port", "label", "outbound"])]
    pub(crate) dataplane_file: Option<PathBuf>,
    /// Join without --transparent-proxy although the application listens on more than loopback. Whoever reaches that port needs
    /// neither mTLS nor a permission
    #[arg(long)]
    pub(crate) allow_direct_access: bool,
    /// IP address at which other proxies reach this machine [default: the one that reaches the control plane]
    #[arg(long)]
    pub(crate) address: Option<IpAddr>,
    /// Where other zones reach this zone ingress, if it is behind NAT or a load balancer
    #[arg(long, value_name = "HOST[:PORT]")]
    pub(crate) advertised_address: Option<AdvertisedAddress>,
    /// Local port for calls to a service; repeatable. SERVICE is NAME in this zone, NAME@ZONE, NAME.NAMESPACE@ZONE on
    /// Kubernetes, NAME@any for a MeshMultiZoneService, or NAME@external for a MeshExternalService
    #[arg(long, value_name = "LOCAL_PORT=SERVICE:PORT", conflicts_with = "transparent_proxy")]
    pub(crate) outbound: Vec<OutboundFlag>,
    /// Redirect the service ports, calls to the mesh and DNS queries to the proxy, so that applications need no change
    #[arg(long)]
    pub(crate) transparent_proxy: bool,
    /// Redirect all TCP traffic of this machine, except connections to its SSH server. A MeshPassthrough needs this
    #[arg(long)]
    pub(crate) redirect_all: bool,
    /// Redirect only the service ports and calls to the mesh. This is the default, unless the machine joined with release 0.2.0
    #[arg(long, conflicts_with = "redirect_all")]
    pub(crate) redirect_mesh_only: bool,
    /// With --redirect-all, more ports of this machine that stay reachable without the proxy
    #[arg(long, value_name = "PORTS", value_delimiter = ',')]
    pub(crate) exclude_inbound_ports: Vec<NonZeroU16>,
    /// Ports of other machines that are called without the proxy
    #[arg(long, value_name = "PORTS", value_delimiter = ',')]
    pub(crate) exclude_outbound_ports: Vec<NonZeroU16>,
    /// Let the application see the addresses of its callers instead of 127.0.0.6. Gives the proxy `CAP_NET_RAW`
    #[arg(long)]
    pub(crate) preserve_source_address: bool,
    /// Serve this zone ingress from an ingress replica on this machine. This is the default in a zone with Raft
    #[arg(long)]
    pub(crate) replica: bool,
    /// Serve this zone ingress directly from the control plane, without an ingress replica
    #[arg(long, conflicts_with = "replica")]
    pub(crate) no_replica: bool,
}

/// A value of `--unset`: a flag that a repeated join keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum StoredFlag {
    All,
    ServicePort,
    Port,
    Protocol,
    Probe,
    Role,
    Label,
    DataplaneFile,
    AllowDirectAccess,
    Address,
    AdvertisedAddress,
    Outbound,
    TransparentProxy,
    RedirectAll,
    RedirectMeshOnly,
    ExcludeInboundPorts,
    ExcludeOutboundPorts,
    PreserveSourceAddress,
    Replica,
    NoReplica,
    BinaryPath,
}

impl std::fmt::Display for StoredFlag {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| write!(formatter, "--{}", value.get_name()))
    }
}

/// Which proxy of the machine is meant.
#[derive(Debug, Args)]
pub struct StateFlags {
    /// Directory with the settings and credentials of the proxy [default: /var/lib/kuma-dp for root, else ~/.kuma-dp]
    #[arg(long)]
    pub state_dir: Option<PathBuf>,
}

/// The value of `--advertised-address`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AdvertisedAddress {
    pub(crate) host: String,
    pub(crate) port: Option<NonZeroU16>,
}

/// A value of `--outbound`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct OutboundFlag {
    pub(crate) local_port: NonZeroU16,
    pub(crate) service: String,
    /// The text after `@`.
    pub(crate) location: Option<String>,
    pub(crate) port: NonZeroU16,
}

impl FromStr for AdvertisedAddress {
    type Err = InvalidFlag;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (host, port) = split_host_port(text).ok_or(InvalidFlag::AdvertisedAddress)?;
        Ok(Self { host, port })
    }
}

impl FromStr for OutboundFlag {
    type Err = InvalidFlag;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (local_port, destination) = text.split_once('=')?;
            let (name, port) = destination.split_once(':')?;
            let (service, location) = name.split_once('@').map_or((name, None), |(name, at)| (name, Some(at)));
            location.iter().chain([&service]).all(|name| check_name(name).is_empty()).then_some(Self {
                local_port: local_port.parse().ok()?,
                service: service.to_owned(),
                location: location.map(str::to_owned),
                port: port.parse().ok()?,
            })
        };
        parse().ok_or(InvalidFlag::Outbound)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_advertised_address_may_have_a_port() {
        for (text, expected) in [
            ("east.example", Some(("east.example", 0))),
            ("10.0.0.1:443", Some(("10.0.0.1", 443))),
            ("fd00::1", Some(("fd00::1", 0))),
            ("[fd00::1]:443", Some(("fd00::1", 443))),
            ("east.example:0", None),
            ("https://east.example:443", None),
        ] {
            let parsed = text.parse::<AdvertisedAddress>().ok();
            assert_eq!(parsed.as_ref().map(|a| (&*a.host, a.port.map_or(0, u16::from))), expected, "{text}");
        }
    }

    #[test]
    fn incomplete_outbounds_are_refused() {
        for text in ["orders:80", "1=orders", "1=:80", "1=orders@:80", "0=orders:80", "1=orders:80@west"] {
            assert!(text.parse::<OutboundFlag>().is_err(), "{text}");
        }
    }
}
