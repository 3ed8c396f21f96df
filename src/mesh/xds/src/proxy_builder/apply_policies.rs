//! Applies policies, and removes invalid resources before encoding.

use model::{Unapplied, UnappliedReason};

use super::context::ProxyContext;
use crate::bootstrap::Feature;
use crate::generators::{admin, direct_access, transparent_proxy};
use crate::policies::{self, Part, ProxyTraits, UnappliedPolicies, guards};
use crate::resource_set::ResourceSet;

impl ProxyContext<'_> {
    /// Lets the policies edit a part of the configuration.
    pub(super) fn edit(&self, part: Part, set: &mut ResourceSet, unapplied: &mut Vec<Unapplied>) {
        self.edit_as(&self.traits(), part, set, unapplied);
    }

    /// The same, with what the policies may know of the proxy.
    pub(super) fn edit_as(
        &self,
        traits: &ProxyTraits<'_>,
        part: Part,
        set: &mut ResourceSet,
        unapplied: &mut Vec<Unapplied>,
    ) {
        let mut found = UnappliedPolicies::default();
        policies::apply(part, &self.rules, traits, set, &mut found);
        unapplied.extend(found.0);
        guards::wait_for_handshakes(set);
        guards::protect_ingress(set);
        guards::limit_open_ports(set);
        guards::pace_accepts(set);
        guards::duplicate_endpoints::remove(&self.view.settings().zone, set);
        guards::other_zones::refuse_plain_text(&self.view.settings().zone, set);
        guards::tls_sessions::restrict(self.view.settings().resumes_tls12_sessions, set);
        guards::health_checks::read_in_turns(set);
        guards::health_checks::forget_removed_endpoints(set);
        if self.inputs.metadata.has_old_envoy() {
            guards::remove_known_forged_identities(set);
        } else {
            guards::remove_forged_identities(set);
            guards::health_checks::keep_little_of_grpc_answers(set);
        }
        guards::limit_grpc_statistics(set);
        if self.inputs.metadata.has_old_envoy() {
            guards::remove_generic_upgrades(set);
        }
        if matches!(part, Part::Base | Part::Whole) {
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
            if let Some(services) = self.refused_addresses() {
                guards::out_of_scope::refuse(&services.by_port, inputs.redirect_port_outbound, set);
            }
            transparent_proxy::prevent_loops(inputs, set);
            if !self.inputs.metadata.has_old_envoy() {
                guards::direct_access::serve_only_outbound(inputs.redirect_port_outbound, set);
            }
        }
        direct_access::prevent_loops(set);
    }

    /// Removes resources that Envoy would reject. A cluster without endpoints, or endpoints without a
    /// cluster, would block all endpoints of the proxy.
    pub(super) fn drop_invalid(&self, set: &mut ResourceSet, unapplied: &mut Vec<Unapplied>) {
        let key = &self.entry.resource.key;
        let mut refuse = |what: &str, name: &str, why: &str| {
            unapplied.push(Unapplied {
                key: key.clone(),
                reason: UnappliedReason::InvalidConfiguration,
                message: format!("{what} \"{name}\" is left out: {why}"),
            });
        };
        set.listeners.retain(|name, listener| {
            let is_valid = !name.is_empty() && listener.listener.address.is_some();
            if !is_valid {
                refuse("listener", name, "it has no name or no address");
            }
            is_valid
        });
        let endpoints = &set.endpoints;
        set.clusters.retain(|name, cluster| {
            let is_valid = !name.is_empty() && (!cluster.needs_endpoints() || endpoints.contains_key(name));
            if !is_valid {
                refuse("cluster", name, "it has no name or no endpoints");
            }
            is_valid
        });
        let clusters = &set.clusters;
        set.endpoints.retain(|name, _| {
            let is_valid = clusters.get(name).is_some_and(|cluster| cluster.needs_endpoints());
            if !is_valid {
                refuse("endpoints", name, "they have no cluster");
            }
            is_valid
        });
    }
}
