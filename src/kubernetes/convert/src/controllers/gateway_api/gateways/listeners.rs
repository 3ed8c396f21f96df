//! Which listeners of a Gateway and its ListenerSets count, and which routes they take. No Secret has a say in that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::Labels;
use model::kinds::data_source::NamedSecret;
use model::kinds::mesh_gateway::{GatewayConf, GatewayListener, GatewayProtocol, GatewayTls, GatewayTlsMode, hostname};
use serde_json::json;

use super::super::conditions::{ReferenceError, refuse_fields};
use super::super::route_objects::{GATEWAY_GROUP, GatewayRouteKind, HttpRouteView, ParentObject};
use super::names::name_mesh_gateway;
use super::objects::{GatewayView, ListenerSpec, ListenerTlsSpec, ObjectRef};
use crate::annotations::mesh_of;
use crate::objects::{ObjectMeta, stored_len};

/// In bytes. The MeshGateway must stay small enough to be stored, or one ListenerSet could block all its changes.
const LISTENERS_LEN_MAX: usize = 300 << 10;
/// The bytes that a listener gains later for each of its Secrets, and for the annotations of the Gateway.
const ADDED_FIELD_LEN: usize = 100;

/// A Gateway with its ListenerSets.
#[derive(Clone, Debug)]
pub struct GatewayLayout {
    pub gateway: Arc<GatewayView>,
    pub mesh: String,
    /// The Gateway itself, and then the ListenerSets in their order of precedence.
    pub parents: Vec<(Arc<GatewayView>, Arc<ListenerParent>)>,
}

/// All that routes depend on in a Gateway or ListenerSet.
#[derive(Debug, PartialEq, Eq)]
pub struct ListenerParent {
    kind: String,
    /// Its namespace and name.
    pub id: (String, String),
    /// Those of its Gateway.
    pub gateway: (String, String),
    pub(in crate::controllers::gateway_api) mesh: String,
    /// The error says why a ListenerSet may not attach.
    pub(super) listeners: Result<Vec<Listener>, ReferenceError>,
}

#[derive(Debug, PartialEq, Eq)]
pub(in crate::controllers::gateway_api) struct Listener {
    pub(super) spec: ListenerSpec,
    /// Its name in the MeshGateway.
    pub(in crate::controllers::gateway_api) section: String,
    /// Its certificates still have the names in `spec`. The error says why it is left out.
    pub(super) converted: Result<GatewayListener, ReferenceError>,
    /// Takes the place of an invalid listener and serves nothing, so that no other one gets the clients of its hostname.
    pub(super) placeholder: Option<GatewayListener>,
}

impl GatewayLayout {
    /// `find_labels` returns those of a namespace. The proxy itself listens on `reserved_ports`.
    pub fn new<'a>(
        gateway: &Arc<GatewayView>,
        mut sets: Vec<&Arc<GatewayView>>,
        reserved_ports: &[u16],
        find_labels: impl Fn(&str) -> &'a Labels,
    ) -> Self {
        let own = &gateway.metadata;
        let mesh = mesh_of(&own.labels, find_labels(&own.namespace)).to_owned();
        sets.sort_by_key(|it| (&it.metadata.creation_timestamp, &it.metadata.namespace, &it.metadata.name));
        let mut claims = Claims { reserved_ports, ..Claims::default() };
        let parents = [gateway].into_iter().chain(sets).map(|object| {
            let ObjectMeta { namespace, name, .. } = &object.metadata;
            let suffix = if Arc::ptr_eq(object, gateway) {
                Ok(String::new())
            } else if gateway.spec.allowed_listeners.namespaces.admit(
                "None",
                *namespace == own.namespace,
                find_labels(namespace),
            ) {
                refuse_fields("spec", &object.spec.other).map(|()| format!(".{name}.{namespace}"))
            } else {
                Err(ReferenceError::new(
                    "NotAllowed",
                    "spec.allowedListeners of the Gateway does not include the namespace of the ListenerSet",
                ))
            };
            let parent = ListenerParent {
                kind: object.kind.clone(),
                id: (namespace.clone(), name.clone()),
                gateway: (own.namespace.clone(), own.name.clone()),
                mesh: mesh.clone(),
                listeners: suffix
                    .map(|suffix| object.spec.listeners.iter().map(|it| claims.add(it, &suffix)).collect()),
            };
            (Arc::clone(object), Arc::new(parent))
        });
        Self { gateway: Arc::clone(gateway), parents: parents.collect(), mesh }
    }
}

