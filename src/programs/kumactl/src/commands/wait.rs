//! `kumactl wait`: waits until all proxies that a change affects run it.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use model::{Key, UnappliedReason};
use reqwest::StatusCode;
use serde_json::Value;
use tokio::time::Instant;

use crate::cli::WaitFlags;
use crate::client::{Client, query_string};
use crate::commands::unapplied::{SETTLE_TIME, first_lines, list, summary};

/// Maximum wait of one request. Load balancers close connections that are idle for longer.
const REQUEST_WAIT_MAX: Duration = Duration::from_secs(10);

/// Pause between two requests.
const AGAIN_PAUSE: Duration = Duration::from_millis(250);

/// What still passes after calls become denied. Envoy keeps the filters of a connection until it has drained it.
pub(super) const OPEN_CONNECTIONS: &str = "note: connections that are already open can keep their old permissions, for at most the \
    drain time of their server\n(kuma-dp --drain-time, 30s by default): TCP for all data, HTTP for the requests that start before its next response";

/// Why the wait failed. Scripts distinguish the reasons by the exit code.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotEverywhere {
    /// The change was rejected, or cannot be applied.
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

/// Waits until a revision, or each resource of a file, is in effect.
///
/// # Errors
/// If it is rejected or not applied, or after the timeout. The errors name the proxies.
pub(crate) async fn run(flags: &WaitFlags, client: &Client) -> Result<()> {
    let queries = match (&flags.revision, &flags.file) {
        (Some(revision), _) => vec![format!("revision={revision}")],
        (None, Some(file)) => queries_of(&crate::manifests::stored_keys(file, client).await?),
        (None, None) => bail!("either --revision or --file is required"),
    };
    for_all(queries, flags, client).await
}

/// The same for the last write of each of these resources.
pub(super) async fn for_resources(keys: &[Key], timeout: Duration, client: &Client) -> Result<()> {
    for_all(queries_of(keys), &WaitFlags { revision: None, file: None, timeout }, client).await
}

async fn for_all(queries: Vec<String>, flags: &WaitFlags, client: &Client) -> Result<()> {
    let deadline = Instant::now() + flags.timeout;
    let mut denies_calls = false;
    for query in queries {
        denies_calls |= until_everywhere(&query, deadline, flags, client).await?;
    }
    if denies_calls {
        println!("{OPEN_CONNECTIONS}");
    }
    Ok(())
}

/// Waits until the write in `query` is in effect, and says so. Returns whether it denies calls.
async fn until_everywhere(query: &str, deadline: Instant, flags: &WaitFlags, client: &Client) -> Result<bool> {
    let (started, mut unapplied_since, mut denies_calls) = (Instant::now(), None, false);
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        // The first requests are short: an error can be the reason why proxies do not answer.
        let wait = left.min(started.elapsed().clamp(AGAIN_PAUSE, REQUEST_WAIT_MAX));
        let path = format!("/propagation?{query}&wait={}ms", wait.as_millis());
        let answer = client.send(reqwest::Method::GET, &path, None).await?;
        // The replica that answers may be behind the one that stored the write.
        let may_arrive = flags.revision.is_some() || started.elapsed() < SETTLE_TIME && !left.is_zero();
        let is_busy = [StatusCode::SERVICE_UNAVAILABLE, StatusCode::TOO_MANY_REQUESTS].contains(&answer.status);
        let verdict = if is_busy || answer.status == StatusCode::NOT_FOUND && may_arrive {
            Verdict::NotYet(format!("{:#}", answer.error()))
        } else {
            let report: Value = serde_json::from_str(&answer.success()?).context("the response is not JSON")?;
            denies_calls = report["deniesCalls"] == true;
            verdict(report["revision"].as_u64().context("the response has no revision")?, &report)
        };
        match verdict {
            Verdict::Everywhere(text) => {
                println!("{text}");
                return Ok(denies_calls);
            }
            Verdict::Refused(text) => return Err(NotEverywhere::Refused(text).into()),
            Verdict::Unapplied(text) => {
                if left.is_zero() || unapplied_since.get_or_insert_with(Instant::now).elapsed() >= SETTLE_TIME {
                    return Err(NotEverywhere::Refused(text).into());
                }
            }
            Verdict::NotYet(text) if left.is_zero() => {
                return Err(NotEverywhere::Late(format!("after {:?} {text}", flags.timeout)).into());
            }
            Verdict::NotYet(_) => unapplied_since = None,
        }
        tokio::time::sleep(AGAIN_PAUSE.min(left)).await;
    }
}

/// The result of a report, as text.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Everywhere(String),
    Refused(String),
    /// An error that a controller may be about to fix.
    Unapplied(String),
    NotYet(String),
}

fn verdict(revision: u64, report: &Value) -> Verdict {
    let (unapplied, offline, warnings) = (list(report, "unapplied"), list(report, "offline"), list(report, "warnings"));
    let meshes = list(report, "offlineMeshes");
    match delivery(revision, report) {
        refused @ Verdict::Refused(_) => refused,
        // They wait for a new CA, which can take a while.
        _ if !unapplied.is_empty()
            && unapplied.iter().all(|it| it["reason"] == UnappliedReason::NoCertificate.name()) =>
        {
            Verdict::NotYet(format!("revision {revision} waits for certificates:\n{}", summary(unapplied)))
        }
        _ if !unapplied.is_empty() => {
            Verdict::Unapplied(format!("revision {revision} is not fully applied:\n{}", summary(unapplied)))
        }
        Verdict::Everywhere(_) if !offline.is_empty() && report["online"] == 0 => {
            Verdict::NotYet(format!("all proxies that revision {revision} affects are offline:\n{}", lines(offline)))
        }
        Verdict::Everywhere(_) if !meshes.is_empty() && report["online"] == 0 => {
            Verdict::NotYet(format!("revision {revision} has reached no proxy; {}", offline_meshes(meshes)))
        }
        Verdict::Everywhere(mut text) => {
            if !offline.is_empty() {
                text = format!(
                    "revision {revision} has reached the connected proxies that it affects ({}); these are offline:\n{}",
                    report["concerned"],
                    lines(offline)
                );
            }
            if !warnings.is_empty() {
                text += &format!("\nwarning:\n{}", summary(warnings));
            }
            Verdict::Everywhere(text)
        }
        other @ (Verdict::Unapplied(_) | Verdict::NotYet(_)) => other,
    }
}

/// Whether all zones and connected proxies have accepted the revision.
fn delivery(revision: u64, report: &Value) -> Verdict {
    let list = |field: &str| list(report, field);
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

/// The query for each resource of a file. It names no revision, because on Kubernetes each replica counts its own.
fn queries_of(keys: &[Key]) -> Vec<String> {
    let query = |key: &Key| {
        query_string(&[("type", Some(key.kind.name)), ("mesh", Some(&key.mesh)), ("name", Some(&key.name))])
    };
    keys.iter().map(query).collect()
}

/// Names the meshes that have lost all proxies.
pub(super) fn offline_meshes(meshes: &[Value]) -> String {
    let lines = meshes.iter().map(|it| format!("  {}{}", text(it, "mesh"), of_zone(text(it, "zone"))));
    format!("these meshes have services, but no connected proxy:\n{}", first_lines(lines))
}

/// Proxies or services, one per line.
pub(super) fn lines(proxies: &[Value]) -> String {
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
    first_lines(proxies.iter().map(line))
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
