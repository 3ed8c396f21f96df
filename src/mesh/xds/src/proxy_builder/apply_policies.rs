//! From the resources of a part to its bytes: applies policies, patches and guards, removes what is invalid, and encodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Kind, Kri, registry};

use super::call_log;
use super::context::ProxyContext;
use super::inputs::ListenerForm;
use crate::bootstrap::Feature;
use crate::encode::encode;
use crate::generators::outbound::EndpointLabels;
use crate::generators::{admin, direct_access, transparent_proxy};
use crate::mesh_cache::{EdsCluster, EncodedPart, Problems};
use crate::policies::failover::connections::CalledPort;
use crate::policies::mesh_load_balancing_strategy::client_affinity;
use crate::policies::mesh_proxy_patch::Patches;
use crate::policies::{
    self, POLICIES, Part, ProxyTraits, UnappliedPolicies, failover, guards, inbound_passthrough, mesh_rate_limit, otel,
};
use crate::proxy_config::{EncodedResource, Layer, ResourceType, VersionedResource};
use crate::resource_set::{CallerRules, ClusterResource, ListenerResource, Origin, ResourceSet};
use crate::split::{SplitResources, split_listener};

impl ProxyContext<'_> {
    /// Edits and encodes a part.
    pub(super) fn finish(&self, part: Part, traits: &ProxyTraits<'_>, mut set: ResourceSet) -> EncodedPart {
        let problems = self.edit(part, traits, self.patches.as_deref(), &mut set);
        self.encode(set, problems)
    }

    /// Gives the listeners and clusters of a part their final content.
    pub(super) fn edit(
        &self,
        part: Part,
        traits: &ProxyTraits<'_>,
        patches: Option<&Patches>,
        set: &mut ResourceSet,
    ) -> Problems {
        let mut unapplied = UnappliedPolicies::default();
        policies::apply(part, &self.rules, traits, set, &mut unapplied);
        let has_affinity = |kri: &Kri| self.view.port(kri).is_some_and(|port| port.routing.has_client_affinity);
        client_affinity::apply(has_affinity, traits, set);
        if part.has(Origin::DynamicConfig) {
            let rules =
                |kind: Kind| POLICIES.iter().find(|it| it.kind == kind)?.visible_rules(part, self.rules.get(&kind)?);
            otel::publish(rules, traits, set);
        }
        let mut problems = Problems { unapplied: unapplied.0, ..Problems::default() };
        if let Some(outcome) = patches.map(|patches| patches.apply(part, set)) {
            problems.unapplied.extend(outcome.unapplied.0);
            (problems.unmatched, problems.patched_len) = (Some(outcome.unmatched), outcome.added_len);
        }
        inbound_passthrough::lift_limits(set);
        if part.has(Origin::Inbound) {
            mesh_rate_limit::exempt_health_checks(&self.list_checked_paths(), set);
        }
        self.add_failover(set);
        if part.has(Origin::Prometheus) {
            self.serve_metrics_to_pods(set);
        }
        self.guard(part, set);
        self.preserve_source_addresses(set);
        if part == Part::Passthrough {
            problems.unapplied.extend(self.divert_calls_to_instances(set));
            self.on_demand.prepare_passthrough(set);
        }
        let left_out = remove_invalid(set);
        if self.inputs.metadata.reports_calls() {
            call_log::add_loggers(set, &self.inputs.metadata, self.entry.has_declared_ports_only());
        }
        Problems { left_out, ..problems }
    }

    fn add_failover(&self, set: &mut ResourceSet) {
        let describe = |kri: &Kri| {
            let called = self.view.port(kri)?;
            Some(CalledPort { protocol: called.port.protocol, proxies_serve_http: called.proxies_serve_http })
        };
        failover::connections::close_silent(describe, set);
        failover::connections::limit_age(self.rules.get(&registry::MESH_TIMEOUT), set);
        failover::marked_failures::mark(self.inputs.metadata.reports_calls(), set);
        if !self.inputs.metadata.has_old_envoy() && !self.view.settings().is_standalone {
            failover::marked_failures::drain_after_unsent(set);
        }
        failover::retries::use_other_endpoints(set);
        failover::ejection::enable(self.rules.get(&registry::MESH_CIRCUIT_BREAKER), set);
    }

    fn guard(&self, part: Part, set: &mut ResourceSet) {
        guards::keep_sockets_private(set);
        guards::wait_for_handshakes(set);
        guards::protect_ingress(set);
        guards::limit_open_ports(set);
        guards::pace_accepts(set);
        guards::other_zones::refuse_plain_text(&self.view.settings().zone, set);
        guards::tls_sessions::restrict(self.view.settings().resumes_tls12_sessions, set);
        guards::health_checks::read_in_turns(set);
        guards::health_checks::forget_removed_endpoints(set);
        guards::remove_forged_identities(self.inputs.metadata.has_old_envoy(), set);
        if !self.inputs.metadata.has_old_envoy() {
            guards::health_checks::keep_little_of_grpc_answers(set);
        }
        guards::limit_grpc_statistics(set);
        if self.inputs.metadata.has_old_envoy() {
            guards::remove_generic_upgrades(set);
        }
        if part.has(Origin::Admin) || part.has(Origin::Transparent) {
            self.protect(set);
        }
    }

    /// Protects the listeners that anonymous clients reach. Policies add some of them, and replace filter chains.
    fn protect(&self, set: &mut ResourceSet) {
        admin::limit_open_listeners(set);
        if self.has(Feature::ConnectionLimit) {
            guards::end_ingress_loops(set);
        }
        if let Some(inputs) = &self.passthrough {
            if self.inputs.form == ListenerForm::Split {
                guards::out_of_scope::name_open_chains(set);
            }
            if let Some(services) = self.refused_addresses() {
                guards::out_of_scope::refuse(&services.by_port, inputs.redirect_port_outbound, set);
            } else {
                let ranges = self.view.settings().all_virtual_ranges().copied().collect();
                guards::out_of_scope::refuse_virtual(ranges, inputs.redirect_port_outbound, set);
            }
            transparent_proxy::prevent_loops(inputs, set);
            if !self.inputs.metadata.has_old_envoy() {
                guards::direct_access::serve_only_outbound(inputs.redirect_port_outbound, set);
            }
        }
        direct_access::prevent_loops(set);
    }

    /// Encodes the resources of a part. Its endpoint sets only say which destination each cluster has.
    pub(super) fn encode(&self, set: ResourceSet, problems: Problems) -> EncodedPart {
        let ResourceSet { listeners, clusters, mut endpoints, secrets, callers } = set;
        let of_listeners = self.encode_listeners(listeners, &callers);
        let mut eds = Vec::new();
        let clusters = clusters.into_iter().map(|(name, cluster)| {
            self.shared().count(|count| &mut count.encoded_clusters);
            let mut own = labels_of(&cluster);
            let destination =
                endpoints.remove(&name).filter(|_| cluster.needs_endpoints()).and_then(|it| it.destination);
            let encoded = self.share(encode(ResourceType::Cluster, &name, &cluster.pack()));
            if let Some(destination) = destination {
                own.add(&of_listeners.labels);
                own.add_mentioned(&encoded.resource.body.bytes());
                let topology = self.view.port(&destination).map(|port| port.routing.level()).unwrap_or_default();
                eds.push(Arc::new(EdsCluster {
                    name: Arc::clone(&encoded.resource.name),
                    destination,
                    labels: own,
                    topology,
                }));
            }
            encoded
        });
        let clusters = Layer::from_ordered(clusters.collect());
        let secrets = secrets.into_iter().map(|(name, secret)| {
            self.shared().count(|count| &mut count.encoded_secrets);
            self.share(encode(ResourceType::Secret, &name, &secret.secret))
        });
        let secrets = Layer::from_ordered(secrets.collect());
        EncodedPart { clusters, secrets, eds: eds.into_iter().collect(), problems, ..of_listeners }
    }

    fn encode_listeners(
        &self,
        listeners: BTreeMap<String, ListenerResource>,
        callers: &BTreeMap<String, CallerRules>,
    ) -> EncodedPart {
        let mut moved = SplitResources::default();
        let mut labels = EndpointLabels::default();
        let mut all = Vec::new();
        for (name, listener) in listeners {
            self.shared().count(|count| &mut count.encoded_listeners);
            let selects_endpoints = matches!(
                listener.origin,
                Origin::Outbound | Origin::Gateway | Origin::Ingress | Origin::MeshProxyPatch
            );
            let listener = match self.inputs.form {
                ListenerForm::Whole => encode(ResourceType::Listener, &name, &listener.pack()),
                ListenerForm::Split => split_listener(listener, callers.get(&name), &self.inputs.metadata, &mut moved),
            };
            for resource in moved.encoded.drain(..).chain([listener]) {
                if selects_endpoints {
                    labels.add_mentioned(&resource.body.bytes());
                }
                all.push(self.share(resource));
            }
        }
        let layer = |ty| all.iter().filter(|entry| entry.resource.ty == ty).cloned().collect();
        EncodedPart {
            listeners: layer(ResourceType::Listener),
            routes: layer(ResourceType::Route),
            filters: layer(ResourceType::ExtensionConfig),
            identities: moved.identities,
            grants: moved.grants,
            needs_tags: moved.reads_tags || self.inputs.form == ListenerForm::Whole,
            labels,
            ..EncodedPart::default()
        }
    }

    pub(super) fn share(&self, resource: EncodedResource) -> VersionedResource {
        VersionedResource::new(self.shared().intern(resource))
    }
}

/// The labels of endpoints that a cluster reads.
fn labels_of(resource: &ClusterResource) -> EndpointLabels {
    let mut labels = EndpointLabels::for_cluster(&resource.cluster);
    // While such a cluster changes to mTLS, the former one gets the new endpoints. See `guards::other_zones`.
    if resource.destination.as_ref().is_some_and(|port| port.kind == registry::MESH_MULTI_ZONE_SERVICE) {
        labels.add_for_transport_socket(model::labels::MESH);
    }
    labels
}

/// Removes resources that Envoy would reject. A cluster without endpoints would block all endpoints of the proxy.
fn remove_invalid(set: &mut ResourceSet) -> Vec<(ResourceType, String)> {
    let ResourceSet { listeners, clusters, endpoints, .. } = set;
    let listeners = listeners.extract_if(.., |name, it| name.is_empty() || it.listener.address.is_none());
    let clusters =
        clusters.extract_if(.., |name, it| name.is_empty() || it.needs_endpoints() && !endpoints.contains_key(name));
    let listeners = listeners.map(|(name, _)| (ResourceType::Listener, name));
    listeners.chain(clusters.map(|(name, _)| (ResourceType::Cluster, name))).collect()
}