/// What earlier listeners use. They win, so that a mistake in a new listener does not close one that works.
#[derive(Default)]
struct Claims<'a> {
    reserved_ports: &'a [u16],
    /// `TLS` also stands for `HTTPS`.
    protocols: BTreeMap<u16, GatewayProtocol>,
    hostnames: BTreeSet<(u16, String)>,
    sections: BTreeSet<String>,
    /// An upper bound for their size in the MeshGateway, in bytes.
    len: usize,
}

impl Claims<'_> {
    fn add(&mut self, spec: &ListenerSpec, suffix: &str) -> Listener {
        let section = format!("{}{suffix}", spec.name);
        let (converted, placeholder) = match convert(spec, &section) {
            Ok(listener) => (self.claim(listener), None),
            Err(error) => (Err(error), build_placeholder(spec, &section).and_then(|it| self.claim(it)).ok()),
        };
        Listener { converted, placeholder, spec: spec.clone(), section }
    }

    fn claim(&mut self, listener: GatewayListener) -> Result<GatewayListener, ReferenceError> {
        let port = listener.port;
        let protocol = if listener.uses_tls() { GatewayProtocol::Tls } else { listener.protocol.clone() };
        let secrets = listener.terminated_tls().map_or(0, |tls| tls.certificates.len() + 1);
        let len = self.len + stored_len(&json!(listener)) + (secrets + 1) * ADDED_FIELD_LEN;
        let (reason, message) = if len > LISTENERS_LEN_MAX {
            ("TooManyListeners", "the Gateway has no room for this listener: use another Gateway".to_owned())
        } else if self.reserved_ports.contains(&port) {
            ("PortUnavailable", format!("the proxy itself uses port {port}: choose another one"))
        } else if !self.sections.insert(listener.section_name()) {
            ("UnsupportedValue", format!("another listener has the full name {}: rename it", listener.section_name()))
        } else if *self.protocols.entry(port).or_insert(protocol.clone()) != protocol {
            ("ProtocolConflict", format!("an earlier listener has another protocol on port {port}"))
        } else if !self.hostnames.insert((port, listener.hostname().to_owned())) {
            ("HostnameConflict", format!("an earlier listener has the same hostname on port {port}"))
        } else {
            self.len = len;
            return Ok(listener);
        };
        Err(ReferenceError::new(reason, message))
    }
}

fn read_protocol(spec: &ListenerSpec) -> Option<(GatewayProtocol, &'static [GatewayRouteKind])> {
    use GatewayRouteKind::{Grpc, Http, Tcp, Tls};
    match &*spec.protocol {
        "HTTP" => Some((GatewayProtocol::Http, &[Http, Grpc])),
        "HTTPS" => Some((GatewayProtocol::Https, &[Http, Grpc])),
        "TLS" => Some((GatewayProtocol::Tls, &[Tls])),
        "TCP" => Some((GatewayProtocol::Tcp, &[Tcp])),
        _ => None,
    }
}

fn convert(spec: &ListenerSpec, section: &str) -> Result<GatewayListener, ReferenceError> {
    let (protocol, _) = read_protocol(spec)
        .ok_or_else(|| ReferenceError::new("UnsupportedProtocol", "protocol: must be HTTP, HTTPS, TLS or TCP"))?;
    refuse_fields("listener", &spec.other)?;
    let tls = spec.tls.as_ref().map(|tls| {
        refuse_fields("tls", &tls.other).and(refuse_fields("tls.options", &tls.options))?;
        let certificates = tls.certificate_refs.iter().map(|it| NamedSecret::new(&it.name)).collect();
        match tls.mode.as_deref() {
            None | Some("Terminate") => Ok(GatewayTls { certificates, ..GatewayTls::default() }),
            Some("Passthrough") => Ok(GatewayTls { mode: Some(GatewayTlsMode::Passthrough), ..GatewayTls::default() }),
            Some(_) => Err(ReferenceError::unsupported("tls.mode: must be Terminate or Passthrough")),
        }
    });
    let listener = GatewayListener {
        name: Some(section.to_owned()),
        port: spec.port,
        protocol,
        hostname: spec.hostname.clone(),
        tls: tls.transpose()?,
        proxy_protocol: false,
        trusted_hops: 0,
        trusted_proxies: Vec::new(),
        resources: None,
    };
    let violations = GatewayConf { listeners: vec![listener.clone()], ..GatewayConf::default() }.violations();
    violations
        .into_result()
        .map_err(|why| ReferenceError::unsupported(why.to_string().replace("listeners[0].", "")))?;
    Ok(listener)
}

