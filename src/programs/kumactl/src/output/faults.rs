//! Shows what is not in effect, for `wait` and `check`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::UnappliedReason;
use serde_json::Value;

/// How long an error must last before a command fails. A new service, for example, gets its address a moment after the write.
pub(super) const SETTLE_TIME: Duration = Duration::from_secs(2);

/// Maximum number of lines of a list.
const LINES_MAX: usize = 20;

/// The array in a field; empty if there is none.
pub(super) fn list<'a>(value: &'a Value, field: &str) -> &'a [Value] {
    value[field].as_array().map_or(&[], Vec::as_slice)
}

/// Splits items into those about connections and credentials, and those about resources.
pub(super) fn split_connections(items: &[Value]) -> (Vec<Value>, Vec<Value>) {
    use UnappliedReason::{
        ClientRefused, CredentialExpired, CredentialExpiring, DatabaseUnavailable, KubernetesUnavailable, LockedOut,
        ZoneDisconnected,
    };
    let reasons = [
        ClientRefused,
        CredentialExpired,
        CredentialExpiring,
        DatabaseUnavailable,
        KubernetesUnavailable,
        LockedOut,
        ZoneDisconnected,
    ];
    items.iter().cloned().partition(|item| reasons.iter().any(|reason| item["reason"] == reason.name()))
}

/// One line for each resource and reason, with the first message and proxy.
pub(super) fn summary(items: &[Value]) -> String {
    let mut groups = BTreeMap::<_, (String, BTreeSet<String>)>::new();
    for item in items {
        let name = |it: &Value| format!("{} {}", text(it, "type"), qualified(it, "name"));
        let origins: Vec<_> = list(item, "origins").iter().map(name).collect();
        let zone = item.get("zone").map(|_| format!(" in zone {}", text(item, "zone"))).unwrap_or_default();
        let (reason, message) = (text(item, "reason"), text(item, "message"));
        // Only their messages tell the problems of control planes apart.
        let cause = match (origins.is_empty(), item.get("dataplane")) {
            (false, _) => (format!("{reason}: {}{zone}", origins.join(", ")), None),
            (true, Some(_)) => (format!("{reason}: unknown resource{zone}"), None),
            (true, None) => (format!("{reason}{zone}"), Some(message.clone())),
        };
        let (_, proxies) = groups.entry(cause).or_insert_with(|| (message, BTreeSet::new()));
        proxies.extend(item.get("dataplane").map(|_| qualified(item, "dataplane")));
    }
    first_lines(groups.into_iter().map(|((cause, _), (message, proxies))| match (proxies.first(), proxies.len()) {
        (None, _) => format!("  {cause}: {message}"),
        (Some(proxy), 1) => format!("  {cause}: {message} (proxy {proxy})"),
        (Some(proxy), count) => format!("  {cause}: {message} ({count} proxies, such as {proxy})"),
    }))
}

/// The first lines, and how many more there are.
pub(super) fn first_lines(lines: impl ExactSizeIterator<Item = String>) -> String {
    let more = (lines.len() > LINES_MAX).then(|| format!("  and {} more", lines.len() - LINES_MAX));
    lines.take(LINES_MAX).chain(more).collect::<Vec<_>>().join("\n")
}

pub(super) fn qualified(value: &Value, field: &str) -> String {
    format!("{}/{}", text(value, "mesh"), text(value, field)).trim_start_matches('/').to_owned()
}

/// Proxies and zones write these texts, so they are shortened and lose their control characters.
pub(super) fn text(value: &Value, field: &str) -> String {
    model::printable(&format!("{:.500}", value[field].as_str().unwrap_or_default()))
}
