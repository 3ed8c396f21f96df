//! Finds the resources that terms stand for.

use std::net::IpAddr;
use std::sync::Arc;

use api_types::{SearchHit, SearchedResource};
use model::kinds::mesh_service::ServiceEndpoints;
use model::kinds::mesh_zone_address::MeshZoneAddress;
use model::kinds::{dataplane::Dataplane, mesh_trust::MeshTrust};
use model::kri::display_name;
use model::registry::DATAPLANE;
use model::{Kri, Resource, sni};
use xds::view::{Destination, Details};

use super::terms::{SearchTerms, Term};
use crate::explain::spellings;
use crate::policy_field::namespaced_name;

/// How well a term matches.
#[derive(Clone, Copy)]
enum Quality {
    Exact,
    Name,
    /// Only the IP address, the trust domain, or a part of the name.
    Partly,
}

type Found = Option<(Quality, String)>;

/// The term that matches a resource best. Its virtual addresses are those of `zone`. `identity` gives the SPIFFE ID of a Dataplane.
pub fn look_up(
    terms: &SearchTerms,
    resource: &Arc<Resource>,
    zone: &str,
    identity: impl Fn() -> Option<String>,
) -> Option<SearchHit> {
    let kind = resource.key.kind;
    let service = kind.is_destination.then(|| Destination::read(resource).ok()).flatten();
    let service = service.as_ref();
    let id = std::cell::LazyCell::new(identity);
    let hit = |(text, term): &(String, Term)| {
        let (quality, meaning) = match term {
            Term::Address(ip, port) => by_address(resource, service, zone, *ip, *port),
            Term::SpiffeId if kind == DATAPLANE => {
                (*id).as_ref().filter(|id| *id == text).and_then(|_| exact("Its identity"))
            }
            Term::SpiffeId => by_identity(resource, service, text),
            Term::Identifier(kri) => by_identifier(resource, kri),
            Term::ServerName => by_server_name(service?, text),
            Term::Name(name) => by_name(resource, service, name, terms.is_single),
        }?;
        let kri = Kri::from_resource(resource);
        let found = SearchedResource {
            kind: kind.name.to_owned(),
            mesh: kri.mesh.to_string(),
            name: resource.key.name.to_string(),
            display_name: namespaced_name(&kri),
            zone: kri.zone.to_string(),
        };
        // There are many proxies for each service and policy.
        let order =
            [kind.is_destination, kind.is_policy, kind == DATAPLANE].into_iter().take_while(|is| !is).map(|_| 1);
        let rank = 1 + 4 * quality as u8 + order.sum::<u8>();
        Some(SearchHit { term: text.clone(), meaning, resource: Some(found), rank })
    };
    terms.terms.iter().filter_map(hit).min_by_key(|hit| hit.rank)
}

fn exact(meaning: impl Into<String>) -> Found {
    Some((Quality::Exact, meaning.into()))
}

fn by_address(resource: &Resource, service: Option<&Destination>, zone: &str, ip: IpAddr, port: Option<u16>) -> Found {
    let is_ip = |address: &str| address.parse() == Ok(ip);
    if let Some(service) = service {
        if service.vips.iter().any(|vip| is_ip(vip)) {
            return exact(format!("Its virtual address in zone {zone}"));
        }
        if matches!(&service.details, Details::External(spec) if spec.endpoints().iter().any(|it| is_ip(&it.address))) {
            return exact("One of its endpoints");
        }
        let pod = ServiceEndpoints::from_service(resource)?
            .pods
            .iter()
            .find(|pod| pod.without_sidecar && is_ip(&pod.address))?;
        return exact(format!("Its Pod {}, which has no sidecar", pod.name));
    }
    if let Some(zone) = resource.spec::<MeshZoneAddress>() {
        let is_port = port.is_none_or(|port| i64::from(port) == i64::from(zone.port));
        return exact("The address at which other zones call this zone").filter(|_| is_port && is_ip(&zone.address));
    }
    let networking = resource.spec::<Dataplane>()?.networking.as_ref()?;
    let inbounds = networking.inbound.iter().flat_map(|it| {
        let workload = (networking.workload_address(it), it.workload_port(), "The workload behind its inbound");
        [(networking.inbound_address(it), it.port, "Its inbound"), workload]
    });
    let listeners =
        networking.listeners.iter().map(|it| (networking.listener_address(it), it.port, "Its zone listener"));
    let outbounds = networking.outbound.iter().map(|it| (it.listen_address(), it.port, "One of its outbounds"));
    let mut sockets = inbounds.chain(listeners).chain(outbounds);
    match sockets.find(|(address, own, _)| port.map(u32::from) == Some(*own) && is_ip(address)) {
        Some((_, _, meaning)) => exact(meaning),
        None if !is_ip(&networking.address) => None,
        None if port.is_none() => Some((Quality::Name, "Its address".to_owned())),
        None => Some((Quality::Partly, "Its address, with a port that it does not serve".to_owned())),
    }
}

fn by_identity(resource: &Resource, service: Option<&Destination>, id: &str) -> Found {
    if let Some(trust) = resource.spec::<MeshTrust>() {
        let is_domain = id.split('/').nth(2) == Some(trust.trust_domain.as_str());
        return is_domain.then(|| (Quality::Partly, "It has the CAs of this trust domain".to_owned()));
    }
    let is_own = matches!(&service?.details, Details::Service { spiffe_ids, .. } if spiffe_ids.contains(id));
    exact("The identity of its instances").filter(|_| is_own)
}

fn by_identifier(resource: &Resource, kri: &Kri) -> Found {
    if kri.kind != resource.key.kind
        || *kri.name != *display_name(resource)
        || kri.with_section("") != Kri::from_resource(resource)
    {
        return None;
    }
    match &*kri.section {
        "" => exact("Its identifier"),
        port if kri.kind.is_destination => exact(format!("Its port {port}, and the Envoy listener and cluster for it")),
        section => exact(format!("Its section {section}")),
    }
}

fn by_server_name(service: &Destination, name: &str) -> Found {
    let mut ports = service.ports.iter().filter(|_| name.contains(&*service.kri.name));
    let port = ports.find(|port| sni::server_name(&service.port_kri(port)).is_ok_and(|own| own == name))?;
    exact(format!("The TLS server name (SNI) of its port {}", port.number))
}

fn by_name(resource: &Resource, service: Option<&Destination>, name: &str, partly: bool) -> Found {
    let own = display_name(resource);
    let in_cluster = name.strip_suffix(".svc.cluster.local").or(name.strip_suffix(".svc"));
    if let Some(service) = service {
        if service.hostnames.iter().any(|it| it == name)
            || in_cluster.is_some_and(|it| it == namespaced_name(&service.kri))
        {
            return exact("Its hostname");
        }
        if matches!(&service.details, Details::External(spec) if spec.endpoints().iter().any(|it| it.address == name)) {
            return exact("One of its endpoints");
        }
    }
    if resource.spec::<Dataplane>().is_some_and(|spec| spec.address() == name) {
        return exact("Its address");
    }
    if *resource.key.name == *name
        || name.starts_with(own) && spellings(&Kri::from_resource(resource)).iter().any(|it| it == name)
    {
        return Some((Quality::Name, "Its name".to_owned()));
    }
    (partly && resource.key.name.contains(name)).then(|| (Quality::Partly, "A part of its name".to_owned()))
}
