//! Schemas that `schemars` derives from Rust types. Doc comments become the descriptions in CRDs, in the OpenAPI
//! document and in the manual, which shows a last sentence `Default: 5s.` as the default of the field.
//!
//! Most structs have `#[serde(default)]`, so that stored resources stay readable. `#[schemars(!default)]` on such a struct
//! requires of users all fields that are not an `Option`.

use regex::Regex;
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::Value;

use super::{JsonType, Schema};

/// Implements `SpecType::schema` for a type that derives `JsonSchema`.
macro_rules! derive_schema {
    ($type:ty) => {
        fn schema() -> Option<&'static $crate::schema::Schema> {
            static SCHEMA: ::std::sync::LazyLock<$crate::schema::Schema> =
                ::std::sync::LazyLock::new($crate::schema::Schema::for_type::<$type>);
            Some(&SCHEMA)
        }
    };
}

/// Implements `JsonSchema` for a type that is a string or a number in JSON.
macro_rules! scalar_schema {
    ($name:ty, $schema:tt) => {
        impl ::schemars::JsonSchema for $name {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> ::std::borrow::Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut ::schemars::SchemaGenerator) -> ::schemars::Schema {
                ::schemars::json_schema!($schema)
            }
        }
    };
}

pub(crate) use {derive_schema, scalar_schema};

impl Schema {
    /// The schema of a type.
    pub fn for_type<T: JsonSchema>() -> Self {
        let settings = SchemaSettings::openapi3().with(|settings| settings.inline_subschemas = true);
        Self::from_json(settings.into_generator().into_root_schema_for::<T>().as_value())
    }

    fn from_json(json: &Value) -> Self {
        let types = [JsonType::Object, JsonType::Array, JsonType::String, JsonType::Integer, JsonType::Boolean];
        let inner = |keyword: &str| json.get(keyword).map(|inner| Box::new(Self::from_json(inner)));
        let list = |keyword: &str| json[keyword].as_array().into_iter().flatten();
        let count = |keyword: &str| json[keyword].as_u64().and_then(|count| count.try_into().ok());
        let required: Vec<_> = list("required").filter_map(Value::as_str).map(str::to_owned).collect();
        let properties = json["properties"].as_object().into_iter().flatten().map(|(name, field)| {
            let mut schema = Self::from_json(field);
            schema.default.take_if(|_| required.contains(name));
            (name.clone(), schema)
        });
        // Kubernetes has no unsigned formats. As in Kuma, decoding refuses negative numbers.
        let format = json["format"].as_str().unwrap_or_default();
        // An empty string, list or struct is only what decoding uses for an absent field.
        let is_default = |value: &&Value| value.is_boolean() || value.is_number() || value.is_string() && *value != "";
        Self {
            description: json["description"].as_str().map(|text| text.replace('\n', " ")),
            kind: types.into_iter().find(|kind| json["type"] == kind.name()),
            format: ["int32", "int64"].into_iter().find(|width| format.ends_with(width)),
            int_or_string: json["x-kubernetes-int-or-string"] == true,
            is_duration: format == "duration",
            choices: list("enum").filter(|choice| !choice.is_null()).cloned().collect(),
            default: json.get("default").filter(is_default).cloned(),
            minimum: json["minimum"].as_f64().filter(|minimum| *minimum > 0.0 || !format.starts_with("uint")),
            maximum: json["maximum"].as_f64(),
            len_min: count("minLength"),
            len_max: count("maxLength"),
            items_min: count("minItems"),
            items_max: count("maxItems"),
            pattern: json["pattern"]
                .as_str()
                .map(|pattern| Regex::new(pattern).expect("patterns are tested constants")),
            properties: properties.collect(),
            required,
            items: inner("items"),
            values: inner("additionalProperties"),
        }
    }
}
