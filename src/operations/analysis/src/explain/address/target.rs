//! Reads the destination of a request: a port of a service, an IP address, the name of a Pod, or a host outside the mesh.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::Kri;
use model::labels::{IS_HEADLESS_SERVICE, SERVICE_NAME};
use xds::view::{Destination, Details, Port};

use super::chains::ClientProtocol;
use crate::explain::generated::{Configured, host_port};
use crate::explain::names::{ExplainError, ambiguous, cluster_names, describe_port, find_service};

/// What a request is sent to.
pub(in crate::explain) enum Target<'a> {
    Service(&'a Destination, &'a Port),
    Address(CalledAddress),
}

/// A destination without an outbound.
pub(in crate::explain) struct CalledAddress {
    pub(super) host: String,
    /// `None` for a host outside the mesh: only the caller can resolve it.
    pub(super) ip: Option<IpAddr>,
    pub(super) port: u16,
    pub(super) protocol: ClientProtocol,
}

impl<'a> Target<'a> {
    /// A host outside the mesh needs a scheme. Otherwise a misspelled service would be explained as an allowed passthrough.
    pub(in crate::explain) fn find(proxy: &Configured<'a>, to: &str) -> Result<Self, ExplainError> {
        let invalid = |expected: &str| ExplainError::Invalid(format!("to: expected {expected}, got {to:?}"));
        let (scheme, rest) = to.trim_end_matches('/').split_once("://").unwrap_or(("", to));
        let with_port = rest.rsplit_once(':').filter(|(host, _)| !host.contains(':') || host.ends_with(']'));
        let (host, section) = with_port.unwrap_or((rest, ""));
        let (protocol, default_port) = match scheme {
            _ if rest.contains('/') => return Err(invalid("no path (it is a parameter of its own)")),
            "" if section == "443" => (ClientProtocol::Tls, ""),
            "" => (ClientProtocol::Http, ""),
            "http" => (ClientProtocol::Http, "80"),
            "https" | "tls" => (ClientProtocol::Tls, "443"),
            "tcp" => (ClientProtocol::Tcp, ""),
            _ => return Err(invalid("the scheme http, https, tls or tcp")),
        };
        let host = host.trim_matches(['[', ']']);
        let section = if section.is_empty() { default_port } else { section };
        let named = |name: &str| {
            Self::service(proxy, &if section.is_empty() { name.to_owned() } else { format!("{name}:{section}") })
        };
        let ip = match (host.parse().ok(), find_service(proxy.facts.view, proxy.entry, host)) {
            (Some(ip), _) => Some(ip),
            (None, Err(ExplainError::NotFound(why))) => match pod_address(proxy, host)? {
                None if host.trim_end_matches(".cluster.local").ends_with(".svc") => {
                    return Err(ExplainError::NotFound(format!(
                        "{why}; for a Service outside the mesh, give its IP address"
                    )));
                }
                None if !may_be_outside(host) => return Err(ExplainError::NotFound(why)),
                None if scheme.is_empty() => {
                    let remedy = "for a host outside the mesh, begin with https://, http:// or tcp://";
                    return Err(ExplainError::NotFound(format!("{why}; {remedy}")));
                }
                ip => ip,
            },
            (None, _) => return named(host),
        };
        if ip.is_some_and(|ip: IpAddr| ip.is_loopback()) && services_at(proxy, ip).next().is_none() {
            return Err(invalid("the name of the service instead of a loopback address"));
        }
        for service in services_at(proxy, ip) {
            let has_listener = |port: &Port| proxy.has_listener(&service.port_kri(port).to_string());
            if !is_headless(service) || service.port(section).is_some_and(has_listener) {
                return named(&service.kri.to_string());
            }
        }
        let port = section.parse().ok().filter(|port| *port > 0);
        let port = port.ok_or_else(|| invalid(&format!("a port, as in {}", host_port(host, 8080))))?;
        Ok(Self::Address(CalledAddress { host: host.to_ascii_lowercase(), ip, port, protocol }))
    }

    fn service(proxy: &Configured<'a>, name: &str) -> Result<Self, ExplainError> {
        match find_service(proxy.facts.view, proxy.entry, name)? {
            (service, [port]) => Ok(Self::Service(service, port)),
            (service, ports) => Err(ambiguous(name, ports.iter().map(|port| describe_port(service, port).name))),
        }
    }
}

fn may_be_outside(host: &str) -> bool {
    host.contains('.')
        && !host.contains('@')
        && ![".cluster.local", ".mesh.local"].iter().any(|end| host.ends_with(end))
}

fn is_headless(service: &Destination) -> bool {
    service.is_local && service.labels.get(IS_HEADLESS_SERVICE).is_some_and(|label| label == "true")
}

fn services_at<'a>(proxy: &Configured<'a>, ip: Option<IpAddr>) -> impl Iterator<Item = &'a Destination> + use<'a> {
    let has_it = move |vip: &String| vip.parse().is_ok_and(|own| Some(own) == ip);
    proxy.facts.view.destinations().map(|it| &**it).filter(move |it| it.vips.iter().any(has_it))
}

/// The address for the name of a headless Service, or for `POD.SERVICE`.
fn pod_address(proxy: &Configured<'_>, host: &str) -> Result<Option<IpAddr>, ExplainError> {
    let view = proxy.facts.view;
    let own = Kri::from_resource(&proxy.entry.resource).namespace;
    let pods = view.destinations().filter(|it| is_headless(it)).filter_map(|service| {
        let Details::Service { selector, .. } = &service.details else { return None };
        let entry = view.dataplane(&selector.dataplane_ref.as_ref()?.name)?;
        let namespace = &service.kri.namespace;
        let of_service = service.labels.get(SERVICE_NAME)?;
        let of_pod = format!("{}.{of_service}", Kri::from_resource(&entry.resource).name);
        let is_meant = |name: &str| {
            *namespace == own && name == host || cluster_names(name, namespace).iter().any(|it| it == host)
        };
        let address: IpAddr = entry.spec.address().parse().ok()?;
        (is_meant(of_service) || is_meant(&of_pod)).then(|| (format!("{of_pod}.{namespace}"), address))
    });
    let pods: BTreeMap<_, _> = pods.collect();
    if pods.len() > 1 { Err(ambiguous(host, pods.into_keys())) } else { Ok(pods.into_values().next()) }
}
