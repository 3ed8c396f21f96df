//! What an export for a global control plane leaves out. Everything in it gets the rights of the administrator who applies it.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use model::defaults::{mesh_policies, security};
use model::kinds::mesh_trust::rollout::{TRUSTED_ZONE, is_rollout_label};
use model::kinds::references::identity_of_authority_secret;
use model::kinds::secret::ADMIN_USER_TOKEN;
use model::labels::{
    COMPUTED, DISPLAY_NAME, HTTP_ROUTE_OWNER, MESH, ORIGIN, ORIGIN_GLOBAL, ORIGIN_ZONE, POLICY_ROLE, ZONE,
};
use model::{KdsFlags, Key, Kind, registry};
use serde_json::{Map, Value};

use super::resource_name;
use crate::client::{Client, ServerSettings};

/// Leaves out what other zones have sent, and unless `with_keys` is set, the keys that the control plane has generated.
///
/// # Errors
/// If the control plane does not tell its mode.
pub(super) async fn leave_out(resources: &mut Vec<(Kind, Value)>, with_keys: bool, client: &Client) -> Result<()> {
    let settings = ServerSettings::fetch(client).await?;
    let count = resources.len();
    resources.retain(|(kind, document)| !is_from_other_zone(*kind, document, settings.is_global()));
    if let left_out @ 1.. = count - resources.len() {
        eprintln!("WARNING: {left_out} resources are not exported, because other zones have sent them.");
    }
    let count = resources.len();
    resources.retain(|(_, document)| !is_namespaced_policy(document));
    if let left_out @ 1.. = count - resources.len() {
        eprintln!(
            "WARNING: {left_out} policies are not exported, because they belong to namespaces and stay in this zone."
        );
    }
    let keys = generated_keys(resources);
    let names = keys.iter().map(Key::to_string).collect::<Vec<_>>().join(", ");
    if keys.is_empty() {
        return Ok(());
    }
    if with_keys {
        eprintln!("WARNING: The export has these keys. Whoever has them here can then use them in all zones: {names}");
    } else {
        eprintln!(
            "WARNING: These keys, trusts and lists of revoked tokens are not exported, because they would \
             take effect in all zones (--include-admin exports them). If a resource refers to one of these \
             Secrets, copy that one yourself: {names}"
        );
        resources.retain(|(kind, document)| !keys.contains(&resource_key(*kind, document)));
    }
    Ok(())
}

/// Keeps the copies of what was written on the global control plane. It generates its keys and the trusts of zones again.
///
/// # Errors
/// If there are none.
pub(super) fn keep_from_global(resources: &mut Vec<(Kind, Value)>) -> Result<()> {
    resources.retain(|(kind, document)| {
        let labels = &document["labels"];
        let is_generated =
            !labels[TRUSTED_ZONE].is_null() || (kind.admin_only && controls_any_tokens(resource_name(document)));
        labels[ORIGIN] == ORIGIN_GLOBAL && !is_generated && !is_from_other_zone(*kind, document, false)
    });
    ensure!(!resources.is_empty(), "this control plane has no resources from a global one: run the export in a zone");
    Ok(())
}

/// Whether a policy is one of the defaults of its mesh, edited or not. Zones that join later would lack it otherwise.
pub(super) fn has_default_name(kind: Kind, document: &Value) -> bool {
    let name = document["labels"][DISPLAY_NAME].as_str().unwrap_or(resource_name(document));
    let mesh = document["mesh"].as_str().unwrap_or_default();
    let mut defaults = mesh_policies(mesh, &[]).into_iter().chain(security::list(mesh, &[]));
    defaults.any(|(default_kind, default_name, _)| default_kind == kind && default_name == name)
}

/// Removes the labels that this control plane has computed. The global one would refuse or ignore them.
pub(super) fn remove_computed(labels: &mut Map<String, Value>) {
    labels.retain(|key, _| key == MESH || !COMPUTED.contains(&key.as_str()) && !is_rollout_label(key));
}

/// Whether a policy belongs to an application's namespace. Without its labels it would apply to the whole mesh.
fn is_namespaced_policy(document: &Value) -> bool {
    let labels = &document["labels"];
    labels[POLICY_ROLE].as_str().is_some_and(|role| role != "system") || !labels[HTTP_ROUTE_OWNER].is_null()
}

/// Whether a Secret or GlobalSecret signs, revokes or is a token of users, zones or proxies.
fn controls_any_tokens(name: &str) -> bool {
    name == ADMIN_USER_TOKEN || ["user-token-", "zone-token-", "dataplane-token-"].iter().any(|it| name.starts_with(it))
}

