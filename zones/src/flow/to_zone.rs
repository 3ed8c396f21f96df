//! Decides which resources a global control plane sends to a zone, and builds their copies.

mod id_prefixes;

use std::collections::BTreeSet;
use std::sync::Arc;

use identity::RsaPublicKey;
use imbl::OrdSet;
use model::defaults::security;
use model::kinds::hostname_generator::HostnameGenerator;
use model::kinds::mesh_gateway::MeshGatewayStatus;
use model::kinds::mesh_rollout::{RolloutPhase, RolloutStatus, RolloutStrategy, StagedPolicy, find_active};
use model::kinds::secret::Secret;
use model::labels::{DISPLAY_NAME, GENERATED_AUTHORITY_ONLY, NAMESPACE, ORIGIN, ORIGIN_GLOBAL, ZONE};
use model::registry::peer_schema::PeerSchema;
use model::{KdsFlags, Key, Kind, Labels, Resource, Spec, registry};

use super::copy_name::{PUBLIC_KEY_RENAME, copy_name};
use super::gateways::is_for_gateway;
use super::origin::{is_of_global, is_sync_disabled, zone_of};
use super::private::is_private;
use super::producer_policy::for_other_zones;
use super::request_rules::{has_unsupported_rules, remove_conditions};
use super::resource_copy::ResourceCopy;
use super::secrets::{SecretReferences, is_secret};

/// Prefix of the GlobalSecrets that validate zone tokens. Only the global control plane needs them.
const ZONE_TOKENS: &str = "zone-token-";
/// The name prefix of the keys that sign dataplane tokens.
const DATAPLANE_SIGNING_KEY: &str = "dataplane-token-signing-key";

/// Which part of the signing keys for dataplane tokens a zone gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SigningKeys {
    /// Only the public keys. The zone uses them to verify tokens that the global control plane issued, and signs new tokens
    /// with its own keys.
    Public,
    /// The private keys too. Zones that run Kuma have no signing keys of their own.
    Whole,
}

/// The capabilities of a zone, and the settings and state that decide which resources it gets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZonePeer {
    /// Name of the zone.
    pub name: Arc<str>,
    /// The disabled zones. Other zones get only their MeshServices, so that names and routes stay valid.
    pub disabled: BTreeSet<Arc<str>>,
    /// Whether the zone supports producer policies: policies that a service's owner writes in one zone, and that also apply to
    /// the service's clients in other zones.
    pub takes_producer_policies: bool,
    /// Whether the zone understands HostnameGenerators for MeshMultiZoneServices.
    pub takes_multi_zone_generators: bool,
    /// Whether the zone accepts a prefix of SPIFFE IDs that ends in a slash. Kuma does not.
    pub takes_trailing_slashes: bool,
    /// The kinds and fields that the zone understands.
    pub schema: PeerSchema,
    /// Which part of the signing keys for dataplane tokens the zone gets.
    pub signing_keys: SigningKeys,
    /// The Secrets to which resources of the global control plane refer.
    pub secrets: SecretReferences,
    /// Whether the zone also gets the Secrets that nothing refers to (`multizone.global.kds.sendAllSecrets`).
    pub gets_all_secrets: bool,
    /// Labels with one of these prefixes are omitted from the copies (`multizone.global.kds.labels.skipPrefixes`).
    pub skipped_labels: Arc<[String]>,
    /// The names that the global control plane's own resources have in this zone (see [`Self::name_of_global`]). These names are
    /// reserved: another zone's resource with the same name is not forwarded, because it would overwrite the global one.
    pub names_of_global: OrdSet<(Kind, String)>,
}

impl ZonePeer {
    /// Creates the description of a zone that runs this release, with default settings.
    pub fn new(name: &str) -> Self {
        Self {
            name: name.into(),
            disabled: BTreeSet::new(),
            takes_producer_policies: true,
            takes_multi_zone_generators: true,
            takes_trailing_slashes: true,
            schema: PeerSchema::Current,
            signing_keys: SigningKeys::Public,
            secrets: SecretReferences::default(),
            gets_all_secrets: false,
            skipped_labels: Arc::new([]),
            names_of_global: OrdSet::new(),
        }
    }

