//! `POST /preview`: what writes would change, computed on a copy of the state.

pub(crate) mod route;
mod writes;
