//! Prints the `Warning` headers of responses, as kubectl does.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use http::header::{HeaderMap, WARNING};

/// Commands that poll get the same warning many times.
static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// Prints each new warning to standard error.
pub(super) fn print_new(headers: &HeaderMap) {
    for text in list_warnings(headers) {
        if PRINTED.lock().unwrap_or_else(PoisonError::into_inner).insert(text.to_owned()) {
            eprintln!("Warning: {text}");
        }
    }
}

/// The texts of the headers in the form `299 - "TEXT"`, from RFC 7234, section 5.5.
fn list_warnings(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    let values = headers.get_all(WARNING).iter().filter_map(|value| value.to_str().ok());
    values.filter_map(|value| value.strip_prefix("299 - \"")?.strip_suffix('"'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_of_caches_are_left_out() {
        let values = [r#"299 - "replica 2 did not answer""#, r#"110 proxy "Response is Stale""#];
        let headers = HeaderMap::from_iter(values.map(|value| (WARNING, value.parse().unwrap())));
        assert_eq!(Vec::from_iter(list_warnings(&headers)), ["replica 2 did not answer"]);
    }
}
