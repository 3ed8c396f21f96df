//! Real requests and responses conform to the served OpenAPI document.

mod answers;
mod schema;
