//! JSON responses. `axum::Json` needs a feature of serde_json that is not safe for untrusted input.

use axum::response::{IntoResponse, Response};
use http::header::CONTENT_TYPE;
use serde_json::Value;

/// A response of the type `application/json`.
#[derive(Debug)]
pub struct Json(pub Value);

impl IntoResponse for Json {
    fn into_response(self) -> Response {
        ([(CONTENT_TYPE, "application/json")], self.0.to_string()).into_response()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Fails when any crate of the workspace turns on `raw_value` or `arbitrary_precision`.
    #[test]
    fn no_key_changes_how_json_is_parsed() {
        for key in ["$serde_json::private::RawValue", "$serde_json::private::Number"] {
            let object = json!({key: "1"});
            assert_eq!(serde_json::from_str::<Value>(&object.to_string()).unwrap(), object);
        }
    }
}
