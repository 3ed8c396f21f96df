//! The OpenAPI document, generated from the table of routes and the schemas of kinds.

pub(crate) mod document;
pub(crate) mod operation;
pub(crate) mod schemas;
