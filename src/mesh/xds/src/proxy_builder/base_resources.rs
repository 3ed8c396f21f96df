//! Base resources of a proxy: admin, passthrough, zone listeners, DNS names and secrets.

mod access;
mod direct_access;
mod documents;
mod instance_addresses;
mod on_demand;
mod passthrough;
mod source_address;

use model::address::is_ipv6;
use model::kinds::dataplane::ListenerType;
use model::{Fault, FaultReason, Key, registry};

pub(super) use self::access::share_access;
use self::direct_access::DirectAccess;
pub(super) use self::instance_addresses::address_table;
pub(super) use self::on_demand::OnDemand;
use super::context::ProxyContext;
use super::{IdentitySource, WorkloadIdentity};
use crate::bootstrap::Feature;
use crate::generators::admin::{self, AdminCerts};
use crate::generators::dataplane::zone_listeners;
use crate::generators::external_service::external_destination;
use crate::generators::identity::{certificate_secret, no_trust_secret, spire_cluster, trust_bundle_secret};
use crate::generators::zone_proxy::egress::{self, EgressTraits, ExternalDestination};
use crate::generators::zone_proxy::ingress;
use crate::mesh_cache::{EncodedPart, Problems};
use crate::policies::Part;
use crate::proxy_config::digest::{InputsHash, digest};
use crate::resource_set::{Origin, ResourceSet};
use crate::view::Details;

impl ProxyContext<'_> {
    /// Whether the base part depends on other dataplanes, or on destinations that the proxy does not call.
    pub(super) fn depends_on_others(&self) -> bool {
        !self.zone_listeners.is_empty() || DirectAccess::for_proxy(self).is_some()
    }

    /// The base part is not shared, so its key leaves out the Dataplane and the inputs of the proxy.
    pub(super) fn base_key(&self) -> InputsHash {
        if !self.depends_on_others() {
            return self.key(Part::Base, &self.receivers);
        }
        let of_egress = self.zone_origins.contains(&Origin::Egress).then(|| {
            // Identities decide which Secrets belong to the control plane.
            let secrets = self.view.list_kind(registry::SECRET).chain(self.view.identities());
            let secrets = Vec::from_iter(secrets.map(|it| (&it.key, &it.meta.labels, it.spec.json())));
            digest((secrets, self.view.policies().route_hosts().as_map()))
        });
        let direct_access = DirectAccess::for_proxy(self).map(|access| access.hash_inputs());
        let destinations = (self.view.ports_version(), direct_access, &self.receivers);
        self.key(Part::ExtendedBase, (destinations, &self.trust_domains, of_egress))
    }

    pub(super) fn base_part(&self) -> EncodedPart {
        self.shared().count(|count| &mut count.generated_proxies);
        let mut unapplied = Vec::new();
        let kind = if self.depends_on_others() { Part::ExtendedBase } else { Part::Base };
        let mut part = self.finish(kind, &self.traits(), self.base_resources(&mut unapplied));
        part.problems.unapplied.append(&mut unapplied);
        part
    }

    /// The base resources, before policies edit them.
    pub(super) fn base_resources(&self, unapplied: &mut Vec<Fault>) -> ResourceSet {
        let mut set = self.admin(unapplied);
        unapplied.extend(self.source_address_problems());
        if let Some(access) = DirectAccess::for_proxy(self) {
            set.append(access.generate());
        }
        for receiver in &self.receivers {
            set.add_listener(receiver.build_listener(self.traits().locate_receiver(receiver)));
        }
        self.zone_ingress(&mut set);
        self.zone_egress(&mut set, unapplied);
        set
    }

    pub(super) fn secret_part(&self) -> EncodedPart {
        let mut set = ResourceSet::new();
        let mut problems = Problems::default();
        self.secrets(&mut set, &mut problems.unapplied);
        self.encode(set, problems)
    }

    /// Certificates and trust bundles. Policies cannot edit them.
    fn secrets(&self, set: &mut ResourceSet, unapplied: &mut Vec<Fault>) {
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
        unapplied.extend(of_trusts.map(|(key, why)| Fault {
            key: key.clone(),
            reason: FaultReason::InvalidResource,
            message: why.to_owned(),
        }));
    }

    /// Without any MeshTrust, the proxy accepts no certificate. `own_pem` is any certificate of its own.
    fn end_former_trust(&self, own_pem: &[u8], set: &mut ResourceSet) {
        if self.view.trusted_cas().is_empty() {
            no_trust_secret(own_pem).into_iter().for_each(|bundle| set.add_secret(Origin::MeshTrust, bundle));
        }
    }

    fn problem(&self, message: impl ToString) -> Fault {
        Fault {
            key: self.entry.resource.key.clone(),
            reason: FaultReason::InvalidConfiguration,
            message: message.to_string(),
        }
    }

    fn admin(&self, unapplied: &mut Vec<Fault>) -> ResourceSet {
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

    /// The endpoints of its clusters are added later.
    fn zone_ingress(&self, set: &mut ResourceSet) {
        for listener in zone_listeners(&self.entry.spec, ListenerType::ZoneIngress) {
            let offered = self.view.destinations().filter(|destination| match destination.details {
                Details::Service { .. } => destination.is_local,
                Details::MultiZone(_) => true,
                Details::External(_) => false,
            });
            let ports = offered.flat_map(|destination| destination.ports.iter().map(|port| destination.port_kri(port)));
            set.append(ingress::generate(&listener, &ports.collect::<Vec<_>>()));
        }
    }

    fn zone_egress(&self, set: &mut ResourceSet, unapplied: &mut Vec<Fault>) {
        let listeners = zone_listeners(&self.entry.spec, ListenerType::ZoneEgress);
        let Some(identity) = self.identity.as_ref().filter(|_| !listeners.is_empty()) else { return };
        let mut services = Vec::new();
        for destination in self.view.destinations() {
            let Details::External(spec) = &destination.details else { continue };
            let Some(resource) = self.view.resource(&destination.key) else { continue };
            match external_destination(resource, spec, |name, takes| self.view.secret_material(name, takes)) {
                Ok(service) => {
                    let route_hosts = self.view.policies().route_hosts().list(&destination.key).cloned().collect();
                    services.push(ExternalDestination { route_hosts, ..service });
                }
                Err(error) => {
                    unapplied.push(Fault {
                        key: destination.key.clone(),
                        reason: FaultReason::InvalidConfiguration,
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
                unapplied.push(Fault { key, reason: FaultReason::InvalidConfiguration, message: error.to_string() });
            }
        }
    }
}
