//! The source and the files of the pages.

use serde_json::Value;

use crate::server::Server;

pub(super) const DOCS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs");

pub(super) async fn openapi() -> Value {
    Server::new().local("GET /openapi.json", None).await.json()
}

/// Compares a page with its file, or writes the file with `UPDATE_EXPECT=1`.
pub(super) fn check_page(name: &str, text: &str) {
    let page = format!("<!-- Generated from the OpenAPI document. Do not edit. -->\n\n{text}");
    expect_test::expect_file![format!("{DOCS}/reference/{name}.md")].assert_eq(&page);
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub(super) fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}
