//! The labels of endpoints that a proxy reads. Only these are sent: all labels of a Pod cost Envoy 24 KiB for each endpoint.
//!
//! They are derived from the finished listeners and clusters, so it does not matter which policy or patch reads them.

use std::collections::BTreeSet;

use memchr::memmem;
use model::Labels;
use prost::Message;

use crate::envoy::cluster::{Cluster, cluster::LbPolicy};
use crate::envoy::core::Metadata;
use crate::envoy::{Struct, string_struct};

/// The metadata namespaces in which Kuma sends labels.
const NAMESPACES: [&str; 2] = ["envoy.lb", "envoy.transport_socket_match"];
const TRANSPORT_SOCKET: usize = 1;

/// Texts that show code which may read any label: expressions, and modules in files.
const OPAQUE_READERS: [&str; 3] = ["upstream_host_metadata", ".wasm.v3.", ".dynamic_modules.v3."];

/// Keys of labels for each namespace. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct EndpointLabels([Keys; NAMESPACES.len()]);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Keys {
    is_all: bool,
    named: BTreeSet<String>,
}

impl Keys {
    fn contains(&self, key: &str) -> bool {
        self.is_all || self.named.contains(key)
    }
}

impl EndpointLabels {
    pub(crate) fn all() -> Self {
        Self(NAMESPACES.map(|_| Keys { is_all: true, named: BTreeSet::new() }))
    }

    /// Those by which a cluster chooses subsets and transport sockets.
    pub(crate) fn for_cluster(cluster: &Cluster) -> Self {
        let mut labels = Self::default();
        let [balancing, socket] = &mut labels.0;
        if let Some(subsets) = &cluster.lb_subset_config {
            balancing.named.extend(subsets.subset_selectors.iter().flat_map(|selector| &selector.keys).cloned());
            balancing.named.extend(subsets.default_subset.iter().flat_map(|subset| subset.fields.keys()).cloned());
        }
        if matches!(cluster.lb_policy(), LbPolicy::RingHash | LbPolicy::Maglev) {
            // Envoy hashes this label instead of the address, if an endpoint has it.
            balancing.named.insert("hash_key".to_owned());
        }
        let matches = cluster.transport_socket_matches.iter().flat_map(|matched| &matched.r#match);
        socket.named.extend(matches.flat_map(|matched| matched.fields.keys()).cloned());
        // Extensions decide what they read, and both read the first namespace by default.
        balancing.is_all = cluster.load_balancing_policy.is_some() || cluster.transport_socket_matcher.is_some();
        labels
    }

    /// Adds those that an encoded resource refers to. If it names a namespace in an unknown way, it gets all labels.
    pub(crate) fn add_mentioned(&mut self, resource: &[u8]) {
        let is_opaque = OPAQUE_READERS.iter().any(|text| memmem::find(resource, text.as_bytes()).is_some());
        for (namespace, keys) in NAMESPACES.iter().zip(&mut self.0) {
            keys.is_all |= is_opaque;
            for at in memmem::find_iter(resource, namespace) {
                match keys_after(&resource[at + namespace.len()..]).filter(|named| !named.is_empty()) {
                    Some(named) => keys.named.extend(named),
                    None => keys.is_all = true,
                }
            }
        }
    }

    pub(crate) fn add(&mut self, other: &Self) {
        for (keys, other) in self.0.iter_mut().zip(&other.0) {
            keys.is_all |= other.is_all;
            keys.named.extend(other.named.iter().cloned());
        }
    }

    pub(crate) fn add_for_transport_socket(&mut self, key: &str) {
        self.0[TRANSPORT_SOCKET].named.insert(key.to_owned());
    }

    /// The metadata of an endpoint with these tags; `None` if none of them is wanted.
    pub(super) fn metadata(&self, tags: &Labels) -> Option<Metadata> {
        let mut metadata = Metadata::default();
        for (namespace, keys) in NAMESPACES.into_iter().zip(&self.0) {
            let wanted = tags.iter().filter(|(key, _)| keys.contains(key) && *key != "kuma.io/service");
            let labels = string_struct(wanted.map(|(key, value)| (key.as_str(), value.as_str())));
            if !labels.fields.is_empty() {
                metadata.filter_metadata.insert(namespace.to_owned(), labels);
            }
        }
        (!metadata.filter_metadata.is_empty()).then_some(metadata)
    }
}

/// The keys that follow the name of a namespace: in `%UPSTREAM_METADATA(envoy.lb:KEY)%`, or in an encoded `Metadata`.
fn keys_after(rest: &[u8]) -> Option<Vec<String>> {
    const MAP_VALUE_TAG: u8 = 2 << 3 | 2;
    match rest.split_first()? {
        (b':', rest) => {
            let len = rest.iter().position(|byte| !byte.is_ascii_alphanumeric() && !b"-_./".contains(byte))?;
            (rest[len] == b')').then(|| vec![String::from_utf8_lossy(&rest[..len]).into_owned()])
        }
        (&MAP_VALUE_TAG, rest) => {
            let fields = Struct::decode_length_delimited(rest).ok()?.fields;
            fields.into_iter().map(|(key, value)| value.kind.and(Some(key))).collect()
        }
        _ => None,
    }
}
