//! Real requests and responses conform to the served OpenAPI document, and to the roles of their users.

mod answers;
mod roles;
mod schema;
