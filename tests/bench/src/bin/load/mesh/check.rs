//! Checks that a proxy has its services and policies. A control plane that leaves something out would look fast.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use envoy_model::Type;
use envoy_types::pb::envoy::config::cluster::v3::Cluster;
use envoy_types::pb::envoy::config::listener::v3::Listener;
use prost::Message;

use super::layout::{Mesh, Profile, address, outbound, service_of, workload};
use super::policies::{LOG_PATH, PATCHED_BUFFER_BYTES, PATCHED_FILTER, ROUTE_PATH, spiffe_id};

/// The name of the inbound listener.
pub(crate) const INBOUND: &str = "self_inbound_dp_main";

/// The name of the listener that gives `kuma-dp` its DNS records.
pub(crate) const AGENT_CONFIG: &str = "system_dynamicconfig";

/// The resources of one proxy, as protobuf. Unless the mesh is patched, JSON works too.
#[derive(Debug, Default)]
pub(crate) struct Sample(pub(crate) BTreeMap<(Type, String), Vec<u8>>);

impl Sample {
    /// Checks the configuration of a Pod, which has `own_address`.
    pub(crate) fn check(&self, mesh: Mesh, pod: usize, own_address: &str) -> Result<()> {
        self.check_listener(mesh, INBOUND, own_address)?;
        self.expect(Type::Listener, INBOUND, "DownstreamTlsContext").context("mTLS is not in effect")?;
        for service in (0..mesh.services).filter(|service| mesh.reaches(pod, *service)) {
            self.check_listener(mesh, &outbound(service), own_address)?;
            self.check_service(mesh, service)?;
            // A real sidecar is the only instance of its service that has a proxy, and so becomes its only endpoint.
            if own_address == address(pod) || service != mesh.service(pod) {
                for instance in (service..mesh.pods).step_by(mesh.services) {
                    self.expect(Type::Endpoint, &outbound(service), &address(instance))?;
                }
            }
        }
        let services = self.names(Type::Listener).filter_map(service_of).count();
        // A route can add one service at each end of the permitted range.
        ensure!(services <= mesh.reachable() + 2, "MeshScope is not in effect: the proxy has {services} services");
        if mesh.profile != Profile::Bare {
            ensure!(self.names(Type::Listener).any(|name| name.contains("prometheus")), "MeshMetric is not in effect");
            for caller in mesh.callers(mesh.service(pod)) {
                self.expect(Type::Listener, INBOUND, &spiffe_id(&workload(caller)))
                    .context("MeshTrafficPermission is not in effect")?;
            }
        }
        Ok(())
    }

    pub(crate) fn names(&self, ty: Type) -> impl Iterator<Item = &str> {
        self.0.keys().filter(move |key| key.0 == ty).map(|key| key.1.as_str())
    }

    fn check_service(&self, mesh: Mesh, service: usize) -> Result<()> {
        let name = &outbound(service);
        self.expect(Type::Cluster, name, "UpstreamTlsContext").context("mTLS is not in effect")?;
        if mesh.has_route(service) {
            for text in [ROUTE_PATH, &format!("_{}_", workload(service + 1))] {
                self.expect(Type::Listener, name, text).context("MeshHTTPRoute is not in effect")?;
            }
        }
        if mesh.profile != Profile::Bare {
            self.expect(Type::Listener, AGENT_CONFIG, &format!("{}.svc.", workload(service)))
                .context("DNS lacks a name")?;
        }
        if mesh.profile == Profile::Patched {
            let limit = Cluster::decode(self.get(Type::Cluster, name)?)?.per_connection_buffer_limit_bytes;
            ensure!(limit.is_some_and(|limit| limit.value == PATCHED_BUFFER_BYTES), "Cluster {name} is not patched");
        }
        Ok(())
    }

    fn check_listener(&self, mesh: Mesh, name: &str, own_address: &str) -> Result<()> {
        let listener = self.get(Type::Listener, name)?;
        if mesh.profile != Profile::Bare {
            for text in [LOG_PATH, own_address] {
                self.expect(Type::Listener, name, text).context("MeshAccessLog is not in effect")?;
            }
            self.expect(Type::Listener, name, "trace.v3.OpenTelemetryConfig").context("MeshTrace is not in effect")?;
        }
        if mesh.profile == Profile::Patched {
            self.expect(Type::Listener, name, PATCHED_FILTER).context("MeshProxyPatch is not in effect")?;
            let limit = Listener::decode(listener)?.per_connection_buffer_limit_bytes;
            ensure!(limit.is_some_and(|limit| limit.value == PATCHED_BUFFER_BYTES), "Listener {name} is not patched");
        }
        Ok(())
    }

    /// A listener includes its filters and routes.
    fn expect(&self, ty: Type, name: &str, text: &str) -> Result<()> {
        let parts = [Type::Filter, Type::Route].into_iter().filter(|_| ty == Type::Listener).flat_map(|part| {
            self.0.range((part, name.to_owned())..).take_while(move |(key, _)| key.0 == part && key.1.starts_with(name))
        });
        let mut bodies = parts.map(|(_, body)| body.as_slice()).chain([self.get(ty, name)?]);
        ensure!(
            bodies.any(|body| memchr::memmem::find(body, text.as_bytes()).is_some()),
            "{ty:?} {name} lacks {text:?}"
        );
        Ok(())
    }

    fn get(&self, ty: Type, name: &str) -> Result<&[u8]> {
        let resource = self.0.get(&(ty, name.to_owned()));
        resource.map(Vec::as_slice).with_context(|| format!("the proxy has no {ty:?} {name}"))
    }
}
