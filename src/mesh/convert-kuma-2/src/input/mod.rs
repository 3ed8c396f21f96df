//! Reads the documents, and finds the proxies and services that their selectors mean.

pub(crate) mod callers;
pub(crate) mod cluster;
pub(crate) mod dataplane;
pub(crate) mod fields;
pub(crate) mod gateways;
pub(crate) mod inventory;
pub(crate) mod selectors;
pub(crate) mod source;
pub(crate) mod tags;
