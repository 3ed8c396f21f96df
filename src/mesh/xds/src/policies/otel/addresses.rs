//! Finds the addresses that a policy sends logs, traces or metrics to.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::kinds::mesh_trace::CollectorUrl;
use model::kinds::otel_backend_ref::OtelBackendRef;
use model::{Kind, Resource, registry};
use policy::Policy;
use serde::Deserialize;

use super::Collector;
use super::mesh_receiver::ReceiverAddress;

/// The policies that name receivers.
pub(crate) const TELEMETRY_KINDS: [Kind; 3] = [registry::MESH_ACCESS_LOG, registry::MESH_METRIC, registry::MESH_TRACE];

/// The addresses in a policy of one of the [`TELEMETRY_KINDS`]. `otel_backends` are those of its mesh.
pub(crate) fn list_addresses(policy: &Policy, otel_backends: &[Arc<Resource>]) -> BTreeSet<ReceiverAddress> {
    let spec = &policy.spec;
    let inbound = spec.rules.iter().map(|rule| rule.conf.value());
    let confs = inbound.chain(spec.to.iter().map(|item| &item.conf)).chain(&spec.default);
    let backends = confs.filter_map(|conf| Backends::deserialize(conf).ok()).flat_map(|conf| conf.backends);
    backends.filter_map(|backend| backend.find_address(otel_backends)).collect()
}

#[derive(Deserialize)]
struct Backends {
    backends: Vec<Backend>,
}

/// The backends of the three kinds that have an address.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all_fields = "camelCase")]
enum Backend {
    OpenTelemetry {
        open_telemetry: OtelExport,
    },
    Tcp {
        tcp: TcpExport,
    },
    Zipkin {
        zipkin: HttpExport,
    },
    Datadog {
        datadog: HttpExport,
    },
    #[serde(other)]
    Local,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct OtelExport {
    backend_ref: Option<OtelBackendRef>,
}

#[derive(Deserialize)]
struct TcpExport {
    address: String,
}

#[derive(Deserialize)]
struct HttpExport {
    url: String,
}

impl Backend {
    fn find_address(self, otel_backends: &[Arc<Resource>]) -> Option<ReceiverAddress> {
        let (host, port) = match self {
            Self::OpenTelemetry { open_telemetry } => {
                Collector::find(otel_backends, &open_telemetry.backend_ref?).map(|it| (it.address, it.port))?
            }
            Self::Tcp { tcp } => {
                let (host, port) = tcp.address.rsplit_once(':')?;
                (host.to_owned(), port.parse().ok()?)
            }
            Self::Zipkin { zipkin: http } | Self::Datadog { datadog: http } => {
                CollectorUrl::parse(&http.url).map(|url| (url.host, url.port)).ok()?
            }
            Self::Local => return None,
        };
        Some(ReceiverAddress { host, port })
    }
}
