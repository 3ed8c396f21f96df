//! Calls move between zones: when an operator drains one, and when its instances crash, fail or slow down.

mod drains;
mod failover;
mod mesh;
