//! A schema as Markdown: one table for each object.

use serde_json::Value;

use super::pages::{entries, items, text};

/// The objects of a page with their paths, parents first. One that occurs again is linked instead of repeated.
#[derive(Default)]
pub(super) struct FieldTables<'a>(Vec<(String, &'a Value)>);

impl<'a> FieldTables<'a> {
    /// Adds the objects in a schema. The path of the resource itself is empty.
    pub(super) fn add(&mut self, path: &str, schema: &'a Value) {
        let (suffix, object) = element(schema);
        if entries(&object["properties"]).next().is_none() || self.path_of(object).is_some() {
            return;
        }
        self.0.push((format!("{path}{suffix}"), object));
        for (name, field) in fields(object) {
            self.add(format!("{path}{suffix}.{name}").trim_start_matches('.'), field);
        }
    }

    pub(super) fn markdown(&self) -> String {
        let mut page = String::new();
        for (path, object) in &self.0 {
            page += &if path.is_empty() { "\n## Fields\n".to_owned() } else { format!("\n## `{path}`\n") };
            page += "\n| Field | Type | Default | Description |\n|---|---|---|---|\n";
            for (name, field) in fields(object) {
                let description = text(&field["description"]);
                assert!(!description.is_empty(), "{path}.{name} needs a doc comment");
                let (description, stated) = description.split_once(" Default: ").unwrap_or((description, ""));
                let default = match field.get("default") {
                    _ if items(&object["required"]).any(|required| required == name) => "required".to_owned(),
                    Some(value) if !path.starts_with("status") => code(value),
                    _ => stated.trim_end_matches('.').to_owned(),
                };
                let shown = self.path_of(element(field).1).map_or_else(
                    || format!("`{name}`"),
                    |path| format!("[`{name}`](#{})", path.to_lowercase().replace(['.', '[', ']', '*'], "")),
                );
                let description = format!("{description}{}", constraints(field)).replace('|', "\\|");
                page += &format!("| {shown} | {} | {default} | {description} |\n", type_name(field));
            }
        }
        page
    }

    fn path_of(&self, object: &Value) -> Option<&str> {
        let is_same = |known: &Value| ["properties", "required"].iter().all(|key| known[key] == object[key]);
        self.0.iter().find(|(_, known)| is_same(known)).map(|(path, _)| path.as_str())
    }
}

/// The fields of an object, in the order in which people write them.
fn fields(object: &Value) -> Vec<(&String, &Value)> {
    let first = ["type", "kind", "name", "targetRef", "selector", "match", "matches", "to"];
    let mut fields: Vec<_> = entries(&object["properties"]).collect();
    fields.sort_by_key(|(name, _)| first.iter().position(|known| known == name).unwrap_or(first.len()));
    fields
}

/// The items of a list or the values of a map, with what they add to a path; otherwise the schema itself.
fn element(schema: &Value) -> (&str, &Value) {
    let inner = [("[]", &schema["items"]), (".*", &schema["additionalProperties"])];
    inner.into_iter().find(|(_, inner)| inner.is_object()).unwrap_or(("", schema))
}

pub(super) fn type_name(schema: &Value) -> String {
    match (element(schema), &schema["type"]) {
        (("[]", inner), _) => format!("list of {}", type_name(inner)),
        ((".*", inner), _) => format!("map of {}", type_name(inner)),
        _ if schema["format"] == "go-duration" => "duration".to_owned(),
        _ if schema["format"] == "date-time" => "timestamp".to_owned(),
        (_, Value::String(name)) => name.clone(),
        (_, Value::Array(names)) => names.iter().map(text).collect::<Vec<_>>().join(" or "),
        _ => items(&schema["oneOf"]).next().map_or("any".to_owned(), type_name),
    }
}

/// Sentences that each start with a space.
fn constraints(schema: &Value) -> String {
    let constants = items(&schema["oneOf"]).filter_map(|choice| choice.get("const"));
    let choices: Vec<_> = items(&schema["enum"]).chain(constants).map(code).collect();
    let mut sentences = if choices.is_empty() { String::new() } else { format!(" Values: {}.", choices.join(", ")) };
    for (min, max, unit) in
        [("minimum", "maximum", ""), ("minLength", "maxLength", " character"), ("minItems", "maxItems", " item")]
    {
        let count = |n: &Value| format!("{n}{unit}{}", if unit.is_empty() || n == 1 { "" } else { "s" });
        sentences += &match (schema.get(min).filter(|min| **min != 0), schema.get(max)) {
            (Some(min), Some(max)) => format!(" From {min} to {}.", count(max)),
            (Some(min), None) => format!(" At least {}.", count(min)),
            (None, Some(max)) => format!(" At most {}.", count(max)),
            (None, None) => continue,
        };
    }
    sentences.extend(schema.get("pattern").map(|pattern| format!(" Pattern: `` {} ``.", text(pattern))));
    sentences.extend(schema.get("items").map(constraints));
    sentences
}

fn code(value: &Value) -> String {
    value.as_str().map_or_else(|| format!("`{value}`"), |text| format!("`{text}`"))
}
