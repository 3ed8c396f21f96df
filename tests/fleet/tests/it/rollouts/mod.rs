//! Policies reach real proxies in stages, and bad ones get no further than the first.

mod application;
mod steering;
mod zones;
