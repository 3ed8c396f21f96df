//! Matching and merging, from resources to rules.

mod authors;
mod backends;
mod fixtures;
mod inbound;
mod outbound;
mod protection;
mod selection;
mod sharing;
