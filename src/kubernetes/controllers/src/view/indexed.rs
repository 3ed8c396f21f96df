//! The objects of one kind in a namespace, with indexes, so that the work for one object does not read all others.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;

use kubernetes_convert::objects::{EndpointSliceView, PodView, ServiceView};

use crate::objects::HasMetadata;

/// An object that is found by other texts than its name.
pub(crate) trait HasTerms: HasMetadata {
    fn terms(&self) -> impl Iterator<Item = &str> {
        std::iter::empty()
    }
}

impl HasTerms for ServiceView {}

impl HasTerms for PodView {
    fn terms(&self) -> impl Iterator<Item = &str> {
        self.status.addresses()
    }
}

/// Its Service, and the Pod and the first address of each endpoint.
impl HasTerms for EndpointSliceView {
    fn terms(&self) -> impl Iterator<Item = &str> {
        let endpoints = self.endpoints.iter().flat_map(|it| [it.pod().map(|pod| &pod.name), it.addresses.first()]);
        endpoints.flatten().map(String::as_str).chain(self.service())
    }
}

/// Objects in no particular order.
#[derive(Debug)]
pub(crate) struct Indexed<T> {
    objects: Vec<T>,
    places: BTreeMap<String, usize>,
    /// Each term with the place of each object that has it.
    terms: BTreeSet<(String, usize)>,
}

impl<T> Default for Indexed<T> {
    fn default() -> Self {
        Self { objects: Vec::new(), places: BTreeMap::new(), terms: BTreeSet::new() }
    }
}

impl<T> Deref for Indexed<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.objects
    }
}

impl<T: HasTerms> From<Vec<T>> for Indexed<T> {
    fn from(objects: Vec<T>) -> Self {
        let mut all = Self { objects, ..Self::default() };
        (0..all.len()).for_each(|place| all.index(place));
        all
    }
}

impl<T: HasTerms> Indexed<T> {
    pub(crate) fn named(&self, name: &str) -> Option<&T> {
        self.places.get(name).map(|place| &self.objects[*place])
    }

    /// The objects with any of these texts as their name or as a term, each once.
    pub(crate) fn find<'t>(&self, texts: impl IntoIterator<Item = &'t str>) -> Vec<&T> {
        let mut places = BTreeSet::<&usize>::new();
        for text in BTreeSet::from_iter(texts) {
            let entries = self.terms.range((text.to_owned(), 0)..).take_while(|(term, _)| term == text);
            places.extend(entries.map(|(_, place)| place).chain(self.places.get(text)));
        }
        places.into_iter().map(|place| &self.objects[*place]).collect()
    }

    /// Adds, replaces or removes the object with this name, and returns the previous one.
    pub(crate) fn replace(&mut self, name: &str, new: Option<T>) -> Option<T> {
        let place = self.places.get(name).copied();
        let end = self.len();
        // The last object takes the place of the previous one.
        self.objects.extend(new);
        let old = place.map(|place| {
            self.unindex(place);
            self.unindex(self.len() - 1);
            self.objects.swap_remove(place)
        });
        self.index(place.unwrap_or(end));
        old
    }

    fn index(&mut self, place: usize) {
        let Some(object) = self.objects.get(place) else { return };
        self.places.insert(object.metadata().name.clone(), place);
        self.terms.extend(object.terms().map(|term| (term.to_owned(), place)));
    }

    fn unindex(&mut self, place: usize) {
        self.places.remove(&self.objects[place].metadata().name);
        for term in self.objects[place].terms() {
            self.terms.remove(&(term.to_owned(), place));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn the_indexes_follow_all_sequences_of_four_changes() {
        for sequence in 0..9_usize.pow(4) {
            let mut pods = Indexed::<PodView>::default();
            let mut expected = BTreeMap::new();
            for change in (0..4).map(|step| sequence / 9_usize.pow(step) % 9) {
                let name = ["a", "b", "c"][change / 3];
                let address = [None, Some("::1"), Some("::2")][change % 3];
                let pod =
                    address.map(|ip| from_value(json!({"metadata": {"name": name}, "status": {"podIP": ip}})).unwrap());
                let old = pods.replace(name, pod).map(|pod| pod.status.pod_ip);
                assert_eq!(old.as_deref(), expected.insert(name, address).flatten());
            }
            let rebuilt = Indexed::from(pods.to_vec());
            assert_eq!((&pods.places, &pods.terms), (&rebuilt.places, &rebuilt.terms));
            assert_eq!(pods.find(["::1"]).len(), expected.values().filter(|ip| **ip == Some("::1")).count());
        }
    }
}
