//! `preserveSourceAddress`: Envoy connects to the application from the address of the caller.
//!
//! Every redirected inbound connection passes the listener filters of the inbound passthrough, also if another listener then
//! takes it. So one filter there covers all inbounds and all other ports. Envoy keeps a connection pool for each address.

use std::collections::BTreeSet;

use envoy_types::pb::envoy::extensions::filters::listener::original_src::v3::OriginalSrc;
use model::kinds::mesh_metric::MetricConf;
use model::{Fault, registry};

use crate::envoy::listener::{ListenerFilter, listener_filter::ConfigType};
use crate::envoy::pack;
use crate::generators::envoy_builders::{is_any_port, original_dst};
use crate::generators::inbound::InboundListener;
use crate::names::passthrough_inbound;
use crate::proxy_builder::context::ProxyContext;
use crate::resource_set::ResourceSet;

impl ProxyContext<'_> {
    /// The ports whose callers do not keep their addresses; `None` if no caller does. Their connections go to sockets from
    /// which no reply would return.
    pub(super) fn ports_without_source_address(&self) -> Option<Vec<u16>> {
        self.redirection.preserve_source_address.then(|| {
            let mut ports: BTreeSet<_> = self.forwarding_inbounds().map(|inbound| inbound.port).collect();
            ports.extend(self.zone_listeners.iter().map(|listener| listener.port));
            ports.extend(u16::try_from(self.inputs.metadata.admin_port).ok().filter(|port| *port > 0));
            let metrics = self.rules.get(&registry::MESH_METRIC).and_then(|rules| rules.proxy.as_ref());
            let metrics = metrics.and_then(|merged| merged.conf.typed::<MetricConf>().ok());
            ports.extend(metrics.iter().flat_map(|conf| conf.prometheus_ports()));
            ports.into_iter().collect()
        })
    }

    /// Adds the filter to the inbound passthrough. This comes after the policies, which replace that listener.
    pub(in crate::proxy_builder) fn preserve_source_addresses(&self, set: &mut ResourceSet) {
        let Some(other_ports) = self.ports_without_source_address() else { return };
        for version in [4, 6] {
            let Some(passthrough) = set.listeners.get_mut(&passthrough_inbound(version)) else { continue };
            let original_src = ListenerFilter {
                name: "envoy.filters.listener.original_src".to_owned(),
                // No mark: that needs CAP_NET_ADMIN before Linux 5.17.
                config_type: Some(ConfigType::TypedConfig(pack(&OriginalSrc::default()))),
                filter_disabled: is_any_port(&other_ports),
            };
            // First: Envoy skips the remaining filters when an inspector times out, and the PROXY protocol lets a caller
            // choose its address.
            let filters = &mut passthrough.listener.listener_filters;
            filters.retain(|filter| *filter != original_dst());
            filters.splice(0..0, [original_dst(), original_src]);
        }
    }

    /// Reports the inbounds whose application does not see its callers, although the proxy asks for that.
    pub(super) fn source_address_problems(&self) -> impl Iterator<Item = Fault> {
        self.forwarding_inbounds().filter(|_| self.redirection.preserve_source_address).map(|inbound| {
            self.problem(format_args!(
                "preserveSourceAddress has no effect on port {}: remove the serviceAddress {} of its inbound, and let the \
                 application listen on {}",
                inbound.port, inbound.workload_address, inbound.address
            ))
        })
    }

    /// The inbounds whose application has another address, such as 127.0.0.1.
    fn forwarding_inbounds(&self) -> impl Iterator<Item = &InboundListener> {
        self.inbounds.iter().filter(|inbound| inbound.workload_address != inbound.address)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::inspect::to_json;
    use crate::names::passthrough_inbound;
    use crate::proxy_config::ResourceType;
    use crate::test_mesh::{World, dataplane, identity, trust};
    use crate::view::ViewSettings;

    /// The ports for which the filter is disabled; `None` without the filter.
    fn other_ports(world: &mut World, name: &str) -> Option<Vec<Value>> {
        let config = world.config(name);
        assert!(config == world.config_anew(name));
        let listeners = to_json(&config.unwrap()).unwrap().remove(ResourceType::Listener.type_url()).unwrap();
        let filter = &listeners[passthrough_inbound(4)]["listenerFilters"][1];
        let disabled = &filter["filterDisabled"];
        let rules = disabled["orMatch"]["rules"].as_array().cloned().unwrap_or(vec![disabled.clone()]);
        let ports = rules.iter().map(|rule| rule["destinationPortRange"]["start"].clone()).collect();
        (filter["name"] == "envoy.filters.listener.original_src").then_some(ports)
    }

    #[test]
    fn callers_keep_their_addresses_only_on_the_ports_of_an_application_that_asks_for_it() {
        for kubernetes in [false, true] {
            let mut db = dataplane("db", "10.0.0.2");
            let all = [dataplane("web", "10.0.0.1"), db.clone(), identity(), trust("ca")];
            let mut world = World::with_settings(&all, ViewSettings { kubernetes, ..Default::default() });
            let redirect = ["inbound", "outbound"].into_iter().zip([15006, 15001]);
            let redirect: Value = redirect.map(|(key, port)| (key, json!({"enabled": true, "port": port}))).collect();
            let settings = serde_json::from_value(json!({"preserveSourceAddress": true, "redirect": redirect}));
            world.metadata_mut("db").transparent_proxy = Some(settings.unwrap());
            assert_eq!(other_ports(&mut world, "db").unwrap(), [9901]);
            assert_eq!(other_ports(&mut world, "web"), None);

            let backends = json!([{"type": "Prometheus", "prometheus": {"port": 5671}}]);
            world.put(&json!({"type": "MeshMetric", "name": "a", "spec": {"default": {"backends": backends}}}));
            assert_eq!(other_ports(&mut world, "db").unwrap(), [5671, 9901]);

            db["spec"]["networking"]["inbound"][0]["serviceAddress"] = json!("127.0.0.1");
            world.put(&db);
            assert_eq!(other_ports(&mut world, "db").unwrap(), [5671, 8080, 9901]);
            assert!(format!("{:?}", world.config("db").unwrap()).contains("has no effect on port 8080"));
        }
    }
}
