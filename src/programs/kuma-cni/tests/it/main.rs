//! The programs `install-cni` and `kuma-cni` as nodes and container runtimes call them.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod installer;
mod plugin;
