//! Finds the few policies that can select a dataplane. Labels are hashed, so that the index is small and quick to build for each
//! version of a set. A collision only adds a candidate.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use super::selector::Selector;
use super::{ProxySubject, required_labels};
use crate::policy::Policy;

/// The hash of the key and the value of a label.
pub(super) type LabelHash = u32;

pub(super) fn label_hash(label: (&str, &str)) -> LabelHash {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(label) as LabelHash
}

/// Neighbors in a set that select the same, such as the policies that each service has for all its callers. They are matched as one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PolicyRun {
    /// The position of the first policy.
    pub(crate) start: u32,
    len: u32,
}

/// The positions of the policies in these runs.
pub(crate) fn list_positions(runs: &[PolicyRun]) -> Vec<u32> {
    runs.iter().flat_map(|run| run.start..run.start + run.len).collect()
}

/// The runs of the policies in a set.
#[derive(Debug, Default)]
pub(crate) struct PolicyIndex {
    /// Those that require no label.
    unconditional: Vec<PolicyRun>,
    /// The others, sorted by the one of their labels that the fewest policies require.
    by_label: Vec<(LabelHash, PolicyRun)>,
}

impl PolicyIndex {
    pub(crate) fn new(policies: &[Arc<Policy>]) -> Self {
        let mut all: Vec<_> = policies.iter().flat_map(|policy| required_labels(policy).map(label_hash)).collect();
        all.sort_unstable();
        let count = |label: &LabelHash| all.partition_point(|it| it <= label) - all.partition_point(|it| it < label);
        let mut index = Self::default();
        let mut start = 0;
        for alike in policies.chunk_by(|a, b| a.shadow == b.shadow && Selector::new(a) == Selector::new(b)) {
            let run = PolicyRun { start, len: alike.len() as u32 };
            start += run.len;
            match required_labels(&alike[0]).map(label_hash).min_by_key(count) {
                Some(rarest) => index.by_label.push((rarest, run)),
                None => index.unconditional.push(run),
            }
        }
        index.by_label.sort_unstable();
        index
    }

    /// The policies that may select a dataplane, in ascending order.
    pub(crate) fn candidates(&self, subject: &ProxySubject) -> Vec<PolicyRun> {
        let mut found = self.unconditional.clone();
        for label in &subject.label_hashes {
            let rest = &self.by_label[self.by_label.partition_point(|(own, _)| own < label)..];
            found.extend(rest.iter().take_while(|(own, _)| own == label).map(|(_, run)| run));
        }
        found.sort_unstable();
        found.dedup();
        found
    }
}

#[cfg(test)]
mod tests {
    use model::registry::{DATAPLANE, MESH_TRAFFIC_PERMISSION};
    use model::{Key, Labels, Meta, Resource, Spec, Timestamp};
    use serde_json::json;

    use super::*;

    #[test]
    fn the_policies_of_other_workloads_are_no_candidates_and_those_for_all_are_one() {
        let labels = |n: u32| Labels::from([("area".into(), "shop".into()), ("name".into(), n.to_string())]);
        let resource = |kind, labels, spec| {
            let meta = Meta { labels, ..Meta::new(Timestamp::UNIX_EPOCH) };
            Arc::new(Resource {
                key: Key::new(kind, "m", "a"),
                meta,
                spec: Spec::from_typed(spec).unwrap(),
                status: None,
            })
        };
        let specs = (0..100).map(|n| json!({"targetRef": {"kind": "Dataplane", "labels": labels(n)}}));
        let policy = |spec| Arc::new(Policy::read(&resource(MESH_TRAFFIC_PERMISSION, Labels::new(), spec)).unwrap());
        let policies: Vec<_> = specs.chain([json!({}), json!({})]).map(policy).collect();
        let subject = ProxySubject::read(&resource(DATAPLANE, labels(7), json!({}))).unwrap();
        let candidates = PolicyIndex::new(&policies).candidates(&subject);
        assert_eq!((candidates.len(), list_positions(&candidates)), (2, vec![7, 100, 101]));
    }
}
