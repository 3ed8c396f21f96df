//! Kubernetes: which sidecar a Pod gets, and which Kuma resources its objects stand for.
//!
//! Everything here is a function of the objects that it is given: nothing asks an API server, and nothing keeps state.
//! Objects are JSON documents, of which [`objects`] reads the fields that matter. So what a newer version of Kubernetes
//! adds to a Pod is neither lost nor needed here.

pub mod admission;
pub mod annotations;
pub mod controllers;
pub mod ignored_annotations;
pub mod injector;
pub mod objects;
