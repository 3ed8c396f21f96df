//! Tests of the rules in a real kernel.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test that cannot go on fails")]

mod neighbour;
