//! MeshTrace: distributed tracing of requests.
//! Resource: Kuma `MeshTrace`. Touches: HttpConnectionManager.tracing of inbounds, outbounds and zone
//! proxies; adds the cluster of the collector.

mod collector;
mod span_names;

use model::kinds::int_or_string::IntOrString;
use model::kinds::mesh_trace::{Sampling, Tag, TraceBackendType, TraceConf};
use model::registry;

use super::{Edit, Part, PolicyPlugin, ProxyTraits, Reads};
use crate::envoy::BoolValue;
use crate::envoy::hcm::HttpConnectionManager;
use crate::envoy::hcm::http_connection_manager::Tracing;
use crate::envoy::types::Percent;
use crate::proxy_config::ProxyVariable;
use crate::resource_set::Origin;
use collector::Tracer;
use envoy_types::pb::envoy::r#type::tracing::v3::{CustomTag, custom_tag};
use span_names::SpanNames;

pub(super) const POLICY: PolicyPlugin = PolicyPlugin {
    kind: registry::MESH_TRACE,
    edits: &[
        (Part::Inbounds, &[Reads::ProxyConf]),
        (Part::Documents, &[Reads::ProxyConf]),
        (Part::Base, &[Reads::ProxyConf]),
        (Part::Outbound, &[Reads::ProxyConf]),
    ],
    edit,
};

fn edit(edit: &mut Edit<'_>) {
    let Some(rules) = &edit.rules.proxy else { return };
    let Some(conf) = edit.unapplied.read::<TraceConf>(&rules.conf, rules.origin.last()) else { return };
    let Some(backend) = conf.backends.as_ref().and_then(|backends| backends.first()) else { return };
    let tracer = match Tracer::for_backend(backend, edit.proxy) {
        Ok(Some(tracer)) => tracer,
        Ok(None) => return,
        Err(why) => return edit.unapplied.blame(rules.origin.last(), &why.to_string()),
    };
    let service = service_name(edit.proxy);
    for listener in edit.set.listeners.values_mut() {
        let suffix = match (listener.origin, &listener.destination) {
            (Origin::Inbound, _) => "_INBOUND".to_owned(),
            (Origin::Outbound, Some(destination)) if destination.kind != registry::MESH_EXTERNAL_SERVICE => {
                format!("_OUTBOUND_{destination}")
            }
            (Origin::Ingress | Origin::Egress, _) => String::new(),
            _ => continue,
        };
        let is_named = edit.proxy.has_named_telemetry && backend.kind != TraceBackendType::Datadog;
        let names = is_named.then(|| SpanNames::for_listener(listener));
        for hcm in listener.hcms_mut() {
            trace(hcm, &conf, &tracer, &service, &suffix, edit.proxy);
            names.iter().zip(&mut hcm.tracing).for_each(|(names, tracing)| names.add_to(tracing));
        }
    }
    // The cluster is added even without traced listeners, as in Kuma.
    if edit.part.has(Origin::MeshTrace) {
        edit.set.add_cluster(tracer.cluster);
    }
}

fn trace(
    hcm: &mut HttpConnectionManager,
    conf: &TraceConf,
    tracer: &Tracer,
    service: &str,
    suffix: &str,
    proxy: &ProxyTraits<'_>,
) {
    let none = Sampling::default();
    let sampling = conf.sampling.as_ref().unwrap_or(&none);
    let percent = |share: &Option<IntOrString>| share.as_ref()?.as_decimal().map(|value| Percent { value });
    hcm.tracing = Some(Tracing {
        overall_sampling: percent(&sampling.overall),
        client_sampling: percent(&sampling.client),
        random_sampling: percent(&sampling.random),
        custom_tags: tags(conf.tags.as_deref().unwrap_or_default(), proxy),
        provider: Some(tracer.provider(service, suffix)),
        spawn_upstream_span: Some(BoolValue { value: false }),
        ..Default::default()
    });
}

/// The configured tags and the default ones.
fn tags(stated: &[Tag], proxy: &ProxyTraits<'_>) -> Vec<CustomTag> {
    let literal = |tag: &str, value: &str| CustomTag {
        tag: tag.to_owned(),
        r#type: Some(custom_tag::Type::Literal(custom_tag::Literal { value: value.to_owned() })),
    };
    let own = stated.iter().filter_map(|tag| match (&tag.literal, &tag.header) {
        (Some(value), _) => Some(literal(&tag.name, value)),
        (None, Some(header)) => Some(CustomTag {
            tag: tag.name.clone(),
            r#type: Some(custom_tag::Type::RequestHeader(custom_tag::Header {
                name: header.name.clone(),
                default_value: header.default.clone().unwrap_or_default(),
            })),
        }),
        (None, None) => None,
    });
    let workload = proxy.value(ProxyVariable::WorkloadKri);
    let kumas = [("kuma.mesh", proxy.mesh), ("kuma.zone", proxy.zone), ("kuma.workload", workload)];
    let missing = |(tag, value): &&(&str, &str)| !value.is_empty() && stated.iter().all(|own| own.name != *tag);
    own.chain(kumas.iter().filter(missing).map(|(tag, value)| literal(tag, value))).collect()
}

fn service_name(proxy: &ProxyTraits<'_>) -> String {
    let is_zone_proxy_only = proxy.inbounds.is_empty() && !proxy.zone_listeners.is_empty();
    let fallback = if is_zone_proxy_only { proxy.name } else { "unknown" };
    proxy.workload_or(fallback).to_owned()
}

#[cfg(test)]
mod tests;
