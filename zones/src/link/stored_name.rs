//! Converts between the two names of a synced resource: the name on the wire, and the name in a store with namespaces
//! (Kubernetes).

use model::{Key, crd};

/// The key under which a copy is stored. `namespace` is the namespace in which the store keeps all copies, if any.
pub(super) fn stored_key(key: Key, namespace: Option<&str>) -> Key {
    match namespace {
        Some(namespace) if crd::is_namespaced(key.kind) => {
            Key { name: format!("{}.{namespace}", key.name).into(), ..key }
        }
        _ => key,
    }
}

/// Converts the key of a stored copy back to the key under which the copy was sent.
pub(super) fn sent_key(key: &Key, namespace: Option<&str>) -> Key {
    let own = namespace.filter(|_| crd::is_namespaced(key.kind));
    let name = own.and_then(|namespace| key.name.strip_suffix(namespace)?.strip_suffix('.'));
    name.map_or_else(|| key.clone(), |name| Key { name: name.into(), ..key.clone() })
}

/// The ID by which the sender knows a stored resource.
pub(crate) fn sent_id(key: &Key, namespace: Option<&str>) -> wire::zone_link::ResourceId {
    super::message::id(&sent_key(key, namespace))
}

#[cfg(test)]
mod tests {
    use model::registry::{MESH, MESH_TIMEOUT};

    use super::*;

    #[test]
    fn only_kinds_in_namespaces_get_one() {
        for (kind, namespace, expected) in
            [(MESH_TIMEOUT, Some("sys"), "a.b.sys"), (MESH_TIMEOUT, None, "a.b"), (MESH, Some("sys"), "a.b")]
        {
            let sent = Key::new(kind, "m", "a.b");
            let stored = stored_key(sent.clone(), namespace);
            assert_eq!((&*stored.name, sent_key(&stored, namespace)), (expected, sent));
        }
    }
}
