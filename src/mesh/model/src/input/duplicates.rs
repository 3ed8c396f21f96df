//! Finds keys that occur twice in an object of a JSON text. Parsing keeps only the last value.

use std::collections::BTreeSet;
use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};

use crate::violation::Violations;

/// The duplicate fields of a JSON text; none if it is not JSON.
pub fn duplicate_fields(json: &str) -> Violations {
    serde_json::from_str::<Duplicates>(json).unwrap_or_default().0
}

#[derive(Default)]
struct Duplicates(Violations);

impl<'de> Deserialize<'de> for Duplicates {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self::default())
    }
}

macro_rules! skip_scalars {
    ($($method:ident($($scalar:ty)?)),*) => {
        $(fn $method<E>(self $(, _: $scalar)?) -> Result<Self, E> {
            Ok(self)
        })*
    };
}

impl<'de> Visitor<'de> for Duplicates {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    skip_scalars!(visit_unit(), visit_bool(bool), visit_i64(i64), visit_u64(u64), visit_f64(f64), visit_str(&str));

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<Self, A::Error> {
        for i in 0_usize.. {
            let Some(Self(inner)) = items.next_element()? else { break };
            if !inner.is_empty() {
                self.0.nest(&format!("[{i}]"), inner);
            }
        }
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut fields: A) -> Result<Self, A::Error> {
        let mut seen = BTreeSet::new();
        while let Some((name, Self(inner))) = fields.next_entry::<String, Self>()? {
            self.0.nest(&name, inner);
            if let Some(name) = seen.replace(name) {
                self.0.add(name, "duplicate field");
            }
        }
        Ok(self)
    }
}
