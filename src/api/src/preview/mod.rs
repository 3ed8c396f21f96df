//! `POST /preview`: what writes would change, computed on a copy of the state.

pub(crate) mod effects;
mod report;
pub(crate) mod route;
pub(crate) mod settings;
mod writes;
