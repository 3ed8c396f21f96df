//! Splits one listener.

use std::sync::Arc;

use memchr::memmem;
use prost::Message;

use super::chain::{ChainSplit, MARK_LISTENER, mark};
use super::identities::AcceptedIdentities;
use crate::bootstrap::ProxyMetadata;
use crate::encode::{canonical, encode};
use crate::envoy::core::Metadata;
use crate::envoy::listener::Listener;
use crate::generators::envoy_builders::TAGS_NAMESPACE;
use crate::proxy_config::{ChainGrants, EncodedResource, ResourceType};
use crate::resource_set::{CallerRules, ListenerResource, Origin};

/// What was moved out of listeners.
#[derive(Debug, Default)]
pub(crate) struct SplitResources {
    /// Routes and filters. The caller takes them after each listener.
    pub(crate) encoded: Vec<EncodedResource>,
    pub(crate) identities: Vec<AcceptedIdentities>,
    pub(crate) grants: Vec<Arc<ChainGrants>>,
    /// Whether Envoy may read the tags of a listener, as for an access log.
    pub(crate) reads_tags: bool,
}

/// Returns the encoded rest of the listener. `callers` are its permissions, if it has any.
pub(crate) fn split_listener(
    resource: ListenerResource,
    callers: Option<&CallerRules>,
    proxy: &ProxyMetadata,
    moved: &mut SplitResources,
) -> EncodedResource {
    let name = resource.name().to_owned();
    if !carries_calls(resource.origin) {
        return encode(ResourceType::Listener, &name, &resource.pack());
    }
    let ListenerResource { origin, mut listener, chains, .. } = resource;
    let mut with_http = Vec::new();
    let has_one_tls_chain = chains.iter().filter(|chain| chain.terminates_tls()).count() == 1;
    for chain in chains {
        let mut split = ChainSplit::new(&name, origin, &chain, callers, has_one_tls_chain);
        listener.filter_chains.push(split.split(chain, proxy));
        with_http.push(split.has_moved_http);
        moved.encoded.append(&mut split.encoded);
        moved.identities.extend(split.identities);
        moved.grants.extend(split.grants.map(Arc::new));
    }
    moved.reads_tags |= !remove_unread_tags(&mut listener, &moved.encoded);
    // Envoy 1.40 crashes if it gets a connection manager for a chain that has outlived its version of the listener: RDS uses
    // the freed init manager of that version. So every change of the listener also replaces these chains.
    if with_http.contains(&true) {
        let content = canonical(&listener);
        for (chain, _) in listener.filter_chains.iter_mut().zip(with_http).filter(|(_, has_http)| *has_http) {
            mark(chain, MARK_LISTENER, &content);
        }
    }
    encode(ResourceType::Listener, &name, &listener)
}

fn carries_calls(origin: Origin) -> bool {
    use Origin::{DirectAccess, Egress, Gateway, Inbound, Ingress, Outbound, Transparent};
    matches!(origin, Inbound | Outbound | Transparent | DirectAccess | Ingress | Egress | Gateway)
}

/// Patches select listeners by their tags. In Envoy, a changed label of the Dataplane would only drain the listener.
/// Returns `false` if the tags stay, because something names them.
fn remove_unread_tags(listener: &mut Listener, moved: &[EncodedResource]) -> bool {
    let mut metadata = listener.metadata.take().unwrap_or_default();
    let names_tags = |bytes: &[u8]| memmem::find(bytes, TAGS_NAMESPACE.as_bytes()).is_some();
    let are_unread = !names_tags(&listener.encode_to_vec()) && !moved.iter().any(|it| names_tags(&it.body.bytes()));
    if are_unread {
        metadata.filter_metadata.remove(TAGS_NAMESPACE);
    }
    listener.metadata = Some(metadata).filter(|rest| *rest != Metadata::default());
    are_unread
}
