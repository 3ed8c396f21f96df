//! Output formats: tables, JSON, YAML, ages.

pub(crate) mod faults;
pub(crate) mod table;
pub(crate) mod traffic;

use anyhow::Result;
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::cli::Format;
use crate::client::Json;

/// Shortens a text that a proxy or zone may have written, and replaces its control characters.
pub(crate) fn clean(text: &str) -> String {
    model::printable(&format!("{text:.500}"))
}

/// The text of a value; empty without one.
pub(crate) fn optional(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

/// The name of a variant in JSON, such as `inEffect`.
pub(crate) fn variant_name(variant: impl serde::Serialize) -> String {
    serde_json::to_string(&variant).unwrap_or_default().trim_matches('"').to_owned()
}

/// Go's longest duration, in years. It is the age of the zero time.
const AGE_MAX_YEARS: i64 = 292;

/// The age of a time, in its largest unit.
pub(crate) fn ago(time: Option<Timestamp>, now: Timestamp) -> String {
    let Some(time) = time else { return "never".to_owned() };
    let seconds = now.as_second() - time.as_second();
    match seconds {
        i64::MIN..-1 => "never".to_owned(),
        -1..1 => "0s".to_owned(),
        1..60 => format!("{seconds}s"),
        60..3600 => format!("{}m", seconds / 60),
        3600..86_400 => format!("{}h", seconds / 3600),
        86_400..31_536_000 => format!("{}d", seconds / 86_400),
        _ => format!("{}y", (seconds / 31_536_000).min(AGE_MAX_YEARS)),
    }
}

/// Date and time in the local time zone, or `-`.
pub(crate) fn date(time: Option<Timestamp>) -> String {
    match time {
        Some(time) => time.to_zoned(jiff::tz::TimeZone::system()).strftime("%Y-%m-%d %H:%M:%S").to_string(),
        None => "-".to_owned(),
    }
}

/// Indents JSON by two spaces. The order of fields stays.
pub(crate) fn indent(json: &str) -> String {
    let mut out = String::with_capacity(json.len() * 2);
    let mut depth = 0_usize;
    let mut chars = json.chars().peekable();
    let mut in_text = false;
    let break_line = |out: &mut String, depth: usize| {
        out.push('\n');
        out.extend(std::iter::repeat_n("  ", depth));
    };
    while let Some(c) = chars.next() {
        if in_text {
            out.push(c);
            match c {
                '\\' => out.extend(chars.next()),
                '"' => in_text = false,
                _ => {}
            }
            continue;
        }
        match c {
            '"' => {
                in_text = true;
                out.push(c);
            }
            '{' | '[' => {
                while chars.peek().is_some_and(|c| c.is_whitespace()) {
                    chars.next();
                }
                out.push(c);
                if let Some(close) = chars.next_if(|next| matches!((c, next), ('{', '}') | ('[', ']'))) {
                    out.push(close);
                } else {
                    depth += 1;
                    break_line(&mut out, depth);
                }
            }
            '}' | ']' => {
                depth = depth.saturating_sub(1);
                break_line(&mut out, depth);
                out.push(c);
            }
            ',' => {
                out.push(c);
                break_line(&mut out, depth);
            }
            ':' => out.push_str(": "),
            c if c.is_whitespace() => {}
            c => out.push(c),
        }
    }
    out.push('\n');
    out
}

/// Fields of a document that are metadata.
const METADATA: &[&str] = &["type", "mesh", "name", "creationTime", "modificationTime", "labels", "kri"];

/// A resource as YAML. Fields are sorted. For kinds that Kuma defines in protobuf, the metadata comes before
/// the spec.
pub(crate) fn resource_yaml(document: &Value, is_proto: bool) -> String {
    let Value::Object(fields) = document else { return model::yaml::to_string(document) };
    if !is_proto {
        return model::yaml::to_string(document);
    }
    let (meta, spec): (Map<_, _>, Map<_, _>) =
        fields.clone().into_iter().partition(|(name, _)| METADATA.contains(&name.as_str()));
    let mut out = model::yaml::to_string(&Value::Object(meta));
    if !spec.is_empty() {
        out.push_str(&model::yaml::to_string(&Value::Object(spec)));
    }
    out
}

/// The body as JSON or YAML, with all its fields; `None` if the format is for people.
pub(crate) fn format_data(format: Format, body: &Json) -> Result<Option<String>> {
    Ok(match format {
        Format::Json => body.decode::<serde::de::IgnoredAny>().map(|_| Some(indent(&body.text)))?,
        Format::Yaml => Some(model::yaml::to_string(&body.decode()?)),
        Format::Table | Format::Wide => None,
    })
}

/// The body in the requested format. `render` makes the text for people.
pub(crate) fn format_body<T: DeserializeOwned>(
    format: Format,
    body: &Json,
    render: impl FnOnce(&T) -> String,
) -> Result<String> {
    format_data(format, body)?.map_or_else(|| Ok(render(&body.decode()?)), Ok)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn json_and_yaml_keep_fields_that_this_release_does_not_know() {
        let body = Json { path: "/who-am-i".to_owned(), text: r#"{"name":"a","groups":[],"roles":1}"#.to_owned() };
        let shown = |format| format_body(format, &body, |user: &api_types::CurrentUser| user.name.clone()).unwrap();
        assert_eq!(shown(Format::Json), "{\n  \"name\": \"a\",\n  \"groups\": [],\n  \"roles\": 1\n}\n");
        assert_eq!(shown(Format::Yaml), "groups: []\nname: a\nroles: 1\n");
        assert_eq!(shown(Format::Table), "a");
    }

    #[test]
    fn ages_are_truncated_to_their_largest_unit() {
        let now: Timestamp = "2026-01-10T12:00:00Z".parse().unwrap();
        let age = |time: &str| ago(Some(time.parse().unwrap()), now);
        assert_eq!(age("2026-01-10T11:59:30Z"), "30s");
        assert_eq!(age("2026-01-10T11:00:01Z"), "59m");
        assert_eq!(age("2026-01-08T12:00:00Z"), "2d");
        assert_eq!(age("0001-01-01T00:00:00Z"), "292y");
        assert_eq!(age("2027-01-01T00:00:00Z"), "never");
        assert_eq!(ago(None, now), "never");
    }

    #[test]
    fn json_keeps_its_order() {
        let text = r#"{"b":[1,{"x":"a{,:\"}"}],"a":{},"c":[ ],"d":null}"#;
        let expected = "{\n  \"b\": [\n    1,\n    {\n      \"x\": \"a{,:\\\"}\"\n    }\n  ],\n  \"a\": {},\n  \
                        \"c\": [],\n  \"d\": null\n}\n";
        assert_eq!(indent(text), expected);
    }

    #[test]
    fn metadata_stands_before_the_spec_of_proto_kinds() {
        let document = json!({"type": "Dataplane", "name": "a", "networking": {"address": "1.1.1.1"}});
        assert_eq!(resource_yaml(&document, true), "name: a\ntype: Dataplane\nnetworking:\n  address: 1.1.1.1\n");
    }
}
