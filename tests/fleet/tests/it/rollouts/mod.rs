//! Policies reach real proxies in stages, and bad ones get no further than the first.

mod application;
mod automatic;
mod canary;
mod steering;
mod zones;
