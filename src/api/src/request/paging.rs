//! Pages of lists: the parameters `size` and `offset`, and the body of a page.

use axum::response::Response;
use serde_json::Value;

use crate::request::call::Call;
use crate::response::errors::Problem;
use crate::response::json;

const SIZE_DEFAULT: usize = 100;
const SIZE_MAX: usize = 1000;

/// Whether the request for a list asks for a watch.
pub(crate) fn is_watch(call: &Call) -> Result<bool, Problem> {
    match call.query.get("watch") {
        None | Some("false") => Ok(false),
        Some("true") => Ok(true),
        Some(_) => Err(Problem::bad_request("watch: expected true or false")),
    }
}

/// The requested size of a page.
pub(crate) fn size(call: &Call, title: &str) -> Result<usize, Problem> {
    if is_watch(call)? {
        return Err(Problem::bad_request("watch: this list is computed; watch a list of stored resources instead"));
    }
    let Some(text) = call.query.non_empty("size") else { return Ok(SIZE_DEFAULT) };
    let size: i64 = text.parse().map_err(|_| Problem::page_size(title, "invalid format"))?;
    match usize::try_from(size) {
        Err(_) | Ok(0) => Err(Problem::page_size(title, "must be greater than 0")),
        Ok(size) if size > SIZE_MAX => {
            let reason = format!("invalid page size of {size}. Maximum page size is {SIZE_MAX}");
            Err(Problem::page_size(title, reason))
        }
        Ok(size) => Ok(size),
    }
}

/// The first item of the page.
pub(crate) fn offset(call: &Call, title: &str) -> Result<usize, Problem> {
    let Some(text) = call.query.non_empty("offset") else { return Ok(0) };
    let refuse = |why: String| Problem::refused(title, format_args!("invalid offset: {why}"));
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    if digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return Err(refuse(format!("strconv.Atoi: parsing {text:?}: invalid syntax")));
    }
    if text.starts_with('-') && digits.bytes().any(|b| b != b'0') {
        return Err(refuse("must be non-negative".to_owned()));
    }
    let offset: i64 = digits.parse().map_err(|_| refuse("exceeds maximum value".to_owned()))?;
    usize::try_from(offset).map_err(|_| refuse("exceeds maximum value".to_owned()))
}

/// The URL of the page that starts at `offset`.
pub(crate) fn next_url(call: &Call, offset: usize) -> String {
    let root = call.settings().root_url.trim_end_matches('/');
    // The root URL already includes the base path.
    let base_path = call.settings().base_path.trim_end_matches('/');
    let (base, path) = match root {
        "" => (&*call.origin, &*call.path),
        root => (root, call.path.strip_prefix(base_path).unwrap_or(&call.path)),
    };
    format!("{base}{path}?{}", call.query.at_offset(&offset.to_string()))
}

/// A page of documents.
pub(crate) fn answer(call: &Call, items: &[String], total: usize, next: Option<usize>) -> Response {
    let next = next.map_or(Value::Null, |offset| Value::String(next_url(call, offset)));
    let items = items.join(",");
    json::document(&format!("{{\"total\":{total},\"items\":[{items}],\"next\":{next}}}"))
}
