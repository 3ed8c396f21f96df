//! The members of a MeshMultiZoneService that proxies call.
//!
//! Each cluster of the service lists the SPIFFE IDs of all members, and a namespace or a zone can add any number of members. So their IDs
//! are limited. A member whose IDs do not fit gets no calls, because callers would refuse its certificates.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::Key;

use super::PortEndpoints;
use crate::proxy_config::PolicyFault;
use crate::view::MeshView;
use crate::view::destinations::{Destination, Details};

/// Bytes of SPIFFE IDs that one namespace adds: about 130 usual ones.
const NAMESPACE_IDS_LEN_MAX: usize = 16 << 10;
/// The same for all of another zone, which can invent namespaces.
const ZONE_IDS_LEN_MAX: usize = 32 << 10;
/// What each ID counts beside its text: a short one needs almost as much memory in Envoy.
const ID_OVERHEAD: usize = 64;

#[derive(Debug, Default, PartialEq)]
pub(super) struct Members {
    /// Those that are in this zone, or available in theirs.
    called: Vec<Key>,
    pub(super) spiffe_ids: Arc<BTreeSet<String>>,
    /// Names one member that is left out.
    pub(super) fault: Option<PolicyFault>,
}

/// The members of one namespace that are within its limit.
#[derive(Default)]
struct OfNamespace<'a> {
    services: Vec<&'a Key>,
    ids: BTreeSet<&'a str>,
    ids_len: usize,
}

impl Members {
    pub(super) fn of(view: &MeshView, destination: &Destination) -> Self {
        let Details::MultiZone(selected) = &destination.details else { return Self::default() };
        let mut members: Vec<&Destination> =
            selected.iter().filter_map(|kri| Some(&**view.destinations.by_kri(kri)?)).collect();
        let is_limited = view.settings.ports_of_namespace_max.is_some();
        let left_out = if is_limited { beyond_limits(&members) } else { BTreeSet::new() };
        members.retain(|member| !left_out.contains(&member.key));
        let is_called = |member: &Destination| {
            member.is_local || matches!(member.details, Details::Service { available: true, .. })
        };
        let ids: BTreeSet<_> = members.iter().flat_map(|member| spiffe_ids(member)).collect();
        Self {
            called: members.iter().filter(|member| is_called(member)).map(|member| member.key.clone()).collect(),
            spiffe_ids: Arc::new(ids.into_iter().map(str::to_owned).collect()),
            fault: left_out.first().map(|member| fault(destination, member)),
        }
    }

    /// The ports with this name of the members that are called.
    pub(super) fn ports<'a>(&self, view: &'a MeshView, section: &str) -> Vec<&'a PortEndpoints> {
        self.called.iter().filter_map(|member| Some(&**view.endpoints_of(member)?.port(section)?)).collect()
    }
}

fn spiffe_ids(member: &Destination) -> impl Iterator<Item = &str> {
    let ids = if let Details::Service { spiffe_ids, .. } = &member.details { Some(spiffe_ids.iter()) } else { None };
    ids.into_iter().flatten().map(String::as_str)
}

/// The members whose SPIFFE IDs do not fit. In a zone that has too many, the largest namespaces give way.
fn beyond_limits<'a>(members: &[&'a Destination]) -> BTreeSet<&'a Key> {
    let (mut beyond, mut namespaces) = (BTreeSet::new(), BTreeMap::<_, OfNamespace<'_>>::new());
    for member in members {
        let other_zone = (!member.is_local).then_some(&member.kri.zone);
        let namespace = namespaces.entry((other_zone, &member.kri.namespace)).or_default();
        let added: usize =
            spiffe_ids(member).filter(|id| !namespace.ids.contains(id)).map(|id| ID_OVERHEAD + id.len()).sum();
        let limit = match (member.kri.namespace.is_empty(), member.is_local) {
            (false, _) => NAMESPACE_IDS_LEN_MAX,
            (true, false) => ZONE_IDS_LEN_MAX,
            (true, true) => usize::MAX,
        };
        if namespace.ids_len + added > limit {
            beyond.insert(&member.key);
            continue;
        }
        namespace.services.push(&member.key);
        namespace.ids.extend(spiffe_ids(member));
        namespace.ids_len += added;
    }
    let mut remote: Vec<_> = namespaces.into_iter().filter_map(|((zone, _), kept)| Some((zone?, kept))).collect();
    remote.sort_by_key(|(_, namespace)| namespace.ids_len);
    let mut zone_lens = BTreeMap::new();
    for (zone, namespace) in remote {
        let len = zone_lens.entry(zone).or_insert(0);
        *len += namespace.ids_len;
        if *len > ZONE_IDS_LEN_MAX {
            beyond.extend(namespace.services);
        }
    }
    beyond
}

fn fault(service: &Destination, member: &Key) -> PolicyFault {
    let message = format!(
        "its member {} and maybe others are left out, because their namespace has more than {} KiB of SPIFFE IDs, or their zone \
         more than {} KiB: select fewer services, or set policies.maxPortsPerNamespace to 0",
        member.name,
        NAMESPACE_IDS_LEN_MAX >> 10,
        ZONE_IDS_LEN_MAX >> 10
    );
    PolicyFault { key: service.key.clone(), message }
}
