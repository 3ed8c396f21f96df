//! Collects the new resources, checks them alone and together, and writes their documents.

pub(crate) mod draft;
pub(crate) mod job;
pub(crate) mod precedence;
pub(crate) mod withholding;
