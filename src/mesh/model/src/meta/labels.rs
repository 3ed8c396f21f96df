//! The labels of a resource, as a small map that is cheap to copy.

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A key and its value.
pub type LabelPair = Arc<(String, String)>;

/// The keys and values of [`Labels`], in order.
pub type LabelIter<'a> = std::iter::Map<std::slice::Iter<'a, LabelPair>, fn(&LabelPair) -> (&String, &String)>;

/// Labels, ordered by key. It behaves and serializes like a `BTreeMap<String, String>`. A clone shares everything, and a changed
/// clone shares the labels that stay.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Labels(
    /// Sorted by unique keys. It is `None` instead of empty.
    Option<Arc<Vec<LabelPair>>>,
);

impl Labels {
    pub const fn new() -> Self {
        Self(None)
    }

    pub fn pairs(&self) -> &[LabelPair] {
        self.0.as_deref().map_or(&[], Vec::as_slice)
    }

    pub fn len(&self) -> usize {
        self.pairs().len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub fn iter(&self) -> LabelIter<'_> {
        self.pairs().iter().map(|pair| (&pair.0, &pair.1))
    }

    pub fn keys(&self) -> impl Iterator<Item = &String> + Clone {
        self.iter().map(|(key, _)| key)
    }

    pub fn values(&self) -> impl Iterator<Item = &String> + Clone {
        self.iter().map(|(_, value)| value)
    }

    pub fn get(&self, key: &(impl AsRef<str> + ?Sized)) -> Option<&String> {
        self.get_key_value(key).map(|(_, value)| value)
    }

    pub fn get_key_value(&self, key: &(impl AsRef<str> + ?Sized)) -> Option<(&String, &String)> {
        let (key, value) = &*self.pairs()[self.search(key.as_ref()).ok()?];
        Some((key, value))
    }

    pub fn contains_key(&self, key: &(impl AsRef<str> + ?Sized)) -> bool {
        self.search(key.as_ref()).is_ok()
    }

    /// Returns the previous value.
    pub fn insert(&mut self, key: String, value: String) -> Option<String> {
        match self.search(&key) {
            Ok(at) if self.pairs()[at].1 == value => Some(value),
            Ok(at) => Some(self.edit(|pairs| std::mem::replace(&mut pairs[at], Arc::new((key, value)))).1.clone()),
            Err(at) => {
                self.edit(|pairs| pairs.insert(at, Arc::new((key, value))));
                None
            }
        }
    }

    /// Returns the value that the key has afterwards.
    pub fn insert_if_absent(&mut self, key: &str, value: &str) -> &String {
        let at = self.search(key).unwrap_or_else(|at| {
            self.edit(|pairs| pairs.insert(at, Arc::new((key.to_owned(), value.to_owned()))));
            at
        });
        &self.pairs()[at].1
    }

    pub fn remove(&mut self, key: &(impl AsRef<str> + ?Sized)) -> Option<String> {
        let at = self.search(key.as_ref()).ok()?;
        Some(self.edit(|pairs| pairs.remove(at)).1.clone())
    }

    pub fn retain(&mut self, mut keeps: impl FnMut(&String, &String) -> bool) {
        *self = Self::from_sorted(self.pairs().iter().filter(|pair| keeps(&pair.0, &pair.1)).cloned().collect());
    }

    /// Equal labels that share each pair with all other interned labels of the process. Use it for those that are kept for long.
    #[must_use]
    pub fn intern(&self) -> Self {
        static POOL: LazyLock<Mutex<Pool>> = LazyLock::new(Mutex::default);
        let mut pool = POOL.lock().unwrap_or_else(PoisonError::into_inner);
        let pairs: Vec<_> = self.pairs().iter().map(|pair| pool.intern(pair)).collect();
        let is_interned = pairs.iter().map(Arc::as_ptr).eq(self.pairs().iter().map(Arc::as_ptr));
        if is_interned { self.clone() } else { Self::from_sorted(pairs) }
    }

    fn from_sorted(pairs: Vec<LabelPair>) -> Self {
        Self((!pairs.is_empty()).then(|| Arc::new(pairs)))
    }

    fn search(&self, key: &str) -> Result<usize, usize> {
        self.pairs().binary_search_by(|pair| pair.0.as_str().cmp(key))
    }

    fn append(&mut self, added: Vec<LabelPair>) {
        self.edit(|pairs| {
            // The sort is stable, and the first pair of each key stays.
            pairs.splice(..0, added.into_iter().rev());
            pairs.sort_by(|a, b| a.0.cmp(&b.0));
            pairs.dedup_by(|a, b| a.0 == b.0);
        });
    }

