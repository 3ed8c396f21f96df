//! A Gateway as a MeshGateway.

use std::collections::{BTreeMap, BTreeSet};

use base64::prelude::{BASE64_STANDARD, Engine};
use model::kinds::mesh_gateway::{ClientValidation, ClientValidationMode, GatewayConf, GatewayTls, MeshGateway};
use model::{Labels, labels, registry};
use serde_json::{Value, json};

use super::super::conditions::{ReferenceError, refuse_fields};
use super::annotations;
use super::certificates::{CertificateFacts, SecretCopies};
use super::class::GatewayClassView;
use super::infrastructure::{self, GatewayPodSettings, InfrastructureKind};
use super::listeners::{GatewayLayout, Listener};
use super::names::name_mesh_gateway;
use super::objects::GatewayView;
use super::parameters;
use super::sources::SourceObject;
use crate::controllers::dataplane::DataplaneSettings;
use crate::controllers::derived::{DerivedObject, set_managed};

/// What should exist for a Gateway.
pub struct ConvertedGateway {
    pub mesh_gateway: DerivedObject,
    /// The Secrets of the MeshGateway in PEM, by name.
    pub secrets: BTreeMap<String, String>,
    /// The objects that these and the parameters come from. The result counts only if all of them had been read.
    pub sources: BTreeSet<SourceObject>,
    /// In the order of their creation. Empty if the Gateway is not accepted: those that exist then stay as they are.
    pub infrastructure: Vec<(InfrastructureKind, Value)>,
    pub(super) refusal: Option<ReferenceError>,
    /// What is wrong with the client certificate for backends.
    pub(super) unresolved: Option<ReferenceError>,
    /// For each parent of the layout, those of each listener.
    pub(super) listeners: Vec<Vec<ListenerErrors>>,
}

/// Why the conditions of a listener are false.
pub(super) struct ListenerErrors {
    pub(super) refusal: Option<ReferenceError>,
    pub(super) unresolved: Option<ReferenceError>,
    /// Why it serves no client.
    pub(super) closed: Option<ReferenceError>,
}

/// Converts the valid listeners, also those of a Gateway that is not accepted: its Pods may be running.
pub fn convert_gateway(
    layout: &GatewayLayout,
    class: Option<&GatewayClassView>,
    facts: CertificateFacts<'_>,
    pods: &GatewayPodSettings,
    settings: &DataplaneSettings,
) -> ConvertedGateway {
    let GatewayLayout { gateway, mesh, parents } = layout;
    let name = name_mesh_gateway(&gateway.metadata.namespace, &gateway.metadata.name);
    let secrets = SecretCopies { facts, gateway: [mesh, &name], copies: BTreeMap::new(), used: BTreeSet::new() };
    let mut builder = ConfBuilder { gateway, secrets, conf: GatewayConf::default() };
    let listeners = Vec::from_iter(parents.iter().map(|(object, parent)| {
        Vec::from_iter(parent.listeners.iter().flatten().map(|it| builder.add_listener(object, it)))
    }));
    let unresolved = builder.add_backend_certificate();
    let infrastructure = annotations::apply(&gateway.metadata.annotations, &mut builder.conf).and_then(|()| {
        class.and_then(GatewayClassView::find_error).map_or(Ok(()), Err)?;
        refuse_fields("spec", &gateway.spec.other)?;
        if gateway.spec.default_scope.as_ref().is_some_and(|scope| scope != "None") {
            return Err(ReferenceError::unsupported("spec.defaultScope: is not supported, give routes a parentRef"));
        }
        if listeners.iter().flatten().all(|it| it.refusal.is_some()) {
            return Err(ReferenceError::new("ListenersNotValid", "no listener is valid"));
        }
        let mut objects = infrastructure::build(gateway, mesh, &builder.conf, pods, &settings.workload_labels)?;
        if let Some(source) = parameters::find_source(gateway)? {
            builder.secrets.used.insert(source.clone());
            parameters::apply(&source, facts.sources, &mut objects)?;
        }
        Ok(objects)
    });
    let ConfBuilder { conf, secrets: SecretCopies { copies: secrets, used: sources, .. }, .. } = builder;
    let mut labels = Labels::from([(labels::GATEWAY.to_owned(), name.clone())]);
    set_managed(&mut labels, mesh);
    let mesh_gateway = DerivedObject {
        kind: registry::MESH_GATEWAY,
        name,
        namespace: settings.system_namespace.clone(),
        mesh: mesh.clone(),
        labels,
        owner: None,
        spec: json!(MeshGateway { instance_namespace: Some(gateway.metadata.namespace.clone()), conf }),
        status: None,
    };
    let refusal = infrastructure.as_ref().err().cloned();
    ConvertedGateway {
        mesh_gateway,
        secrets,
        sources,
        infrastructure: infrastructure.unwrap_or_default(),
        refusal,
        unresolved,
        listeners,
    }
}

