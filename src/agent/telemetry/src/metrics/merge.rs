//! Joins the metrics of Envoy and of the applications. Their names, values and labels stay, and labels are added.

use std::collections::{BTreeMap, HashMap};

use super::exposition::{Family, FamilyKind, Sample};

/// The format allows one family for each name. If their types differ, it has none.
pub(super) fn join_families(scraped: Vec<Family>) -> Vec<Family> {
    let mut joined: Vec<Family> = Vec::new();
    let mut places: HashMap<String, usize> = HashMap::new();
    for mut family in scraped {
        match places.get(&family.name).map(|place| &mut joined[*place]) {
            Some(first) => {
                if first.kind != family.kind {
                    first.kind = FamilyKind::Untyped;
                }
                first.samples.append(&mut family.samples);
            }
            None => {
                places.insert(family.name.clone(), joined.len());
                joined.push(family);
            }
        }
    }
    joined
}

/// Adds labels to all samples. A label that a sample has already stays.
pub(super) fn add_labels(families: &mut [Family], labels: &BTreeMap<String, String>) {
    let labels = Vec::from_iter(labels.iter().map(|(name, value)| (to_label_name(name), value)));
    let add = |sample: &mut Sample| {
        // There may be many samples, and a list that grows by itself takes up to twice as much memory.
        sample.labels.reserve_exact(labels.len());
        for (name, value) in &labels {
            if sample.label(name).is_none() {
                sample.labels.push((name.clone(), (*value).clone()));
            }
        }
    };
    families.iter_mut().flat_map(|family| &mut family.samples).for_each(add);
}

/// Replaces what Prometheus does not allow in the name of a label.
fn to_label_name(name: &str) -> String {
    name.chars().map(|c| if c.is_ascii_alphanumeric() || c == '_' { c } else { '_' }).collect()
}
