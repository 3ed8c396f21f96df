//! `kumactl wait`: waits until all proxies that a change affects run it.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use reqwest::StatusCode;
use serde_json::Value;
use tokio::time::Instant;

use crate::cli::WaitFlags;
use crate::client::Client;
use crate::resources::item_path;

/// The header with the revision of a write, or of a resource that is read.
const REVISION_HEADER: &str = "Kuma-Revision";

/// Maximum wait of one request. Load balancers close connections that are idle for longer.
const REQUEST_WAIT_MAX: Duration = Duration::from_secs(10);

/// Pause before the next request to a control plane that does not know the revision yet.
const AGAIN_PAUSE: Duration = Duration::from_millis(250);

/// Why the wait failed. Scripts distinguish the reasons by the exit code.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotEverywhere {
    /// Proxies rejected the change.
    #[error("{0}")]
    Refused(String),
    /// Timeout.
    #[error("{0}")]
    Late(String),
}

impl NotEverywhere {
    /// The exit code of the process.
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::Refused(_) => 2,
            Self::Late(_) => 3,
        }
    }
}

/// Waits until all connected proxies that the revision affects have acknowledged it.
///
/// # Errors
/// If a proxy rejects it, or after the timeout. Both errors name the proxies.
pub(crate) async fn run(flags: &WaitFlags, client: &Client) -> Result<()> {
    let revisions = match (&flags.revision, &flags.file) {
        (Some(revision), _) => [*revision].into(),
        (None, Some(file)) => revisions_of(file, client).await?,
        (None, None) => bail!("either --revision or --file is required"),
    };
    let deadline = Instant::now() + flags.timeout;
    for revision in revisions {
        println!("{}", until_everywhere(revision, deadline, flags.timeout, client).await?);
    }
    Ok(())
}

/// Waits until all proxies that a revision affects have it, and says so.
async fn until_everywhere(revision: u64, deadline: Instant, timeout: Duration, client: &Client) -> Result<String> {
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        // The control plane answers when all proxies are done or the time is over.
        let path = format!("/propagation?revision={revision}&wait={}ms", left.min(REQUEST_WAIT_MAX).as_millis());
        let answer = client.send(reqwest::Method::GET, &path, None).await?;
        let verdict = if answer.status == StatusCode::NOT_FOUND {
            // The replica that answers may be behind the one that stored the write.
            tokio::time::sleep(AGAIN_PAUSE.min(left)).await;
            Verdict::NotYet(format!("{:#}", answer.error()))
        } else {
            let report = serde_json::from_str(&answer.success()?).context("the response is not JSON")?;
            verdict(revision, &report)
        };
        match verdict {
            Verdict::Everywhere(text) => return Ok(text),
            Verdict::Refused(text) => return Err(NotEverywhere::Refused(text).into()),
            Verdict::NotYet(text) if left.is_zero() => {
                return Err(NotEverywhere::Late(format!("after {timeout:?} {text}")).into());
            }
            Verdict::NotYet(_) => {}
        }
    }
}

/// The result of a report, as text.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Everywhere(String),
    Refused(String),
    NotYet(String),
}

fn verdict(revision: u64, report: &Value) -> Verdict {
    let list = |field: &str| report.get(field).and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
    let (pending, rejected, refused) = (list("pending"), list("rejected"), list("refusedByZones"));
    let concerned = report.get("concerned").and_then(Value::as_u64).unwrap_or(0);
    if !refused.is_empty() {
        let line = |refusal: &Value| {
            let [zone, kind, name, reason] = ["zone", "type", "name", "reason"].map(|field| text(refusal, field));
            format!("  zone {zone}: {kind} {name}: {reason}")
        };
        let lines = refused.iter().map(line).collect::<Vec<_>>().join("\n");
        return Verdict::Refused(format!("revision {revision} was not taken by all zones:\n{lines}"));
    }
    if !rejected.is_empty() {
        let waiting = match pending.len() {
            0 => String::new(),
            count => format!("\n{count} more have not answered yet"),
        };
        let (count, lines) = (rejected.len(), lines(rejected));
        return Verdict::Refused(format!(
            "{count} of {concerned} proxies rejected revision {revision}:\n{lines}{waiting}"
        ));
    }
    if report.get("folded") != Some(&Value::Bool(true)) {
        return Verdict::NotYet(format!("the control plane has not processed revision {revision}"));
    }
    let silent = list("unknown");
    if !pending.is_empty() || !silent.is_empty() {
        let missing = (!pending.is_empty()).then(|| {
            let (count, lines) = (pending.len(), lines(pending));
            format!("revision {revision} has not reached {count} of {concerned} proxies:\n{lines}")
        });
        let named =
            (!silent.is_empty()).then(|| format!("these did not report on revision {revision}:\n{}", unheard(silent)));
        return Verdict::NotYet(missing.into_iter().chain(named).collect::<Vec<_>>().join("\n"));
    }
    Verdict::Everywhere(match concerned {
        0 => format!("revision {revision} affects no connected proxy"),
        1 => format!("revision {revision} has reached the one proxy that it affects"),
        _ => format!("revision {revision} has reached all {concerned} proxies that it affects"),
    })
}