    /// Returns the name to reserve in the zone for one of the global control plane's own resources. Returns `None` if the name
    /// cannot collide with a resource that is forwarded from another zone. A collision is possible if the global resource has a
    /// zone or namespace label, as exported policies do.
    pub(crate) fn name_of_global(&self, resource: &Resource) -> Option<(Kind, String)> {
        let kind = resource.key.kind;
        let has_origin = || resource.label(ZONE).or(resource.label(NAMESPACE)).is_some();
        let is_at_risk = kind.kds.has(KdsFlags::SYNCED_ACROSS_ZONES) && is_of_global(resource) && has_origin();
        is_at_risk
            .then(|| (kind, copy_name(&resource.key.mesh, &resource.key.name, &mut self.labels(&resource.meta.labels))))
    }

    fn labels(&self, all: &Labels) -> Labels {
        let mut labels = all.clone();
        let is_skipped = |label: &str| self.skipped_labels.iter().any(|prefix| label.starts_with(prefix.as_str()));
        labels.retain(|label, _| label == GENERATED_AUTHORITY_ONLY || !is_skipped(label));
        labels
    }

    /// Whether the callers of the zone leave a zone that has services but no address. Those of Kuma would get errors.
    fn avoids_unreachable_zones(&self) -> bool {
        self.schema.knows_kind(registry::MESH_DRAIN)
    }

    /// Whether the zone may get a copy of the resource.
    pub(crate) fn admits(&self, resource: &Resource) -> bool {
        let kind = resource.key.kind;
        let is_for_zone_tokens = kind == registry::GLOBAL_SECRET && resource.key.name.starts_with(ZONE_TOKENS);
        if !self.schema.knows_kind(kind)
            || is_sync_disabled(resource)
            || is_private(&resource.key)
            || is_for_zone_tokens
        {
            return false;
        }
        // Such a zone would keep applying the default permission to the proxies that an identity of a user selects.
        if (security::includes(resource) || super::private::is_mesh_record(&resource.key))
            && !self.schema.knows_own_field(registry::MESH, "mode")
        {
            return false;
        }
        if is_of_global(resource) {
            let is_known = self.takes_multi_zone_generators || !selects_multi_zone_services(resource);
            let is_needed = !is_secret(kind) || self.gets_all_secrets || self.secrets.is_sent_to(&self.name, resource);
            return kind.kds.has(KdsFlags::GLOBAL_TO_ZONE) && is_known && is_needed;
        }
        let from = zone_of(resource);
        kind.kds.has(KdsFlags::SYNCED_ACROSS_ZONES)
            && *from != *self.name
            && (!self.disabled.contains(from) || kind == registry::MESH_SERVICE && self.avoids_unreachable_zones())
            && (!kind.is_policy || self.takes_producer_policies)
    }
}

/// Computes the name and the labels of the copy that a zone would get. Returns `None` if the resource is not sent to the zone.
/// [`to_zone`] applies further checks, and may still withhold the copy because of its spec.
pub(crate) fn name_in_zone(resource: &Resource, zone: &ZonePeer) -> Option<(String, Labels)> {
    if !zone.admits(resource) {
        return None;
    }
    let key = &resource.key;
    let kind = resource.key.kind;
    let mut name = key.name.to_string();
    let mut labels = zone.labels(&resource.meta.labels);
    if is_signing_key(key, zone.signing_keys) {
        labels.insert_if_absent(DISPLAY_NAME, &name);
        name = name.replacen(PUBLIC_KEY_RENAME.0, PUBLIC_KEY_RENAME.1, 1);
    }
    if !kind.skip_kds_hash {
        name = copy_name(&key.mesh, &key.name, &mut labels);
    }
    (is_of_global(resource) || !zone.names_of_global.contains(&(kind, name.clone()))).then_some((name, labels))
}

