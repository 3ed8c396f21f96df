//! `/_traffic`: live traffic of services. Proxies are read during a request, and nothing is kept after it.

pub(crate) mod in_zone;
pub(crate) mod routes;
