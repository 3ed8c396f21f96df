//! Groups the dataplanes that have the same name and SPIFFE ID as callers.

use std::sync::Arc;

use imbl::OrdMap;
use model::Resource;
use model::kinds::mesh_identity::MeshIdentity;
use model::labels::{NAMESPACE, SERVICE_ACCOUNT, WORKLOAD, ZONE};

use super::{DataplaneEntry, name_workload};
use crate::proxy_config::digest::{InputsHash, digest};

/// The labels that the members of a group have in common.
const SHARED_LABELS: [&str; 4] = [NAMESPACE, SERVICE_ACCOUNT, WORKLOAD, ZONE];

/// The dataplanes by group and name.
#[derive(Clone, Debug, Default)]
pub(in crate::view) struct WorkloadIndex(OrdMap<(InputsHash, Arc<str>), Arc<DataplaneEntry>>);

impl WorkloadIndex {
    pub(super) fn replace(&mut self, old: Option<&Arc<DataplaneEntry>>, new: Option<&Arc<DataplaneEntry>>) {
        if let Some(old) = old {
            self.0.remove(&locate(old));
        }
        self.0.extend(new.map(|new| (locate(new), Arc::clone(new))));
    }

    /// The first wanted member of each group, or all wanted ones if one of these MeshIdentities may tell members apart.
    pub(in crate::view) fn sample<'a>(
        &self,
        mut identities: impl Iterator<Item = &'a Arc<Resource>>,
        is_wanted: impl Fn(&DataplaneEntry) -> bool,
    ) -> Vec<&Arc<DataplaneEntry>> {
        let takes_all = identities.any(|identity| reads_other_labels(identity));
        let mut last = None;
        let first = self.0.iter().filter(|((group, _), entry)| {
            let is_taken = (takes_all || last != Some(*group)) && is_wanted(entry);
            last = is_taken.then_some(*group).or(last);
            is_taken
        });
        first.map(|(_, entry)| entry).collect()
    }
}

fn locate(entry: &DataplaneEntry) -> (InputsHash, Arc<str>) {
    let name = entry.name();
    let labels = SHARED_LABELS.map(|key| entry.labels.get(key));
    (digest((name_workload(&entry.labels, name), labels, entry.spec.is_zone_proxy().then_some(name))), Arc::clone(name))
}

/// Whether a MeshIdentity may treat the members of a group differently.
fn reads_other_labels(identity: &Resource) -> bool {
    let Some(spec) = identity.spec::<MeshIdentity>() else { return false };
    let mut selected = spec.selector.iter().flat_map(|it| &it.dataplane).flat_map(|it| &it.match_labels).flatten();
    selected.any(|(key, _)| !SHARED_LABELS.contains(&key.as_str()))
        || spec.spiffe_id.iter().flat_map(|it| &it.path).any(|template| template.contains("label"))
}
