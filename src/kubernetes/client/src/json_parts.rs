//! Finds the parts of a JSON text without reading them. The feature `raw_value` of `serde_json` would do that too, but it lets keys in
//! any input change how that is parsed.

use serde::de::IgnoredAny;

/// The items of a list, or the keys and values of an object in turn. The text must be valid JSON.
pub(crate) fn parts(json: &str) -> impl Iterator<Item = &str> {
    let mut rest = json.trim_start().strip_prefix(['{', '[']).unwrap_or_default();
    std::iter::from_fn(move || {
        rest = rest.trim_start_matches([' ', '\t', '\r', '\n', ',', ':']);
        let mut values = serde_json::Deserializer::from_str(rest).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let (part, after) = rest.split_at_checked(values.byte_offset())?;
        rest = after;
        Some(part)
    })
}

/// The value of a field of an object; empty if it has none.
pub(crate) fn field<'a>(object: &'a str, name: &str) -> &'a str {
    let mut parts = parts(object);
    let mut fields = std::iter::from_fn(|| parts.next().zip(parts.next()));
    fields.find(|(key, _)| key.trim_matches('"') == name).map_or("", |(_, value)| value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_found_whatever_they_contain() {
        let object = r#" {"a": "items", "b":{"items":1}, "items" : [1e999,"],\ud800" ,{"x":[]},null], "c":2}"#;
        assert_eq!(
            parts(field(object, "items")).collect::<Vec<_>>(),
            ["1e999", r#""],\ud800""#, r#"{"x":[]}"#, "null"]
        );
        assert_eq!([field(object, "c"), field(object, "missing")], ["2", ""]);
        assert_eq!(["", "null", "[]"].map(|empty| parts(empty).count()), [0; 3]);
    }
}
