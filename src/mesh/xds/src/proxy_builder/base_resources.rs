//! Base resources of a proxy: admin, passthrough, zone listeners, DNS names and secrets.

mod direct_access;
mod zone_ingress;

use std::collections::BTreeSet;

use model::address::is_ipv6;
use model::kinds::dataplane::ListenerType;
use model::{Key, Unapplied, UnappliedReason, registry};

use super::context::ProxyContext;
use super::mesh_cache::{InputsHash, digest};
use super::{IdentitySource, WorkloadIdentity};
use crate::bootstrap::Feature;
use crate::generators::admin::{self, AdminCerts};
use crate::generators::dataplane::zone_listeners;
use crate::generators::dns::{self, VipDomains};
use crate::generators::dynamic_config::ListenerLocation;
use crate::generators::external_service::external_destination;
use crate::generators::identity::{certificate_secret, no_trust_secret, spire_cluster, trust_bundle_secret};
use crate::generators::transparent_proxy;
use crate::generators::zone_proxy::egress::{self, EgressTraits};
use crate::resource_set::{Origin, ResourceSet};
use crate::view::Details;
use crate::view::scope::ServiceAddresses;

impl ProxyContext<'_> {
    /// The base resources, before policies edit them.
    pub(super) fn base_resources(&self, unapplied: &mut Vec<Unapplied>) -> ResourceSet {
        let mut set = self.admin(unapplied);
        if let Some(inputs) = &self.passthrough {
            set.append(transparent_proxy::generate(inputs));
            if self.is_passthrough_closed_by_default() {
                set.clusters.retain(|name, _| !name.starts_with(crate::names::PASSTHROUGH_OUTBOUND));
            }
        }
        set.append(self.direct_access());
        self.zone_ingress(&mut set, unapplied);
        self.zone_egress(&mut set, unapplied);
        set
    }

    /// Whether `defaults.restrictOutbound` closes the outbound passthrough, because no MeshPassthrough selects the proxy.
    fn is_passthrough_closed_by_default(&self) -> bool {
        self.view.settings().restricts_outbound
            && self.rules.get(&registry::MESH_PASSTHROUGH).is_none_or(|rules| rules.proxy.is_none())
    }

    /// The addresses that the outbound passthrough must refuse; `None` if no call to a service can take it.
    pub(super) fn refused_addresses(&self) -> Option<&ServiceAddresses> {
        let is_open = self.passthrough.is_some() && !self.is_passthrough_closed_by_default();
        (is_open && self.view.is_scoped(self.entry, self.inputs.shadow)).then(|| self.view.service_addresses())
    }

    /// Certificates and trust bundles. Policies cannot edit them.
    pub(super) fn secrets(&self, set: &mut ResourceSet, unapplied: &mut Vec<Unapplied>) {
        let identity = self.inputs.identity.as_deref();
        match identity.map(|identity| (identity, &identity.source)) {
            Some((identity, IdentitySource::Issued { chain_pem, key_pem })) => {
                let name = identity.mesh_identity.to_string();
                set.add_secret(Origin::IdentityBundled, certificate_secret(&name, chain_pem, key_pem));
                self.end_former_trust(chain_pem, set);
            }
            Some((_, IdentitySource::Spire { connect_timeout })) => {
                let own = &self.inputs.metadata.spire_socket_path;
                let socket = if own.is_empty() { &self.view.settings().spire_socket_path } else { own };
                set.add_cluster(spire_cluster(socket, *connect_timeout));
            }
            Some((_, IdentitySource::Named)) => {
                self.inputs.admin.iter().for_each(|admin| self.end_former_trust(&admin.cert, set));
            }
            None => {}
        }
        if !identity.is_some_and(WorkloadIdentity::is_external)
            && let Some(bundle) = trust_bundle_secret(self.view.trusted_cas())
        {
            set.add_secret(Origin::MeshTrust, bundle);
        }
        let of_trusts = self.view.invalid().filter(|(key, _)| key.kind == model::registry::MESH_TRUST);
        unapplied.extend(of_trusts.map(|(key, why)| Unapplied {
            key: key.clone(),
            reason: UnappliedReason::InvalidResource,
            message: why.to_owned(),
        }));
    }

    /// Without any MeshTrust, the proxy accepts no certificate. `own_pem` is any certificate of its own.
    fn end_former_trust(&self, own_pem: &[u8], set: &mut ResourceSet) {
        if self.view.trusted_cas().is_empty() {
            no_trust_secret(own_pem).into_iter().for_each(|bundle| set.add_secret(Origin::MeshTrust, bundle));
        }
    }

    fn problem(&self, message: impl ToString) -> Unapplied {
        Unapplied {
            key: self.entry.resource.key.clone(),
            reason: UnappliedReason::InvalidConfiguration,
            message: message.to_string(),
        }
    }

    fn admin(&self, unapplied: &mut Vec<Unapplied>) -> ResourceSet {
        let metadata = &self.inputs.metadata;
        let none = AdminCerts::default();
        let readiness_socket_path = if self.has(Feature::ReadinessUnixSocket) {
            format!("{}/kuma-readiness-reporter.sock", metadata.work_dir)
        } else {
            String::new()
        };
        let inputs = admin::AdminInputs {
            dataplane_address: self.entry.spec.address(),
            admin_address: &metadata.admin_address,
            admin_port: u16::try_from(metadata.admin_port).unwrap_or(0),
            admin_socket_path: &metadata.admin_socket_path,
            readiness_port: u16::try_from(metadata.readiness_port).unwrap_or(0),
            readiness_socket_path: &readiness_socket_path,
            certs: self.inputs.admin.as_deref().unwrap_or(&none),
        };
        admin::generate(&inputs).unwrap_or_else(|error| {
            unapplied.push(self.problem(error));
            ResourceSet::new()
        })
    }

    fn asks_for_names(&self) -> bool {
        self.is_transparent && !self.binds_outbounds && self.redirection.redirect.dns.enabled
    }

    /// Hash of all inputs of the DNS names within a view; `None` when the proxy does not need them.
    pub(super) fn names_class(&self) -> Option<InputsHash> {
        let labels = dns::LABELS.map(|label| self.entry.resource.meta.labels.get(label));
        let place = self.place();
        let key = (self.outbounds.hash, labels, self.redirection.enabled_ipv6(), place.work_dir, place.ipv6);
        self.asks_for_names().then(|| digest(key))
    }

    /// The DNS names of the destinations.
    pub(super) fn dns(&self, set: &mut ResourceSet) {
        if !self.asks_for_names() {
            return;
        }
        let named = self.outbounds.names_only.iter().chain(self.outbounds.list.iter());
        let addresses: BTreeSet<_> = named.clone().map(|outbound| outbound.address.as_str()).collect();
        let inputs = dns::DnsInputs {
            mesh: self.view.mesh(),
            labels: &self.entry.resource.meta.labels,
            outbound_addresses: &addresses,
            ipv6_mapped: self.redirection.enabled_ipv6(),
        };
        let mut last: Option<&Key> = None;
        let destinations = named.filter_map(|outbound| self.view.destination(&outbound.destination));
        let distinct = destinations.filter(|destination| last.replace(&destination.key) != Some(&destination.key));
        let vips = distinct.filter_map(|destination| {
            Some(VipDomains { address: destination.vips.first()?, domains: &destination.hostnames })
        });
        dns::generate(set, self.place(), &inputs, vips);
    }

    fn place(&self) -> ListenerLocation<'_> {
        ListenerLocation { work_dir: &self.inputs.metadata.work_dir, ipv6: self.inputs.metadata.ipv6_enabled }
    }

    fn zone_egress(&self, set: &mut ResourceSet, unapplied: &mut Vec<Unapplied>) {
        let listeners = zone_listeners(&self.entry.spec, ListenerType::ZoneEgress);
        let Some(identity) = self.identity.as_ref().filter(|_| !listeners.is_empty()) else { return };
        let mut services = Vec::new();
        for destination in self.view.destinations() {
            let Details::External(spec) = &destination.details else { continue };
            let Some(resource) = self.view.resource(&destination.key) else { continue };
            match external_destination(resource, spec, |name, takes| self.view.secret_material(name, takes)) {
                Ok(service) => services.push(service),
                Err(error) => {
                    unapplied.push(Unapplied {
                        key: destination.key.clone(),
                        reason: UnappliedReason::InvalidConfiguration,
                        message: error.to_string(),
                    });
                }
            }
        }
        let traits = EgressTraits {
            identity,
            internal: self.internal(),
            ipv6: is_ipv6(self.entry.spec.address()),
            system_ca_path: &self.inputs.metadata.system_ca_path,
        };
        for listener in &listeners {
            let (egress, refused) = egress::generate(listener, &traits, &services);
            set.append(egress);
            for (kri, error) in refused {
                let key = self.view.destination(&kri).map_or_else(
                    || Key::new(registry::MESH_EXTERNAL_SERVICE, self.view.mesh(), &kri.name),
                    |destination| destination.key.clone(),
                );
                unapplied.push(Unapplied {
                    key,
                    reason: UnappliedReason::InvalidConfiguration,
                    message: error.to_string(),
                });
            }
        }
    }
}
