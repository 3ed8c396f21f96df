//! Finds the certificates, instances and routes of gateways that have no effect.

use std::sync::Arc;

use identity::gateway_certificate::GatewayCertificateError;
use model::FaultReason::{AcmeFailed, InvalidCertificate, MissingSecret, UnresolvedReference};
use model::kinds::dataplane::ProxyRole;
use model::kinds::mesh_gateway::MeshGateway;
use model::labels::NAMESPACE;
use model::registry::{ROUTES, SECRET};
use model::{Fault, input};
use policy::Shadow;
use policy::warnings::list_route_mistakes;

use crate::view::{DataplaneEntry, GatewayEntry, MeshView};

pub(super) fn check(view: &MeshView, dataplanes: &[&Arc<DataplaneEntry>], found: &mut Vec<Fault>) {
    found.extend(dataplanes.iter().filter_map(|entry| find_missing_gateway(view, entry)));
    for gateway in view.gateways() {
        let instance = view.list_instances(gateway).next();
        // One of the global control plane may be meant for other zones.
        if instance.is_none() && !gateway.resource.is_local() {
            continue;
        }
        check_secrets(view, gateway, found);
        let Some(instance) = instance else { continue };
        for all in ROUTES.into_iter().filter_map(|kind| view.policies().rules_for(kind)) {
            found.extend(list_route_mistakes(
                &gateway.spec.conf,
                &all.rules(&instance.subject, Shadow::Excluded).policies,
            ));
        }
    }
}

fn check_secrets(view: &MeshView, gateway: &GatewayEntry, found: &mut Vec<Fault>) {
    let key = &gateway.resource.key;
    let written = gateway.resource.spec::<MeshGateway>();
    let ordered = written.map(|spec| spec.conf.list_acme_certificates(&gateway.status)).unwrap_or_default();
    let of_certificates = gateway.certificates.iter().filter_map(|(name, it)| Some((name, it.as_ref().err()?)));
    let of_cas = gateway.client_cas.iter().filter_map(|(name, it)| Some((name, it.as_ref().err()?)));
    for (name, why) in of_certificates.chain(of_cas) {
        let reason = if *why == GatewayCertificateError::Missing { MissingSecret } else { InvalidCertificate };
        let next = match reason {
            MissingSecret if ordered.contains_key(name.as_str()) => {
                " yet; the control plane orders it by ACME while an instance is connected".to_owned()
            }
            MissingSecret => suggest_secret(view, name),
            _ => String::new(),
        };
        found.push(Fault::new(key, reason, format!("TLS handshakes fail, because the Secret {name:?} {why}{next}")));
    }
    for (name, why) in &gateway.status.acme_errors {
        found.push(Fault::new(key, AcmeFailed, format!("no new certificate for the Secret {name:?}: {why}")));
    }
}

/// Only Secrets with a certificate are suggested, because the readers of faults may not list Secrets.
fn suggest_secret(view: &MeshView, name: &str) -> String {
    let has_certificate = |name: &&str| {
        view.usable_secret(name).is_some_and(|it| text_files::decode_lossy(it.bytes()).contains("BEGIN CERTIFICATE"))
    };
    let known = view.list_kind(SECRET).map(|it| &*it.key.name).filter(|it| *it != name).filter(has_certificate);
    input::did_you_mean(input::nearest(name, known))
}

fn find_missing_gateway(view: &MeshView, entry: &DataplaneEntry) -> Option<Fault> {
    let (ProxyRole::Gateway(name), None) = (entry.role(), &entry.gateway) else { return None };
    let detail = match entry.labels.get(NAMESPACE) {
        Some(namespace) => format!(" with the instanceNamespace {namespace:?}"),
        None => input::did_you_mean(input::nearest(name, view.gateways().map(|gateway| gateway.name()))),
    };
    let message = format!("it has no listeners, because there is no MeshGateway {name:?}{detail}");
    Some(Fault::new(&entry.resource.key, UnresolvedReference, message))
}
