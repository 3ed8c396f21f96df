//! Objects that users have written. One that cannot be read must not keep the others of its list or watch from being read.

use std::cell::Cell;
use std::fmt;

use serde::de::{DeserializeOwned, DeserializeSeed, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value, json};

/// Levels of an object that are read. The parser fails at 128, and Kubernetes stores thousands.
const DEPTH_MAX: usize = 64;

/// Values of an object that are read as untyped JSON. Each can need hundreds of bytes.
const VALUES_MAX: usize = 32_000;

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

impl<T: DeserializeOwned> Lenient<T> {
    /// Reads an object by itself, unless `admits` refuses its text. Kubernetes stores JSON that the parser can skip but not read, such
    /// as half a surrogate pair.
    pub(crate) fn parse(text: &str, admits: fn(&str) -> bool) -> Self {
        let without_depths = || T::deserialize(serde_json::from_str::<SmallObject>(text).ok()?.0).ok();
        let object = admits(text).then(|| serde_json::from_str(text).ok().or_else(without_depths));
        object.flatten().map(Self::Read).unwrap_or_else(|| {
            let stub = json!(serde_json::from_str::<Stub>(text).unwrap_or_default());
            // The error can quote a Secret.
            tracing::warn!(object = %stub, expected = std::any::type_name::<T>(), "an object cannot be read and is ignored");
            Self::Unreadable(stub)
        })
    }
}

/// Users can store bytes that are not UTF-8 in some fields. These become `?`, because the replacement character would triple the length.
pub(crate) fn text_of(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).unwrap_or_else(|invalid| {
        let mut text = String::with_capacity(invalid.as_bytes().len());
        for chunk in invalid.as_bytes().utf8_chunks() {
            text.push_str(chunk.valid());
            text.extend(chunk.invalid().iter().map(|_| '?'));
        }
        text
    })
}

/// An object as untyped JSON that needs little memory: without `managedFields` and its deepest levels. One with too many values cannot
/// be read.
#[derive(Clone, Debug)]
pub struct SmallObject(pub Value);

impl<'de> Deserialize<'de> for SmallObject {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Levels { depth: DEPTH_MAX, values: &Cell::new(VALUES_MAX) }.deserialize(deserializer).map(Self)
    }
}

/// What the API server has checked of every object.
#[derive(Default, Serialize, Deserialize)]
struct Stub {
    metadata: StubMetadata,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct StubMetadata {
    name: String,
    namespace: String,
    uid: String,
    resource_version: String,
}

/// Reads so many levels of a value, and so many values in all. What is deeper becomes `null`.
#[derive(Clone, Copy)]
struct Levels<'a> {
    depth: usize,
    values: &'a Cell<usize>,
}

impl<'de> DeserializeSeed<'de> for Levels<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        self.values.set(self.values.get().checked_sub(1).ok_or_else(|| D::Error::custom("too many values"))?);
        match self.depth.checked_sub(1) {
            Some(depth) => deserializer.deserialize_any(Self { depth, ..self }),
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

impl<'de> Visitor<'de> for Levels<'_> {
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
            if name == "managedFields" && self.depth == DEPTH_MAX - 2 {
                fields.next_value::<IgnoredAny>()?;
            } else {
                object.insert(name, fields.next_value_seed(self)?);
            }
        }
        Ok(object.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json_parts::parts;

    #[derive(Deserialize)]
    struct Object {
        port: u16,
        #[serde(rename = "spec")]
        _spec: Value,
    }

    fn ports(list: &str) -> Vec<u16> {
        parts(list)
            .filter_map(|item| Lenient::<Object>::parse(item, |_| true).read())
            .map(|object| object.port)
            .collect()
    }

    #[test]
    fn an_object_that_cannot_be_read_hides_no_other() {
        let deep = format!(r#"{{"port": 1, "spec": {}{}}}"#, "[".repeat(9000), "]".repeat(9000));
        assert_eq!(ports(&format!(r#"[{deep}, {{"port": -1, "spec": 1}}, {{"port": 3, "spec": 1.5}}]"#)), [1, 3]);
    }

    #[test]
    fn no_bytes_in_an_object_hide_another() {
        for odd in [r#""\ud800""#, "1e999"] {
            let object = format!(r#"{{"metadata": {{"name": "a"}}, "port": 1, "spec": {odd}}}"#);
            assert_eq!(ports(&format!(r#"[{object}, {{"port": 2, "spec": 1}}]"#)), [2]);
            assert!(
                matches!(Lenient::<Object>::parse(&object, |_| true), Lenient::Unreadable(stub) if stub["metadata"]["name"] == "a")
            );
        }
    }

    #[test]
    fn an_untyped_object_needs_little_memory() {
        let many = vec![json!({}); VALUES_MAX];
        let read = |object: Value| serde_json::from_value::<SmallObject>(object).ok().map(|small| small.0);
        assert_eq!(
            read(json!({"metadata": {"name": "a", "managedFields": many}})),
            Some(json!({"metadata": {"name": "a"}}))
        );
        assert_eq!(read(json!({"spec": many})), None);
    }
}
