//! The MeshGateways of a mesh with their certificates, and their instances.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use identity::gateway_certificate::{GatewayCertificate, GatewayCertificateError, read_certificates};
use model::kinds::data_source::NamedSecret;
use model::kinds::dataplane::{Dataplane, ProxyRole};
use model::kinds::htpasswd::{self, HtpasswdError};
use model::kinds::mesh_external_service::MeshExternalService;
use model::kinds::mesh_gateway::{MeshGateway, MeshGatewayStatus};
use model::kinds::references::Material;
use model::kri::display_name;
use model::labels::{GATEWAY, NAMESPACE, ZONE};
use model::{Kri, Labels, Resource, registry};
use policy::{Policy, PolicyRole};

use super::{DataplaneEntry, UnreadableSpec};
use crate::generators::dataplane::inbounds;
use crate::generators::gateway::as_inbound;
use crate::generators::inbound::InboundListener;
use crate::proxy_config::digest::{InputsHash, digest};
use crate::view::{Destination, MeshView};

/// A parsed MeshGateway.
#[derive(Debug)]
pub struct GatewayEntry {
    pub resource: Arc<Resource>,
    /// See [`MeshGateway::with_route_certificates`].
    pub spec: Arc<MeshGateway>,
    pub status: MeshGatewayStatus,
    /// By the name of the Secret.
    pub certificates: BTreeMap<String, Result<Arc<GatewayCertificate>, GatewayCertificateError>>,
    /// The CAs of clients in PEM, by the name of the Secret.
    pub client_cas: BTreeMap<String, Result<String, GatewayCertificateError>>,
    /// Changes with all that its instances depend on.
    pub(crate) hash: InputsHash,
}

impl GatewayEntry {
    /// Takes the certificates of unchanged Secrets from the view `before`, because checking an RSA key takes milliseconds.
    pub(in crate::view) fn read(
        resource: &Arc<Resource>,
        view: &MeshView,
        before: &MeshView,
    ) -> Result<Self, UnreadableSpec> {
        let spec = resource.spec.shared::<MeshGateway>().ok_or(UnreadableSpec::WrongType(registry::MESH_GATEWAY))?;
        spec.conf.violations().into_result().map_err(UnreadableSpec::Invalid)?;
        let spec = match MeshGateway::with_route_certificates(resource) {
            Some(Cow::Owned(resolved)) => Arc::new(resolved),
            Some(Cow::Borrowed(_)) | None => spec,
        };
        let read = |name| view.usable_secret(name).map(|secret| secret.bytes()).ok_or(GatewayCertificateError::Missing);
        let certificates = BTreeMap::from_iter(spec.conf.list_certificates().map(NamedSecret::name).map(|name| {
            let previous =
                before.gateways.get(&resource.key).filter(|_| before.usable_secret(name) == view.usable_secret(name));
            let known = previous.and_then(|previous| previous.certificates.get(name)).cloned();
            (name.to_owned(), known.unwrap_or_else(|| read(name).and_then(GatewayCertificate::parse).map(Arc::new)))
        }));
        let names = spec.conf.list_client_cas().map(NamedSecret::name);
        let client_cas =
            BTreeMap::from_iter(names.map(|name| (name.to_owned(), read(name).and_then(read_certificates))));
        let status = resource.status::<MeshGatewayStatus>().cloned().unwrap_or_default();
        let hash =
            digest((&resource.key, &resource.meta.labels, resource.spec.json(), &status, &certificates, &client_cas));
        Ok(Self { resource: Arc::clone(resource), spec, status, certificates, client_cas, hash })
    }

    /// Its display name, which its instances have in a label.
    pub fn name(&self) -> &str {
        display_name(&self.resource)
    }

    /// `None` if the Secret cannot be used.
    pub fn certificate(&self, secret: &NamedSecret) -> Option<&GatewayCertificate> {
        self.certificates.get(secret.name())?.as_deref().ok()
    }

    pub(in crate::view) fn reads_secret(&self, name: &str) -> bool {
        self.certificates.contains_key(name) || self.client_cas.contains_key(name)
    }
}

