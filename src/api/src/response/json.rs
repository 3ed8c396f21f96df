//! JSON in the format of Kuma's API: indented by one space, a newline at the end, fields in the given order.

use axum::body::Body;
use axum::response::Response;
use http::{HeaderValue, header};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Serialize, Serializer};

use crate::response::errors::Problem;

/// How many times longer a text may become when it is indented, and what each text may have. Zones and proxies send
/// texts: without a limit, some kilobytes of brackets would become gigabytes.
const GROWTH_MAX: usize = 4;
const INDENTED_LEN_MIN: usize = 64 * 1024;
/// Longer texts are not indented.
const COMPACT_LEN_MAX: usize = 8 << 20;

/// Indents compact JSON by one space per level and adds a newline. Text and order of fields stay. The input
/// must be valid JSON without white space between tokens. It stays compact if it would become too long.
pub(crate) fn indent(compact: &str) -> String {
    if compact.len() > COMPACT_LEN_MAX {
        return [compact, "\n"].concat();
    }
    let len_max = INDENTED_LEN_MIN.max(compact.len().saturating_mul(GROWTH_MAX));
    let mut out = String::with_capacity(compact.len() * 2);
    let mut depth = 0_usize;
    let mut in_string = false;
    let mut escaped = false;
    let mut previous = ' ';
    for c in compact.chars() {
        if out.len() + depth > len_max {
            return format!("{compact}\n");
        }
        if in_string {
            out.push(c);
            if escaped {
                escaped = false;
            } else if c == '\\' {
                escaped = true;
            } else if c == '"' {
                in_string = false;
            }
            previous = c;
            continue;
        }
        if matches!(previous, '{' | '[') && !matches!(c, '}' | ']') {
            depth += 1;
            line(&mut out, depth);
        }
        match c {
            '"' => {
                in_string = true;
                out.push(c);
            }
            ',' => {
                out.push(c);
                line(&mut out, depth);
            }
            ':' => out.push_str(": "),
            '}' | ']' => {
                if !matches!(previous, '{' | '[') {
                    depth = depth.saturating_sub(1);
                    line(&mut out, depth);
                }
                out.push(c);
            }
            _ => out.push(c),
        }
        // A bracket at the end of a string is not a bracket of the document.
        previous = if c == '"' { ' ' } else { c };
    }
    out.push('\n');
    out
}

fn line(out: &mut String, depth: usize) {
    out.push('\n');
    out.extend(std::iter::repeat_n(' ', depth));
}

/// A JSON response with this text.
pub(crate) fn response_of(text: impl Into<Body>) -> Response {
    let mut response = Response::new(text.into());
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}

/// A JSON response with this compact text, indented.
pub(crate) fn document(compact: &str) -> Response {
    response_of(indent(compact))
}

/// A JSON response with this value, indented.
pub(crate) fn response(value: &impl Serialize) -> Response {
    match serde_json::to_string(value) {
        Ok(compact) => document(&compact),
        Err(error) => Problem::internal("Could not write the answer", error).into(),
    }
}

/// A list whose items are made while it is written.
pub(crate) struct Items<'a, T>(Box<dyn Fn() -> BoxedIterator<'a, T> + 'a>);

type BoxedIterator<'a, T> = Box<dyn Iterator<Item = T> + 'a>;

impl<'a, T> Items<'a, T> {
    pub(crate) fn new<I: Iterator<Item = T> + 'a>(items: impl Fn() -> I + 'a) -> Self {
        Self(Box::new(move || Box::new(items())))
    }
}

impl<T: Serialize> Serialize for Items<'_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0())
    }
}

impl<T: JsonSchema> JsonSchema for Items<'_, T> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> std::borrow::Cow<'static, str> {
        Vec::<T>::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        Vec::<T>::json_schema(generator)
    }
}

/// As [`response`], for an answer that repeats parts of resources, so that it can be far longer than they are. Its lists
/// should be [`Items`].
///
/// # Errors
/// When it is too long.
pub(crate) fn bounded_response(value: &impl Serialize) -> Result<Response, Problem> {
    Ok(document(&model::to_bounded_json(value).map_err(too_long)?))
}

/// The response if [`model::to_bounded_json`] fails.
pub(crate) fn too_long(error: serde_json::Error) -> Problem {
    Problem::refused("Could not write the answer", error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brackets_and_quotes_in_strings_are_text() {
        let compact = r#"{"a":"x{\"[","b":[],"c":{},"d":["]",{"e":1}]}"#;
        let pretty = indent(compact);
        assert_eq!(
            pretty,
            "{\n \"a\": \"x{\\\"[\",\n \"b\": [],\n \"c\": {},\n \"d\": [\n  \"]\",\n  {\n   \"e\": 1\n  }\n ]\n}\n"
        );
        let a: serde_json::Value = serde_json::from_str(compact).unwrap();
        let b: serde_json::Value = serde_json::from_str(&pretty).unwrap();
        assert_eq!(a, b);
    }

    #[test]
    fn brackets_do_not_become_gigabytes() {
        let nested = |depth| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
        assert!(indent(&nested(100)).len() > 5000, "usual documents are indented");
        assert_eq!(indent(&nested(200_000)).len(), 400_001);
        assert!(indent(&format!("{}1", "[1,".repeat(20_000))).len() < 300_000);
    }

    #[test]
    fn an_answer_without_end_is_refused() {
        let item = "a".repeat(100_000);
        assert!(bounded_response(&Items::new(|| std::iter::repeat_n(&item, 3))).is_ok());
        assert!(bounded_response(&Items::new(|| std::iter::repeat(&item))).is_err());
    }
}
