//! Schemas that `schemars` derives from Rust types.

use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::Value;

use super::{JsonType, Schema};

/// The schema of a type, as `&'static Schema`.
macro_rules! derived {
    ($type:ty) => {{
        static SCHEMA: ::std::sync::LazyLock<$crate::schema::Schema> =
            ::std::sync::LazyLock::new($crate::schema::Schema::of::<$type>);
        &*SCHEMA
    }};
}

/// Gives a type with its own `Deserialize` the schema of another type.
macro_rules! same_schema {
    ($name:ty, $other:ty) => {
        impl ::schemars::JsonSchema for $name {
            fn schema_name() -> ::std::borrow::Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(generator: &mut ::schemars::SchemaGenerator) -> ::schemars::Schema {
                <$other as ::schemars::JsonSchema>::json_schema(generator)
            }
        }
    };
}

pub(crate) use {derived, same_schema};

impl Schema {
    /// The structure of a type.
    pub(crate) fn of<T: JsonSchema>() -> Self {
        let settings = SchemaSettings::openapi3().with(|settings| settings.inline_subschemas = true);
        Self::from_json(settings.into_generator().into_root_schema_for::<T>().as_value())
    }

    fn from_json(json: &Value) -> Self {
        let types = [JsonType::Object, JsonType::Array, JsonType::String, JsonType::Integer, JsonType::Boolean];
        let properties = json["properties"].as_object().into_iter().flatten();
        let inner = |keyword: &str| json.get(keyword).map(|inner| Box::new(Self::from_json(inner)));
        Self {
            kind: types.into_iter().find(|kind| json["type"] == kind.name()),
            properties: properties.map(|(name, field)| (name.clone(), Self::from_json(field))).collect(),
            items: inner("items"),
            values: inner("additionalProperties"),
            ..Self::default()
        }
    }
}