fn resource_key(kind: Kind, document: &Value) -> Key {
    Key::new(kind, document["mesh"].as_str().unwrap_or_default(), resource_name(document))
}

fn is_from_other_zone(kind: Kind, document: &Value, is_global: bool) -> bool {
    let labels = &document["labels"];
    if is_global {
        return labels[ORIGIN] == ORIGIN_ZONE;
    }
    let is_passed_on =
        kind.kds.has(KdsFlags::SYNCED_ACROSS_ZONES) && (!kind.is_policy || labels[POLICY_ROLE] == "producer");
    is_passed_on && labels[ORIGIN] == ORIGIN_GLOBAL && !labels[ZONE].is_null()
}

/// What decides about the tokens of this control plane, and its generated certificate authorities with their MeshTrusts. Each zone would
/// add its own authority to such a trust, which has the trust domain of this one.
///
/// Only the name of a Secret decides, because users can change for a moment what generates it or refers to it.
fn generated_keys(resources: &[(Kind, Value)]) -> BTreeSet<Key> {
    let keys: BTreeSet<_> = resources.iter().map(|(kind, document)| resource_key(*kind, document)).collect();
    let is_generated = |key: &&Key| match key.kind {
        kind if kind == registry::MESH_TRUST => {
            keys.contains(&Key { kind: registry::MESH_IDENTITY, ..Key::clone(key) })
        }
        kind if kind == registry::SECRET && identity_of_authority_secret(&key.name).is_some() => true,
        kind => kind.admin_only && controls_any_tokens(&key.name),
    };
    keys.iter().filter(is_generated).cloned().collect()
}

#[cfg(test)]
mod tests {
    use model::registry::{GLOBAL_SECRET, MESH_IDENTITY, MESH_TIMEOUT, MESH_TRUST, SECRET};
    use serde_json::json;

    use super::*;

    #[test]
    fn policies_of_namespaces_are_not_exported_for_a_federation() {
        for (role, is_left_out) in [(None, false), (Some("system"), false), (Some("workload-owner"), true)] {
            assert_eq!(is_namespaced_policy(&json!({"labels": {POLICY_ROLE: role}})), is_left_out);
        }
    }

    #[test]
    fn what_a_zone_has_sent_is_not_exported_for_a_federation() {
        for (origin, zone, role, is_global, is_left_out) in [
            ("zone", Some("evil"), "system", true, true),
            ("global", None, "system", true, false),
            ("zone", Some("own"), "producer", false, false),
            ("global", Some("evil"), "producer", false, true),
            ("global", Some("exported"), "system", false, false),
        ] {
            let document = json!({"labels": {ORIGIN: origin, ZONE: zone, POLICY_ROLE: role}});
            assert_eq!(is_from_other_zone(MESH_TIMEOUT, &document, is_global), is_left_out, "{document}");
        }
    }

    #[test]
    fn generated_keys_are_not_exported_for_a_federation() {
        let source = |kind: &str, name: &str| json!({"type": kind, "secretRef": {"kind": "Secret", "name": name}});
        let ca =
            json!({"certificate": source("Secret", "corp-root-ca"), "privateKey": source("Secret", "all-private-key")});
        let spec = json!({"provider": {"type": "Bundled", "bundled": {"ca": ca}}});
        let identity = json!({"mesh": "m", "name": "all.kuma-system", "spec": spec});
        for (kind, mesh, name, is_key) in [
            (SECRET, "m", "all-private-key", true),
            (MESH_TRUST, "m", "all.kuma-system", true),
            (MESH_TRUST, "m", "partner", false),
            (SECRET, "m", "corp-root-ca", true),
            (SECRET, "m", "corp-certificate", false),
            (SECRET, "m", "dataplane-token-signing-key-m-1", true),
            (SECRET, "m", "dataplane-token-revocations-m", true),
            (GLOBAL_SECRET, "", "user-token-revocations", true),
            (GLOBAL_SECRET, "", "admin-user-token", true),
            (GLOBAL_SECRET, "", "user-token-signing-key-1", true),
            (GLOBAL_SECRET, "", "zone-token-signing-public-key-1", true),
        ] {
            let resources = [(MESH_IDENTITY, identity.clone()), (kind, json!({"mesh": mesh, "name": name}))];
            assert_eq!(!generated_keys(&resources).is_empty(), is_key, "{mesh}/{name}");
        }
    }
}
