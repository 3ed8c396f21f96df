//! The second collector: which proxies run a revision, as an [`api_types::PropagationTotal`].

pub(crate) mod awaited;
pub(crate) mod collect;
pub(crate) mod impact;
pub(crate) mod joining_endpoints;
pub(crate) mod outages;
pub(crate) mod own;
pub(crate) mod replicas;
mod total;
pub(crate) mod unsettled;
pub(crate) mod zones;