/// Replicas and zones that did not answer, one per line.
pub(crate) fn unheard(silent: &[Value]) -> String {
    let line = |who: &Value| {
        let (zone, why) = (text(who, "zone"), text(who, "why"));
        match who.get("id").and_then(Value::as_u64) {
            Some(id) => format!("  replica {id} at {}{}: {why}", text(who, "address"), of_zone(zone)),
            None => format!("  zone {zone}: {why}"),
        }
    };
    silent.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// Which zone something is in, if it is told.
fn of_zone(zone: &str) -> String {
    if zone.is_empty() { String::new() } else { format!(" in zone {zone}") }
}

fn text<'a>(value: &'a Value, field: &str) -> &'a str {
    value.get(field).and_then(Value::as_str).unwrap_or_default()
}

/// The revisions of the resources in a file, oldest first.
async fn revisions_of(file: &str, client: &Client) -> Result<BTreeSet<u64>> {
    let mut revisions = BTreeSet::new();
    for key in crate::manifests::stored_keys(file, client).await? {
        let path = item_path(key.kind, &key.mesh, &key.name);
        let answer = client.send(reqwest::Method::GET, &path, None).await?;
        let revision = answer.headers.get(REVISION_HEADER).and_then(|v| v.to_str().ok()?.parse().ok());
        answer.success().with_context(|| format!("{key} cannot be read"))?;
        let revision = revision.with_context(|| format!("the control plane did not return the revision of {key}"))?;
        revisions.insert(revision);
    }
    Ok(revisions)
}

fn lines(proxies: &[Value]) -> String {
    let line = |proxy: &Value| {
        let waited = proxy.get("forMs").and_then(Value::as_u64).map(|ms| format!(" for {ms} ms")).unwrap_or_default();
        let message = text(proxy, "message");
        let message = if message.is_empty() { String::new() } else { format!(": {message}") };
        let origins = proxy.get("origins").and_then(Value::as_array).into_iter().flatten();
        let origins: Vec<_> = origins.map(|o| format!("{} {}", text(o, "type"), text(o, "name"))).collect();
        let origins = if origins.is_empty() { String::new() } else { format!(" (from {})", origins.join(", ")) };
        let zone = of_zone(text(proxy, "zone"));
        format!("  {}/{}{zone}{waited}{message}{origins}", text(proxy, "mesh"), text(proxy, "name"))
    };
    proxies.iter().map(line).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn words_say_how_far_it_is() {
        let report = |folded: bool, concerned: u64| json!({"folded": folded, "concerned": concerned, "pending": [], "rejected": []});
        let everywhere = |text: &str| Verdict::Everywhere(text.to_owned());
        assert_eq!(verdict(7, &report(true, 0)), everywhere("revision 7 affects no connected proxy"));
        assert_eq!(verdict(7, &report(true, 3)), everywhere("revision 7 has reached all 3 proxies that it affects"));
        let not_taken_in = Verdict::NotYet("the control plane has not processed revision 7".to_owned());
        assert_eq!(verdict(7, &report(false, 0)), not_taken_in);
        let mut pending = report(true, 2);
        pending["pending"] = json!([{"mesh": "m", "name": "web", "forMs": 12}]);
        let late = Verdict::NotYet("revision 7 has not reached 1 of 2 proxies:\n  m/web for 12 ms".to_owned());
        assert_eq!(verdict(7, &pending), late);
        pending["rejected"] = json!([{"mesh": "m", "name": "api", "message": "added: no", "origins": [
            {"type": "MeshProxyPatch", "mesh": "m", "name": "p"}]}]);
        let refused = "1 of 2 proxies rejected revision 7:\n  m/api: added: no (from MeshProxyPatch p)\n\
                       1 more have not answered yet";
        assert_eq!(verdict(7, &pending), Verdict::Refused(refused.to_owned()));
    }

    #[test]
    fn a_replica_that_does_not_tell_is_waited_for_and_named() {
        let report = json!({"folded": true, "concerned": 2, "pending": [], "rejected": [], "unknown": [
            {"id": 8, "address": "b:1", "why": "connection refused"}]});
        let waits = "these did not report on revision 7:\n  replica 8 at b:1: connection refused";
        assert_eq!(verdict(7, &report), Verdict::NotYet(waits.to_owned()));
    }

    #[test]
    fn proxies_and_zones_are_named_on_a_global_control_plane() {
        let mut report = json!({"folded": true, "concerned": 2, "rejected": [], "pending": [
            {"zone": "east", "mesh": "m", "name": "web", "forMs": 12}], "unknown": [
            {"zone": "east", "id": 8, "address": "b:1", "why": "connection refused"},
            {"zone": "west", "why": "it has never been connected"}]});
        let waits = "revision 7 has not reached 1 of 2 proxies:\n  m/web in zone east for 12 ms\n\
                     these did not report on revision 7:\n  replica 8 at b:1 in zone east: connection refused\n  \
                     zone west: it has never been connected";
        assert_eq!(verdict(7, &report), Verdict::NotYet(waits.to_owned()));
        report["refusedByZones"] = json!([
            {"zone": "west", "type": "MeshTimeout", "mesh": "m", "name": "slow", "reason": "unknown field"}]);
        let refused = "revision 7 was not taken by all zones:\n  zone west: MeshTimeout slow: unknown field";
        assert_eq!(verdict(7, &report), Verdict::Refused(refused.to_owned()));
    }

    #[test]
    fn exit_codes_tell_a_refusal_from_a_delay() {
        let codes = [NotEverywhere::Refused(String::new()), NotEverywhere::Late(String::new())].map(|e| e.exit_code());
        assert_eq!(codes, [2, 3]);
    }
}
