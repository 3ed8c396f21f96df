//! How the zones of a global control plane do, for several commands.

use jiff::Timestamp;
use serde_json::Value;

use crate::client::Client;
use crate::output::{ago, table, time};

/// How each zone does. Only a global control plane of this project tells it.
pub(crate) struct ZoneStates {
    items: Vec<Value>,
    /// Replicas of the control plane that did not answer.
    silent: Vec<Value>,
}

impl ZoneStates {
    /// Asks the control plane; `None` if it has no zones, or is one of Kuma.
    pub(crate) async fn fetch(client: &Client) -> Option<Self> {
        client.get_json("/zones/_vitals").await.ok().map(Self::read)
    }

    fn read(mut answer: Value) -> Self {
        let mut list = |field: &str| match answer.get_mut(field).map(Value::take) {
            Some(Value::Array(items)) => items,
            _ => Vec::new(),
        };
        Self { items: list("items"), silent: list("unknown") }
    }

    fn of(&self, zone: &str) -> &Value {
        self.items.iter().find(|item| item["name"] == zone).unwrap_or(&Value::Null)
    }

    /// Whether a zone is connected, and since when.
    pub(crate) fn connection(&self, zone: &str, now: Timestamp) -> [String; 2] {
        let state = self.of(zone);
        let since = if state["unconfirmed"] == true { "-".to_owned() } else { ago(time(state.get("since")), now) };
        [self.status(zone), since]
    }

    /// Whether a zone is connected, and whether others may use its services.
    pub(crate) fn status(&self, zone: &str) -> String {
        let zone = self.of(zone);
        let connection = match (zone["online"] == true, zone["unconfirmed"] == true) {
            (true, _) => "Online",
            (false, true) => "Unknown",
            (false, false) => "Offline",
        };
        if zone["enabled"] == false { format!("{connection}, disabled") } else { connection.to_owned() }
    }

    /// The cells of a zone under [`COLUMNS`].
    pub(crate) fn cells(&self, zone: &str) -> [String; 4] {
        let zone = self.of(zone);
        let number = |field: &str| zone[field].as_u64().map_or_else(|| "-".to_owned(), |number| number.to_string());
        let refused = match zone["online"] == true {
            true => (refusals(zone, "refusedByZone").len() + refusals(zone, "refusedByGlobal").len()).to_string(),
            false => "-".to_owned(),
        };
        [number("replicas"), number("proxies"), number("behind"), refused]
    }

    /// How many zones are connected, of how many.
    pub(crate) fn online(&self) -> String {
        format!("{} of {} online", self.items.iter().filter(|zone| zone["online"] == true).count(), self.items.len())
    }

    /// The number of proxies that are connected to zones.
    pub(crate) fn proxies(&self) -> u64 {
        self.items.iter().filter_map(|zone| zone["proxies"].as_u64()).sum()
    }

    /// One row per zone, and what was refused.
    pub(crate) fn summary(&self, now: Timestamp) -> String {
        let row = |zone: &Value| {
            let name = text(zone, "name");
            let version = match text(zone, "version") {
                "" => "-",
                version => version,
            };
            let [status, since] = self.connection(name, now);
            [name.to_owned(), status, since, version.to_owned()].into_iter().chain(self.cells(name)).collect()
        };
        let headers: Vec<_> = ["ZONE", "STATUS", "SINCE", "VERSION"].into_iter().chain(COLUMNS).collect();
        table(&headers, &self.items.iter().map(row).collect::<Vec<_>>()) + &self.notes()
    }

    /// What was refused, and why; one line each, after an empty one.
    pub(crate) fn notes(&self) -> String {
        let mut lines = Vec::new();
        for zone in &self.items {
            let name = text(zone, "name");
            let by_zone = refusals(zone, "refusedByZone").iter();
            lines.extend(by_zone.map(|refusal| format!("zone {name} did not take {}", described(refusal))));
            let by_global = refusals(zone, "refusedByGlobal").iter();
            lines.extend(
                by_global.map(|refusal| {
                    format!("the global control plane did not take {} of zone {name}", described(refusal))
                }),
            );
        }
        for replica in &self.silent {
            let (address, why) = (text(replica, "address"), text(replica, "why"));
            lines.push(format!("the replica at {address} does not answer, zones may be connected to it: {why}"));
        }
        lines.iter().map(|line| format!("\n{line}")).collect::<String>() + if lines.is_empty() { "" } else { "\n" }
    }
}

/// Columns that Kuma does not have.
pub(crate) const COLUMNS: [&str; 4] = ["REPLICAS", "PROXIES", "BEHIND", "REFUSED"];

fn text<'a>(value: &'a Value, field: &str) -> &'a str {
    value[field].as_str().unwrap_or_default()
}

fn refusals<'a>(zone: &'a Value, field: &str) -> &'a [Value] {
    zone[field].as_array().map_or(&[], Vec::as_slice)
}

/// The resource that was refused, and the reason.
fn described(refusal: &Value) -> String {
    let [kind, mesh, name, reason] = ["type", "mesh", "name", "reason"].map(|field| text(refusal, field));
    let mesh = if mesh.is_empty() { String::new() } else { format!("{mesh}/") };
    // A reason of a zone of Kuma covers all resources of a type.
    if name.is_empty() { format!("{kind}: {reason}") } else { format!("{kind} {mesh}{name}: {reason}") }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn zones_are_rows_and_refusals_are_explained() {
        let refusal = json!({"type": "MeshTimeout", "mesh": "default", "name": "slow", "reason": "unknown field"});
        let states = ZoneStates::read(json!({"total": 2, "items": [
            {"name": "east", "online": true, "since": "2026-01-10T11:59:30Z", "version": "3.0.0", "replicas": 3,
             "proxies": 12, "behind": 0, "refusedByZone": [refusal], "refusedByGlobal": []},
            {"name": "west", "enabled": false, "online": false, "since": "2026-01-08T12:00:00Z"},
        ]}));
        let expected = "ZONE   STATUS              SINCE   VERSION   REPLICAS   PROXIES   BEHIND   REFUSED\n\
                        east   Online              30s     3.0.0     3          12        0        1\n\
                        west   Offline, disabled   2d      -         -          -         -        -\n\
                        \n\
                        zone east did not take MeshTimeout default/slow: unknown field\n";
        assert_eq!(states.summary("2026-01-10T12:00:00Z".parse().unwrap()), expected);
        assert_eq!((states.online().as_str(), states.proxies()), ("1 of 2 online", 12));
    }
}
