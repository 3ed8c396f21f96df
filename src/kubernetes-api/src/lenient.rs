//! Objects that users have written. One that cannot be read must not keep the others of its list or watch from being read.

use std::fmt;

use serde::de::{DeserializeOwned, DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

/// Levels of an object that are read. The parser fails at 128, and Kubernetes stores thousands.
const DEPTH_MAX: usize = 64;

/// The longest object that is read without its deepest levels, in bytes. That takes a hundred times as much memory.
const DEEP_LEN_MAX: usize = 128 << 10;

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
        // Kubernetes stores JSON that the parser can skip but not read, such as half a surrogate pair.
        let text = Box::<RawValue>::deserialize(deserializer)?;
        let without_depths = |error| match text.get().len() {
            ..=DEEP_LEN_MAX => Levels(DEPTH_MAX).deserialize(&*text).and_then(T::deserialize),
            _ => Err(error),
        };
        let object = T::deserialize(&*text).or_else(without_depths);
        Ok(object.map(Self::Read).unwrap_or_else(|_| {
            let stub = json!(Stub::deserialize(&*text).unwrap_or_default());
            // The error can quote a Secret.
            tracing::warn!(object = %stub, expected = std::any::type_name::<T>(), "an object cannot be read and is ignored");
            Self::Unreadable(stub)
        }))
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

/// Parses an answer of the API server. Users can store bytes that are not UTF-8 in some fields; these are replaced.
pub(crate) fn parse<T: DeserializeOwned>(answer: &[u8]) -> Result<T, serde_json::Error> {
    serde_json::from_str(&String::from_utf8_lossy(answer))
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
            object.insert(name, fields.next_value_seed(self)?);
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

    #[test]
    fn no_bytes_in_an_object_hide_another() {
        for (odd, is_read) in [(&b"\"\xff\""[..], true), (br#""\ud800""#, false), (b"1e999", false)] {
            let object = [br#"{"metadata": {"name": "a"}, "port": 1, "spec": "#, odd, b"}"].concat();
            let list = [b"[", &object[..], br#", {"port": 2, "spec": 1}]"#].concat();
            let items: Vec<Lenient<Object>> = parse(&list).unwrap();
            assert!(matches!(items[1], Lenient::Read(Object { port: 2, .. })));
            match parse(&[br#"{"type": "ADDED", "object": "#, &object[..], b"}"].concat()).unwrap() {
                WatchEvent::Added(Lenient::<Object>::Unreadable(stub)) => {
                    assert!(!is_read && stub["metadata"]["name"] == "a")
                }
                _ => assert!(is_read),
            }
        }
    }
}
