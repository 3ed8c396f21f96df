//! The tree is as `ARCHITECTURE.md` says: levels, what is absent from a crate, heads of files,
//! no orphans, and no exceptions beyond those that the ratchet knows.

mod architecture;
mod check_codes;
mod directories;
mod docs;
mod errors;
mod imports;
mod length;
mod levels;
mod metrics;
mod ratchet;
mod references;
mod releases;
mod sources;
mod types;
