//! Finds `KUMA_*` environment variables that a program does not read.

use std::collections::BTreeSet;
use std::ffi::OsString;

use super::suggestion::{Successors, hint};

const PREFIX: &str = "KUMA_";

/// The names in an environment, such as `std::env::vars_os()`.
pub fn variable_names(environment: impl IntoIterator<Item = (OsString, OsString)>) -> BTreeSet<String> {
    environment.into_iter().filter_map(|(name, _)| name.into_string().ok()).collect()
}

/// A warning for each `KUMA_*` variable in `names` that is not `known`. The patterns of `removed` omit that prefix.
pub fn unknown_variables(names: &BTreeSet<String>, known: &[impl AsRef<str>], removed: Successors) -> Vec<String> {
    let known = || known.iter().map(AsRef::as_ref);
    let warning = |name: &String| {
        let short = name.strip_prefix(PREFIX)?;
        if known().any(|known| known == name) || is_service_link(name, names) {
            return None;
        }
        Some(format!("unknown environment variable {name} has no effect{}", hint(name, removed.find(short), known())))
    };
    names.iter().filter_map(warning).collect()
}

/// Kubernetes sets `X_SERVICE_HOST`, `X_SERVICE_PORT*` and `X_PORT*` for each Service `x` in the namespace of a Pod.
fn is_service_link(name: &str, names: &BTreeSet<String>) -> bool {
    let mut ends = name.match_indices("_SERVICE_").chain(name.match_indices("_PORT"));
    ends.any(|(end, _)| names.contains(&format!("{}_SERVICE_HOST", &name[..end])))
}
