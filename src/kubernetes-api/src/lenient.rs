//! Objects that users have written. One that cannot be read must not keep the others of its list or watch from being read.

use std::fmt;

use serde::de::{DeserializeOwned, DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value, json};

/// Levels of an object that are read. The parser fails at 128, and Kubernetes stores thousands.
const DEPTH_MAX: usize = 64;

/// An object, whether or not it can be read as `T`.
#[derive(Clone, Debug)]
pub(crate) enum Lenient<T> {
    Read(T),
    /// An object with nothing but its name and version.
    Unreadable(Value),
}

impl<T> Lenient<T> {
    pub(crate) fn read(self) -> Option<T> {
        if let Self::Read(object) = self { Some(object) } else { None }
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Lenient<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let object = Levels(DEPTH_MAX).deserialize(deserializer)?;
        Ok(T::deserialize(&object).map(Self::Read).unwrap_or_else(|_| {
            let field = |name: &str| Some((name.to_owned(), object["metadata"].get(name)?.clone()));
            let metadata: Map<_, _> = ["name", "namespace", "uid", "resourceVersion"].into_iter().filter_map(field).collect();
            let stub = json!({"metadata": metadata});
            // The error can quote a Secret.
            tracing::warn!(object = %stub, expected = std::any::type_name::<T>(), "an object cannot be read and is ignored");
            Self::Unreadable(stub)
        }))
    }
}

/// Reads so many levels of a value. What is deeper becomes `null`.
#[derive(Clone, Copy)]
struct Levels(usize);

impl<'de> DeserializeSeed<'de> for Levels {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        match self.0.checked_sub(1) {
            Some(below) => deserializer.deserialize_any(Self(below)),
            None => IgnoredAny::deserialize(deserializer).map(|_| Value::Null),
        }
    }
}

macro_rules! scalars {
    ($($visit:ident: $scalar:ty),*) => { $(
        fn $visit<E>(self, value: $scalar) -> Result<Value, E> {
            Ok(value.into())
        }
    )* };
}

impl<'de> Visitor<'de> for Levels {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    scalars!(visit_bool: bool, visit_i64: i64, visit_u64: u64, visit_f64: f64, visit_str: &str);

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        std::iter::from_fn(|| items.next_element_seed(self).transpose()).collect()
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Value, A::Error> {
        let mut object = Map::new();
        while let Some(name) = fields.next_key::<String>()? {
            // `metadata.managedFields[].fieldsV1` is often half of an object, and nobody here reads it.
            let is_skipped = name == "fieldsV1" && self.0 == DEPTH_MAX - 4 && object.contains_key("fieldsType");
            object.insert(name, fields.next_value_seed(if is_skipped { Self(0) } else { self })?);
        }
        Ok(object.into())
    }
}

#[cfg(test)]
mod tests {
    use kube::core::WatchEvent;

    use super::*;

    #[derive(Deserialize)]
    struct Object {
        port: u16,
        #[serde(rename = "spec")]
        _spec: Value,
    }

    #[test]
    fn an_object_that_cannot_be_read_hides_no_other() {
        let deep = format!(r#"{{"port": 1, "spec": {}{}}}"#, "[".repeat(9000), "]".repeat(9000));
        let list = format!(r#"[{deep}, {{"port": -1, "spec": 1}}, {{"port": 3, "spec": 1.5}}]"#);
        let items: Vec<Lenient<Object>> = serde_json::from_str(&list).unwrap();
        assert_eq!(items.into_iter().filter_map(Lenient::read).map(|object| object.port).collect::<Vec<_>>(), [1, 3]);
        let event = serde_json::from_str(&format!(r#"{{"type": "ADDED", "object": {deep}}}"#));
        assert!(matches!(event, Ok(WatchEvent::Added(Lenient::Read(Object { port: 1, .. })))));
    }
}