/// Builds the copy of a resource for a zone. Returns `None` if the resource is not sent to that zone.
pub fn to_zone(resource: &Resource, zone: &ZonePeer) -> Option<ResourceCopy> {
    let (name, mut labels) = name_in_zone(resource, zone)?;
    if !zone.schema.knows_kind(registry::MESH_GATEWAY) && is_for_gateway(resource) {
        return None;
    }
    let key = &resource.key;
    let kind = resource.key.kind;
    let is_whole = !kind.is_policy || is_of_global(resource);
    let mut spec = if is_whole { resource.spec.clone() } else { for_other_zones(resource, zone_of(resource))? };
    if is_signing_key(key, zone.signing_keys) {
        spec = to_public_key(&spec)?;
    }
    if has_unsupported_rules(resource, zone.schema) {
        spec = remove_conditions(&spec)?;
    }
    if !zone.takes_trailing_slashes {
        spec = id_prefixes::avoid_trailing_slashes(&spec).unwrap_or(spec);
    }
    if let Some((rollout, status)) = find_active(resource) {
        // The copy lacks the progress of the rollout, so it has the routes of the current stage instead of the weights.
        let mut current = rollout.for_current_stage(status).into_owned();
        current.strategy = RolloutStrategy::default();
        spec = Spec::from_typed(current).ok()?;
    }
    labels.insert(ORIGIN.to_owned(), ORIGIN_GLOBAL.to_owned());
    let status = if kind == registry::MESH_ROLLOUT {
        Some(copy_stages(resource, zone)?)
    } else if kind == registry::MESH_GATEWAY {
        Spec::from_typed(resource.status::<MeshGatewayStatus>().cloned().unwrap_or_default()).ok()
    } else {
        None
    };
    Some(ResourceCopy { key: Key::new(kind, &key.mesh, &name), labels, spec, status })
}

/// Builds the rollout status that is sent to a zone, without the rollout's progress. Returns `None` if the rollout is not active
/// or includes no proxies of that zone. In that case, the zone does not get the rollout.
fn copy_stages(rollout: &Resource, zone: &ZonePeer) -> Option<Spec> {
    let (_, status) = find_active(rollout)?;
    let members = [(zone.name.to_string(), status.members.get(&*zone.name)?.clone())].into();
    let policies = copy_staged_policies(&rollout.key.mesh, &status.policies, zone);
    let message = "the global control plane runs this rollout".to_owned();
    Spec::from_typed(RolloutStatus {
        phase: RolloutPhase::Progressing,
        message,
        members,
        policies,
        ..RolloutStatus::default()
    })
    .ok()
}

/// The policies of a rollout, with the names and labels that their copies have in a zone.
pub fn copy_staged_policies(mesh: &str, policies: &[StagedPolicy], zone: &ZonePeer) -> Vec<StagedPolicy> {
    let copy = |policy: &StagedPolicy| {
        let mut labels = zone.labels(&policy.labels);
        let name = copy_name(mesh, &policy.name, &mut labels);
        labels.insert(ORIGIN.to_owned(), ORIGIN_GLOBAL.to_owned());
        StagedPolicy { name, labels, previous: policy.previous.clone(), ..StagedPolicy::default() }
    };
    policies.iter().map(copy).collect()
}

/// Whether `key` names a signing key for dataplane tokens that must be reduced to its public key before it is sent.
fn is_signing_key(key: &Key, keys_of_dataplanes: SigningKeys) -> bool {
    key.kind == registry::SECRET
        && key.name.starts_with(DATAPLANE_SIGNING_KEY)
        && keys_of_dataplanes == SigningKeys::Public
}

/// Replaces the private key in a Secret with the matching public key. Returns `None` if the Secret contains no valid private
/// key, so that unrecognized secret data is never sent.
fn to_public_key(spec: &Spec) -> Option<Spec> {
    let public = RsaPublicKey::from_private(spec.get::<Secret>()?.bytes()).ok()?;
    Spec::from_typed(Secret::new(public.to_pem())).ok()
}

fn selects_multi_zone_services(resource: &Resource) -> bool {
    let generator = resource.spec::<HostnameGenerator>();
    generator.is_some_and(|generator| generator.selector.mesh_multi_zone_service.is_some())
}

#[cfg(test)]
mod tests {
    use model::{Meta, Timestamp};

    use super::*;

    #[test]
    fn the_label_that_restricts_an_identity_is_never_skipped() {
        let kind = registry::MESH_IDENTITY;
        let mut meta = Meta::new(Timestamp::UNIX_EPOCH);
        meta.labels.extend([GENERATED_AUTHORITY_ONLY, "kuma.io/other"].map(|key| (key.to_owned(), "true".to_owned())));
        let spec = (kind.codec.decode)(serde_json::json!({})).unwrap();
        let identity = Resource { key: Key::new(kind, "m", "corp"), meta, spec, status: None };
        let zone = ZonePeer { skipped_labels: Arc::new(["kuma.io/".to_owned()]), ..ZonePeer::new("west") };
        assert_eq!(zone.labels(&identity.meta.labels).keys().collect::<Vec<_>>(), [GENERATED_AUTHORITY_ONLY]);
    }
}
