//! The store against a real PostgreSQL. Starting one takes a second, so each test checks several things.

mod conformance;
mod faults;
mod fixture;
mod pooler;
mod releases;
mod rows;
mod tls;
