//! Reviews as an API server sends them, over real HTTPS.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod cluster;
mod limits;
mod reviews;
mod serving;