fn build_placeholder(spec: &ListenerSpec, section: &str) -> Result<GatewayListener, ReferenceError> {
    let mut bare = ListenerSpec { tls: None, other: Default::default(), ..spec.clone() };
    if ["HTTPS", "TLS"].contains(&&*spec.protocol) {
        bare.protocol = "TLS".to_owned();
        bare.tls = Some(ListenerTlsSpec { mode: Some("Passthrough".to_owned()), ..ListenerTlsSpec::default() });
    }
    convert(&bare, section)
}

fn names_kind(reference: &ObjectRef, kind: GatewayRouteKind) -> bool {
    reference.group.as_deref().is_none_or(|group| group == GATEWAY_GROUP)
        && reference.kind.as_deref() == Some(kind.name())
}

impl Listener {
    pub(in crate::controllers::gateway_api) fn terminates_tls(&self) -> bool {
        self.converted.as_ref().is_ok_and(|it| it.terminated_tls().is_some())
    }

    /// The kinds of routes that it takes.
    pub(super) fn list_kinds(&self) -> impl Iterator<Item = GatewayRouteKind> {
        let allowed = &self.spec.allowed_routes.kinds;
        let possible = read_protocol(&self.spec).into_iter().flat_map(|(_, kinds)| kinds).copied();
        possible.filter(|kind| allowed.is_empty() || allowed.iter().any(|it| names_kind(it, *kind)))
    }

    pub(super) fn find_invalid_kind(&self) -> Option<ReferenceError> {
        let index =
            self.spec.allowed_routes.kinds.iter().position(|it| !self.list_kinds().any(|kind| names_kind(it, kind)))?;
        let message =
            format!("allowedRoutes.kinds[{index}]: is not supported with the protocol {}", self.spec.protocol);
        Some(ReferenceError::new("InvalidRouteKinds", message))
    }
}

impl ListenerParent {
    /// Whether a route of this namespace means it.
    pub fn is_named(&self, reference: &ParentObject, route_namespace: &str) -> bool {
        reference.resolve(route_namespace) == Some((&self.kind, &self.id.0, &self.id.1))
    }

    pub fn name_mesh_gateway(&self) -> String {
        name_mesh_gateway(&self.gateway.0, &self.gateway.1)
    }

    /// The listeners that a route attaches to by `reference`. Fails if there is none.
    pub(in crate::controllers::gateway_api) fn select_listeners(
        &self,
        route: &HttpRouteView,
        reference: &ParentObject,
        namespace_labels: &Labels,
    ) -> Result<Vec<&Listener>, ReferenceError> {
        refuse_fields("parentRef", &reference.other)?;
        let all = self.listeners.as_ref().map_err(|why| ReferenceError::new("NoMatchingParent", &why.message))?;
        let mut left = Vec::from_iter(all);
        let mut keep = |reason, what: &str, is_kept: &dyn Fn(&Listener) -> bool| {
            left.retain(|it| is_kept(it));
            let message = || format!("{} \"{}/{}\" has no {what}", self.kind, self.id.0, self.id.1);
            if left.is_empty() { Err(ReferenceError::new(reason, message())) } else { Ok(()) }
        };
        keep("NoMatchingParent", "listener with the sectionName and port of the parentRef", &|it| {
            reference.section_name.as_ref().is_none_or(|name| *name == it.spec.name)
                && reference.port.is_none_or(|port| port == it.spec.port)
        })?;
        keep("NotAllowedByListeners", "listener for this kind of route", &|it| {
            it.list_kinds().any(|kind| kind == route.kind)
        })?;
        keep("NotAllowedByListeners", "listener whose allowedRoutes include this namespace", &|it| {
            it.spec.allowed_routes.namespaces.admit("Same", route.metadata.namespace == self.id.0, namespace_labels)
        })?;
        keep("NoMatchingListenerHostname", "listener for spec.hostnames", &|it| {
            let own = it.spec.hostname.as_deref().unwrap_or(hostname::ANY);
            let wanted = &route.spec.hostnames;
            wanted.is_empty() || wanted.iter().any(|name| hostname::intersect(name, own).is_some())
        })?;
        keep("NoMatchingParent", "valid listener for this route, see its status", &|it| it.converted.is_ok())?;
        Ok(left)
    }
}
