//! Hostnames of listeners and routes, as the Gateway API defines them: `*.example.com` matches one or more labels before
//! `.example.com`.

use crate::identifiers::names::{dns_1123_subdomain, is_ip};
use crate::violation::Violations;

/// Matches all names, and clients that send none.
pub const ANY: &str = "*";

/// Whether `pattern` matches all that `name` does.
pub fn covers(pattern: &str, name: &str) -> bool {
    pattern.strip_prefix('*').map_or(pattern == name, |suffix| name.ends_with(suffix))
}

/// What both match; `None` if that is nothing.
pub fn intersect<'a>(a: &'a str, b: &'a str) -> Option<&'a str> {
    if covers(a, b) { Some(b) } else { covers(b, a).then_some(a) }
}

/// Of two patterns that match a name, the more specific one has the greater rank.
pub fn rank(pattern: &str) -> (bool, usize) {
    (!pattern.starts_with('*'), pattern.len())
}

/// Whether it is a DNS name in lower case, with an optional `*.` before it.
pub fn is_valid(pattern: &str) -> bool {
    !is_ip(pattern) && dns_1123_subdomain(pattern.strip_prefix("*.").unwrap_or(pattern)).is_empty()
}

pub(crate) fn check(violations: &mut Violations, path: &str, pattern: &str) {
    if pattern != ANY && !is_valid(pattern) {
        violations
            .add(path, "must be a name such as shop.example.com or *.example.com, in lower case and without a port");
    }
}