impl ConvertedGateway {
    /// The object for an item of `secrets`. It stays in its zone.
    pub fn build_secret(&self, name: &str, pem: &str) -> Value {
        let mut labels = json!(self.mesh_gateway.labels);
        labels[labels::ORIGIN] = labels::ORIGIN_ZONE.into();
        labels[labels::KDS_SYNC] = "disabled".into();
        json!({"apiVersion": "v1", "kind": "Secret", "type": "system.kuma.io/secret",
            "metadata": {"name": name, "labels": labels}, "data": {"value": BASE64_STANDARD.encode(pem)}})
    }
}

struct ConfBuilder<'a> {
    gateway: &'a GatewayView,
    secrets: SecretCopies<'a>,
    conf: GatewayConf,
}

impl ConfBuilder<'_> {
    /// A listener without its Secrets is added too, so that no other one gets the clients of its hostname.
    fn add_listener(&mut self, owner: &GatewayView, listener: &Listener) -> ListenerErrors {
        let mut errors = ListenerErrors { refusal: None, unresolved: None, closed: None };
        match listener.converted.clone() {
            Ok(mut converted) => {
                if listener.terminates_tls() {
                    converted.tls = Some(self.build_tls(owner, listener, &mut errors));
                }
                self.conf.listeners.push(converted);
            }
            Err(error) => {
                self.conf.listeners.extend(listener.placeholder.clone());
                errors.refusal = Some(error);
            }
        }
        let ListenerErrors { refusal, unresolved, closed } = errors;
        ListenerErrors {
            closed: refusal.clone().or(closed),
            unresolved: unresolved.or_else(|| listener.find_invalid_kind()),
            refusal,
        }
    }

    fn build_tls(
        &mut self,
        owner: &GatewayView,
        Listener { spec, .. }: &Listener,
        errors: &mut ListenerErrors,
    ) -> GatewayTls {
        let mut tls = GatewayTls::default();
        for reference in spec.tls.iter().flat_map(|tls| &tls.certificate_refs) {
            let (secret, error) = self.secrets.copy_key_pair(owner, reference, "InvalidCertificateRef");
            tls.certificates.push(secret);
            errors.unresolved = errors.unresolved.take().or(error);
        }
        if !tls.certificates.iter().any(|it| self.secrets.has(it)) {
            errors.closed = Some(ReferenceError::new("Invalid", "it has no valid certificate"));
        }
        if let Some(validation) = self.gateway.spec.tls.frontend.find_validation(spec.port) {
            // An unknown field may restrict the clients.
            let unknown = refuse_fields("spec.tls.frontend", &validation.other).err();
            let references = if unknown.is_some() { &[][..] } else { &validation.ca_certificate_refs };
            let (ca, error) = self.secrets.copy_cas(self.gateway, spec.port, references);
            errors.unresolved = errors.unresolved.take().or(error);
            if !self.secrets.has(&ca) {
                errors.refusal =
                    unknown.or(Some(ReferenceError::new("NoValidCACertificate", "it has no valid CA for clients")));
            }
            let mode = validation.is_insecure().then_some(ClientValidationMode::InsecureAllowAny);
            tls.client_validation = Some(ClientValidation { ca, mode });
        }
        tls
    }

    fn add_backend_certificate(&mut self) -> Option<ReferenceError> {
        let reference = self.gateway.spec.tls.backend.client_certificate_ref.as_ref()?;
        let (secret, error) = self.secrets.copy_key_pair(self.gateway, reference, "InvalidClientCertificateRef");
        self.conf.backend_certificate = Some(secret);
        error
    }
}
