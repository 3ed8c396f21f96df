//! The API and a real Envoy agree: Envoy accepts random policies, and the API accepts valid Envoy configuration.

mod documents;
mod envoy;
mod mesh;
mod patches;
mod policies;
mod scope;
mod values;
