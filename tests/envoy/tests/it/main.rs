//! Random policies go through the API to a real Envoy, which must refuse none of them.

mod documents;
mod envoy;
mod mesh;
mod policies;
mod scope;
mod values;
