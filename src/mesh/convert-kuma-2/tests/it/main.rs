//! Tests of the conversion from Kuma 2.x.

mod access;
mod differences;
mod fixtures;
mod gateways;
mod refusals;
mod resources;