/// The MeshGateway that a proxy runs. One of the zone takes precedence over one of the global control plane.
///
/// A Pod chooses its labels itself, so its namespace decides. Those of a machine must be in its token.
pub fn find_gateway<'a>(
    spec: &Dataplane,
    labels: &Labels,
    gateways: impl Iterator<Item = &'a Arc<Resource>>,
) -> Option<&'a Arc<Resource>> {
    let ProxyRole::Gateway(name) = spec.role(labels) else { return None };
    let admits = |gateway: &Resource| {
        let allowed = gateway.spec::<MeshGateway>().and_then(|it| it.instance_namespace.as_ref());
        gateway.label(ZONE).zip(labels.get(ZONE)).is_none_or(|(own, other)| own == other)
            && labels.get(NAMESPACE).is_none_or(|namespace| allowed == Some(namespace))
    };
    gateways.filter(|it| display_name(it) == name && admits(it)).max_by_key(|it| it.is_local())
}

impl DataplaneEntry {
    pub fn role(&self) -> ProxyRole<'_> {
        self.spec.role(&self.labels)
    }

    /// Finds its MeshGateway.
    pub(in crate::view) fn with_gateway(self, view: &MeshView) -> Self {
        let found = find_gateway(&self.spec, &self.labels, view.gateways().map(|it| &it.resource));
        let Some(gateway) = found.and_then(|it| view.gateways.get(&it.key)) else { return self };
        let subject = Arc::unwrap_or_clone(self.subject).with_gateway_listeners(&gateway.spec.conf.listeners);
        Self { subject: Arc::new(subject), gateway: Some(Arc::clone(gateway)), ..self }
    }

    /// Its inbounds, or the listeners of its gateway as policies see them.
    pub fn list_inbounds(&self) -> Vec<InboundListener> {
        match &self.gateway {
            Some(gateway) => gateway.spec.conf.listeners.iter().map(as_inbound).collect(),
            None => inbounds(&self.spec),
        }
    }
}

impl MeshView {
    /// The valid MeshGateways.
    pub fn gateways(&self) -> impl Iterator<Item = &Arc<GatewayEntry>> {
        self.gateways.values()
    }

    /// The users that the `basicAuth` of a route names, in the format of `htpasswd`.
    pub(crate) fn read_users(&self, route: &Policy, secret: &NamedSecret) -> Result<&str, HtpasswdError> {
        // The Secrets of a mesh are in the system namespace, and the authors of other namespaces have no right to them.
        if route.role != PolicyRole::System {
            return Err(HtpasswdError::OtherNamespace);
        }
        let secret = self.usable_secret(secret.name()).ok_or(HtpasswdError::Missing)?;
        secret
            .material(Material::Users)
            .ok_or_else(|| htpasswd::read(secret.bytes()).err().unwrap_or(HtpasswdError::Empty))
    }

    /// The external service with this port, if the gateway with this name may call it without a zone egress.
    pub fn find_direct_service(&self, port: &Kri, gateway: &str) -> Option<(&Resource, &MeshExternalService)> {
        let resource = self.resource(&self.destination(port)?.key)?;
        let spec = resource.spec::<MeshExternalService>()?;
        spec.is_direct_for(gateway).then_some((resource, spec))
    }

    /// Whether the route of a gateway names a service that selects this proxy.
    pub(crate) fn is_behind_gateway(&self, entry: &DataplaneEntry) -> bool {
        let candidates = self.destinations.candidates(entry.name(), &entry.labels);
        let mut services = candidates.filter_map(|key| self.destinations.get(key));
        services.any(|it| it.selects(entry.name(), &entry.labels) && self.is_published(it))
    }

    /// Whether the route of a gateway names a service, or one of its MeshMultiZoneServices.
    pub(in crate::view) fn is_published(&self, service: &Destination) -> bool {
        let parents = self.list_multi_zone_services(&service.kri).map(|parent| &parent.labels);
        let mut routes =
            [&service.labels].into_iter().chain(parents).flat_map(|labels| self.policies.routes_to(labels));
        routes.any(|route| route.spec.is_gateway_route)
    }

    /// The proxies that run a gateway.
    pub fn list_instances(&self, gateway: &GatewayEntry) -> impl Iterator<Item = &Arc<DataplaneEntry>> {
        let is_instance = |it: &&Arc<DataplaneEntry>| it.gateway.as_ref().is_some_and(|own| own.hash == gateway.hash);
        self.list_claiming(gateway).filter(is_instance)
    }

    /// The proxies that have the name of a gateway in their label.
    pub(in crate::view) fn list_claiming(&self, gateway: &GatewayEntry) -> impl Iterator<Item = &Arc<DataplaneEntry>> {
        let names = self.dataplanes.select(&[(GATEWAY.to_owned(), gateway.name().to_owned())].into());
        names.into_iter().filter_map(|name| self.dataplane(&name))
    }
}
