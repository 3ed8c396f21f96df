//! Generates the reference pages of kinds and of the REST API from the served OpenAPI document.

mod fields;
mod kinds;
mod pages;
mod rest;