    fn edit<T>(&mut self, change: impl FnOnce(&mut Vec<LabelPair>) -> T) -> T {
        let result = change(Arc::make_mut(self.0.get_or_insert_default()));
        self.0.take_if(|pairs| pairs.is_empty());
        result
    }
}

/// Interned pairs. Unused ones are removed whenever it has doubled.
#[derive(Default)]
struct Pool {
    pairs: HashSet<LabelPair>,
    sweep_at: usize,
}

impl Pool {
    fn intern(&mut self, pair: &LabelPair) -> LabelPair {
        if let Some(known) = self.pairs.get(pair) {
            return Arc::clone(known);
        }
        if self.pairs.len() >= self.sweep_at {
            self.pairs.retain(|known| Arc::strong_count(known) > 1);
            self.pairs.shrink_to_fit();
            self.sweep_at = 2 * self.pairs.len();
        }
        self.pairs.insert(Arc::clone(pair));
        Arc::clone(pair)
    }
}

/// If a key occurs twice, the later value wins.
impl Extend<(String, String)> for Labels {
    fn extend<I: IntoIterator<Item = (String, String)>>(&mut self, labels: I) {
        self.append(labels.into_iter().map(Arc::new).collect());
    }
}

impl FromIterator<(String, String)> for Labels {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(pairs: I) -> Self {
        let mut labels = Self::new();
        labels.extend(pairs);
        labels
    }
}

impl<const N: usize> From<[(String, String); N]> for Labels {
    fn from(pairs: [(String, String); N]) -> Self {
        Self::from_iter(pairs)
    }
}

impl IntoIterator for Labels {
    type Item = (String, String);
    type IntoIter = std::iter::Map<std::vec::IntoIter<LabelPair>, fn(LabelPair) -> Self::Item>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.map(Arc::unwrap_or_clone).unwrap_or_default().into_iter().map(Arc::unwrap_or_clone)
    }
}

impl<'a> IntoIterator for &'a Labels {
    type Item = (&'a String, &'a String);
    type IntoIter = LabelIter<'a>;

    fn into_iter(self) -> LabelIter<'a> {
        self.iter()
    }
}

/// Panics if the key is missing, as other maps do.
impl std::ops::Index<&str> for Labels {
    type Output = String;

    fn index(&self, key: &str) -> &String {
        self.get(key).unwrap_or_else(|| panic!("no label {key:?}"))
    }
}

impl fmt::Debug for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl Serialize for Labels {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self)
    }
}

impl<'de> Deserialize<'de> for Labels {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BTreeMap::deserialize(deserializer).map(Self::from_iter)
    }
}

impl JsonSchema for Labels {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> std::borrow::Cow<'static, str> {
        BTreeMap::<String, String>::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        BTreeMap::<String, String>::json_schema(generator)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn labels_behave_like_an_ordered_map(steps in prop::collection::vec((0..6, "[a-d]", "[x-z]"), 0..30)) {
            let mut labels = Labels::new();
            let mut map = BTreeMap::new();
            for (step, key, value) in steps {
                let copy = labels.clone();
                let map_before = map.clone();
                match step {
                    0 => prop_assert_eq!(labels.insert(key.clone(), value.clone()), map.insert(key, value)),
                    1 => prop_assert_eq!(labels.insert_if_absent(&key, &value), &*map.entry(key).or_insert(value)),
                    2 => prop_assert_eq!(labels.remove(&key), map.remove(&key)),
                    3 => {
                        labels.retain(|_, own| *own != value);
                        map.retain(|_, own| *own != value);
                    }
                    4 => {
                        let added = [("b".to_owned(), String::new()), (key, value)];
                        labels.extend(added.clone());
                        map.extend(added);
                    }
                    _ => labels = labels.intern(),
                }
                prop_assert!(labels.iter().eq(&map) && copy.iter().eq(&map_before));
                prop_assert_eq!(labels.cmp(&copy), map.cmp(&map_before));
                prop_assert_eq!(labels.is_empty(), map.is_empty());
                prop_assert_eq!(serde_json::to_string(&labels).unwrap(), serde_json::to_string(&map).unwrap());
            }
        }
    }

    #[test]
    fn the_pool_shares_pairs_in_use_and_forgets_the_others() {
        let mut pool = Pool::default();
        let pair = |value: usize| Arc::new(("pod".to_owned(), value.to_string()));
        let used = pool.intern(&pair(0));
        (1..1000).for_each(|value| drop(pool.intern(&pair(value))));
        assert!(Arc::ptr_eq(&used, &pool.intern(&pair(0))));
        assert_eq!(pool.pairs.len(), 2);
    }
}
