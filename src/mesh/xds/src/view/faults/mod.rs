//! Finds the resources of a mesh that are not in effect, whether or not a proxy is connected.
//!
//! The result depends only on the view, so it is the same on every replica and clears when the cause is fixed.

mod authorizers;
mod gateways;
mod passthrough;
mod plaintext;
mod policies;
mod protection;
mod redirection;
mod resources;
mod scopes;
mod services;
mod subjects;
mod weak_settings;
mod zones;
