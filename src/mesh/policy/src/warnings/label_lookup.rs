//! Finds the resources of a mesh by their labels, without reading all of them for each policy.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use model::kri::display_name;
use model::labels::DISPLAY_NAME;
use model::{Kind, Labels, Resource};

/// The resources by their kind, and by the key and the value of a label. A key is indexed when it is first asked for.
#[derive(Default)]
pub(super) struct LabelLookup<'a>(BTreeMap<(Kind, String), ByValue<'a>>);

type ByValue<'a> = HashMap<&'a str, Vec<&'a Arc<Resource>>>;

impl<'a> LabelLookup<'a> {
    /// The resources of a kind that have all these labels, in the order of `in_mesh`.
    pub(super) fn select<'b, I: Iterator<Item = &'a Arc<Resource>>>(
        &mut self,
        kind: Kind,
        labels: impl IntoIterator<Item = (&'b String, &'b String)>,
        in_mesh: impl Fn(Kind) -> I,
    ) -> Vec<&'a Arc<Resource>> {
        let labels = Vec::from_iter(labels.into_iter().map(|(key, value)| ((kind, key.clone()), value.as_str())));
        for (indexed @ (_, key), _) in &labels {
            self.0.entry(indexed.clone()).or_insert_with(|| {
                let mut by_value = HashMap::<_, Vec<_>>::new();
                for (value, resource) in in_mesh(kind).filter_map(|it| Some((label_value(it, key)?, it))) {
                    by_value.entry(value).or_default().push(resource);
                }
                by_value
            });
        }
        let lists =
            labels.iter().map(|(key, value)| self.0.get(key).and_then(|all| all.get(value)).map_or(&[][..], |it| it));
        let Some(shortest) = lists.min_by_key(|list| list.len()) else { return in_mesh(kind).collect() };
        let has_all = |it: &&Arc<Resource>| labels.iter().all(|((_, key), value)| label_value(it, key) == Some(*value));
        shortest.iter().copied().filter(has_all).collect()
    }
}

pub(super) fn has_labels(resource: &Resource, wanted: &Labels) -> bool {
    wanted.iter().all(|(key, value)| label_value(resource, key) == Some(value.as_str()))
}

pub(super) fn label_value<'a>(resource: &'a Resource, key: &str) -> Option<&'a str> {
    if key == DISPLAY_NAME { Some(display_name(resource)) } else { resource.label(key) }
}
