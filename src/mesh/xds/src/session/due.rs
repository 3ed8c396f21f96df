//! The changes of one type that a proxy still needs, grouped by how soon they are sent.

use std::sync::Arc;

use super::known_versions::ProxyHas;
use crate::names::{POD_ADDRESSES, controls_access, has_permissions};
use crate::proxy_config::{ResourceType, VersionedResource};

/// Maximum number of clusters or listeners that one response replaces. Envoy reads nothing else while it applies a response.
/// It also keeps both versions of a cluster until the new one is warm, so replacing all at once would nearly double its memory.
const BATCH_LEN_MAX: usize = 128;

/// See the module.
#[derive(Clone, Debug, Default)]
pub(super) struct Due {
    /// New versions of listeners with permissions, at their old addresses, of their parts, and of the identities of Pods.
    /// They can be sent before all others of their type.
    pub(super) permissions: Vec<VersionedResource>,
    /// New versions of clusters, of outbound listeners at their old addresses, and of their parts. They are sent in batches.
    pub(super) replacements: Vec<VersionedResource>,
    /// All other new and changed resources. They are sent together.
    pub(super) others: Vec<VersionedResource>,
    /// Resources that are gone.
    pub(super) removals: Vec<Arc<str>>,
    /// The proxy may have no version at all of some replacements.
    replaces_unknown: bool,
}

impl Due {
    /// Adds a resource of which the proxy has something else.
    pub(super) fn add(&mut self, ty: ResourceType, wanted: VersionedResource, has: ProxyHas) {
        let name = &wanted.resource.name;
        let keeps_address =
            matches!(has, ProxyHas::Version(has) if has.address_mark() == wanted.version.address_mark());
        let replaces_part =
            matches!(ty, ResourceType::Route | ResourceType::ExtensionConfig) && has != ProxyHas::Nothing;
        let group = match ty {
            _ if replaces_part && (has_permissions(name) || name.starts_with(POD_ADDRESSES)) => &mut self.permissions,
            _ if replaces_part && !controls_access(name) => &mut self.replacements,
            ResourceType::Cluster if has != ProxyHas::Nothing => &mut self.replacements,
            ResourceType::Listener if keeps_address && has_permissions(name) => &mut self.permissions,
            ResourceType::Listener if keeps_address && !controls_access(name) => &mut self.replacements,
            _ => &mut self.others,
        };
        group.push(wanted);
        self.replaces_unknown |= has == ProxyHas::UnknownVersion;
    }

    /// The next batch starts after this name, so that resources which change again and again keep no others back.
    pub(super) fn continue_after(&mut self, name: &str) {
        let sent = self.replacements.partition_point(|entry| *entry.resource.name <= *name);
        self.replacements.rotate_left(sent);
    }

    /// The number of new and changed resources.
    pub(super) fn upserts_len(&self) -> usize {
        self.permissions.len() + self.replacements.len() + self.others.len()
    }

    /// Whether the proxy may have no version of some of them.
    pub(super) fn may_bring_new(&self) -> bool {
        !self.others.is_empty() || (self.replaces_unknown && !self.replacements.is_empty())
    }

    /// Takes the next batch of replacements.
    pub(super) fn take_batch(&mut self) -> Vec<VersionedResource> {
        if self.replacements.len() <= BATCH_LEN_MAX {
            // No empty list keeps its memory.
            return std::mem::take(&mut self.replacements);
        }
        self.replacements.drain(..BATCH_LEN_MAX).collect()
    }
}
