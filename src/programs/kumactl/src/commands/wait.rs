//! `kumactl wait`: waits until all proxies that a change affects run it.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, bail};
use api_types::{Impact, Outage, PropagationRequest, PropagationStatus, PropagationTotal, ProxyName};
use model::{FaultReason, Key};
use reqwest::{Method, StatusCode};
use tokio::time::Instant;

use super::rollout;
use super::unfinished::NotEverywhere;
use crate::cli::{Subdirectories, WaitFlags};
use crate::client::{Client, query_string};
use crate::output::faults::{first_lines, format_faults, format_origins, format_unreachable, in_zone};
use crate::{manifests, names, resources};

/// How long an error must last before a command fails. A new service, for example, gets its address a moment after the write.
pub(super) const SETTLE_TIME: Duration = Duration::from_secs(2);

/// Maximum wait of one request. Load balancers close connections that are idle for longer.
const REQUEST_WAIT_MAX: Duration = Duration::from_secs(10);

/// Pause between two requests.
const AGAIN_PAUSE: Duration = Duration::from_millis(250);

/// What still passes after calls become denied.
const OPEN_CONNECTIONS: &str = "note: on connections that are already open, denied callers keep running WebSocket and gRPC \
    streams for about 30s,\nand also TCP if the deny is within a wider allow (docs/concepts/connections.md)";

/// Waits until a revision, or each resource of a file, is in effect.
///
/// # Errors
/// If it is rejected or not applied, or after the timeout. The errors name the proxies.
pub(crate) async fn run(flags: &WaitFlags, client: &Client) -> Result<()> {
    let deadline = Instant::now() + flags.timeout;
    let (keys, expected) = match (flags.revision, &flags.file, flags.kind.as_ref().zip(flags.name.as_ref())) {
        (Some(revision), ..) => return for_revision(revision, flags.timeout, client).await,
        (None, Some(file), _) => {
            let subdirectories = if flags.recursive { Subdirectories::Read } else { Subdirectories::Warn };
            let versions = manifests::locate_stored(file, subdirectories, client).await?;
            (versions.iter().map(|(key, _)| key.clone()).collect(), versions)
        }
        (None, None, Some((kind, name))) => {
            (vec![resources::require(names::parse_resource_type(kind)?, &flags.mesh, name, client).await?], Vec::new())
        }
        (None, None, None) => bail!("either --revision or --file is required"),
    };
    for mesh in BTreeSet::from_iter(keys.iter().filter(|_| flags.skip_unreachable).filter_map(find_mesh)) {
        super::rotate::skip_unreachable(mesh, client).await?;
        eprintln!(
            "For ten minutes, changes in mesh {mesh} continue without proxies that are offline or stop answering."
        );
    }
    rollout::follow_changes_of(&keys, &expected, Some(flags.timeout), client).await?;
    for_write(Awaited::Resources(&keys), deadline, flags.timeout, client).await
}

fn find_mesh(key: &Key) -> Option<&str> {
    Some(if key.kind == model::registry::MESH { &*key.name } else { &*key.mesh }).filter(|mesh| !mesh.is_empty())
}

/// The same for a revision.
pub(super) async fn for_revision(revision: u64, timeout: Duration, client: &Client) -> Result<()> {
    for_write(Awaited::Revision(revision), Instant::now() + timeout, timeout, client).await
}

/// The same for the last write of each of these resources.
pub(super) async fn for_resources(keys: &[Key], timeout: Duration, client: &Client) -> Result<()> {
    for_write(Awaited::Resources(keys), Instant::now() + timeout, timeout, client).await
}

/// Waits until the callers of an instance run a write of its Dataplane, by default the last. The instance's own proxy may be
/// offline or faulty.
pub(super) async fn for_callers(key: &Key, revision: Option<u64>, timeout: Duration, client: &Client) -> Result<()> {
    let write = revision.map_or(Awaited::Resources(std::slice::from_ref(key)), Awaited::Revision);
    let (text, _) = until_everywhere(write, Excused::Proxy(key), Instant::now() + timeout, timeout, client).await?;
    println!("{text}");
    Ok(())
}

/// Waits until a revision is in effect, except in a zone that may be down.
pub(super) async fn for_other_zones(revision: u64, zone: &str, timeout: Duration, client: &Client) -> Result<()> {
    let write = Awaited::Revision(revision);
    let (text, _) = until_everywhere(write, Excused::Zone(zone), Instant::now() + timeout, timeout, client).await?;
    println!("{text}");
    Ok(())
}

/// The proxy or zone that does not have to confirm a write.
#[derive(Clone, Copy)]
enum Excused<'a> {
    Nobody,
    /// This proxy may be offline or have faults.
    Proxy(&'a Key),
    /// This zone and its proxies need not answer.
    Zone(&'a str),
}

/// A write to wait for.
#[derive(Clone, Copy)]
enum Awaited<'a> {
    Revision(u64),
    /// The last write of each resource. They have no revisions, because on Kubernetes each replica counts its own.
    Resources(&'a [Key]),
}

async fn for_write(write: Awaited<'_>, deadline: Instant, timeout: Duration, client: &Client) -> Result<()> {
    if matches!(write, Awaited::Resources([])) {
        return Ok(());
    }
    let (text, denies_calls) = until_everywhere(write, Excused::Nobody, deadline, timeout, client).await?;
    println!("{text}");
    if denies_calls {
        println!("{OPEN_CONNECTIONS}");
    }
    Ok(())
}

/// Waits until a write is in effect. Returns a text that says so, and whether it denies calls.
async fn until_everywhere(
    write: Awaited<'_>,
    excused: Excused<'_>,
    deadline: Instant,
    timeout: Duration,
    client: &Client,
) -> Result<(String, bool)> {
    let (query, body) = match write {
        Awaited::Revision(revision) => (format!("&revision={revision}"), None),
        Awaited::Resources([key]) => {
            let fields = [("type", Some(key.kind.name)), ("mesh", Some(&key.mesh)), ("name", Some(&key.name))];
            (format!("&{}", query_string(&fields)), None)
        }
        Awaited::Resources(keys) => {
            let request = PropagationRequest { resources: keys.iter().map(Into::into).collect() };
            (String::new(), Some(serde_json::to_string(&request)?))
        }
    };
    let started = Instant::now();
    let mut unapplied_since = None;
    let mut denies_calls = false;
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        // The first requests are short: an error can be the reason why proxies do not answer.
        let wait = left.min(started.elapsed().clamp(AGAIN_PAUSE, REQUEST_WAIT_MAX));
        let path = format!("/propagation?wait={}ms{query}", wait.as_millis());
        let answer = client.send(if body.is_some() { Method::POST } else { Method::GET }, &path, body.clone()).await?;
        // The replica that answers may be behind the one that stored the write.
        let may_arrive = matches!(write, Awaited::Revision(_)) || started.elapsed() < SETTLE_TIME && !left.is_zero();
        let is_busy = [StatusCode::SERVICE_UNAVAILABLE, StatusCode::TOO_MANY_REQUESTS].contains(&answer.status);
        let verdict = if is_busy || answer.status == StatusCode::NOT_FOUND && may_arrive {
            Verdict::NotYet(format!("{:#}", answer.error()))
        } else {
            let mut report: PropagationTotal = answer.json()?.decode()?;
            denies_calls = report.impact.denies_calls;
            match excused {
                Excused::Nobody => judge(&report),
                Excused::Proxy(dataplane) => {
                    remove_proxy(&mut report.impact, dataplane);
                    judge(&report)
                }
                Excused::Zone(zone) => judge_without_zone(report, zone),
            }
        };
        match verdict {
            Verdict::Everywhere(text) => return Ok((text, denies_calls)),
            Verdict::Refused(text) => return Err(NotEverywhere::Refused(text).into()),
            Verdict::Fault(text) => {
                if left.is_zero() || unapplied_since.get_or_insert_with(Instant::now).elapsed() >= SETTLE_TIME {
                    return Err(NotEverywhere::Refused(text).into());
                }
            }
            Verdict::NotYet(text) if left.is_zero() => {
                return Err(NotEverywhere::Late(format!("after {timeout:?} {text}")).into());
            }
            Verdict::NotYet(_) => unapplied_since = None,
        }
        tokio::time::sleep(AGAIN_PAUSE.min(left)).await;
    }
}

fn remove_proxy(impact: &mut Impact, dataplane: &Key) {
    let is_other = |mesh: &str, name: &str| (mesh, name) != (&*dataplane.mesh, &*dataplane.name);
    // The instance may have been the last connected proxy of its mesh. Offline callers stay in `offline`.
    impact.outages.offline_meshes.clear();
    impact.offline.retain(|proxy| is_other(&proxy.mesh, &proxy.name));
    impact.unapplied.retain(|it| is_other(&it.mesh, &it.dataplane) && !it.origins.iter().any(|it| it.is(dataplane)));
}

fn judge_without_zone(mut report: PropagationTotal, zone: &str) -> Verdict {
    let is_confirmed = matches!(judge(&report), Verdict::Everywhere(_));
    report.unknown.retain(|peer| peer.zone() != zone);
    report.propagation.pending.retain(|proxy| proxy.zone != zone);
    match judge(&report) {
        Verdict::Everywhere(_) if !is_confirmed => Verdict::Everywhere(format!(
            "revision {} has reached the connected proxies of the other zones; zone {zone} has not confirmed it yet",
            report.revision
        )),
        verdict => verdict,
    }
}

/// The result of a report, as text.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Everywhere(String),
    Refused(String),
    /// An error that a controller may be about to fix.
    Fault(String),
    NotYet(String),
}

fn judge(report: &PropagationTotal) -> Verdict {
    let revision = report.revision;
    let Impact { online, offline, outages, unapplied, warnings, .. } = &report.impact;
    let offline_lines =
        || first_lines(offline.iter().map(|ProxyName { zone, mesh, name }| proxy_line(mesh, name, zone)));
    let steps = Vec::from_iter(warnings.iter().filter(|it| it.reason == FaultReason::WaitingForProxies).cloned());
    match judge_delivery(report) {
        refused @ Verdict::Refused(_) => refused,
        // They wait for a new CA, which can take a while.
        _ if !unapplied.is_empty() && unapplied.iter().all(|it| it.reason == FaultReason::NoCertificate) => {
            Verdict::NotYet(format!("revision {revision} waits for certificates:\n{}", format_faults(unapplied)))
        }
        _ if !unapplied.is_empty() => {
            Verdict::Fault(format!("revision {revision} is not fully applied:\n{}", format_faults(unapplied)))
        }
        Verdict::NotYet(_) if !steps.is_empty() => {
            Verdict::NotYet(format!("revision {revision} has not taken all its steps:\n{}", format_faults(&steps)))
        }
        Verdict::Everywhere(_) if !offline.is_empty() && *online == 0 => {
            Verdict::NotYet(format!("all proxies that revision {revision} affects are offline:\n{}", offline_lines()))
        }
        Verdict::Everywhere(_) if !outages.offline_meshes.is_empty() && *online == 0 => {
            let meshes =
                outages.offline_meshes.iter().map(|Outage { mesh, zone, .. }| format!("  {mesh}{}", in_zone(zone)));
            Verdict::NotYet(format!(
                "revision {revision} has reached no proxy; these meshes have services, but no connected proxy:\n{}",
                first_lines(meshes)
            ))
        }
        Verdict::Everywhere(mut text) => {
            if !offline.is_empty() {
                text = format!(
                    "revision {revision} has reached the connected proxies that it affects ({}); these are offline:\n{}",
                    report.propagation.concerned,
                    offline_lines()
                );
            }
            // These only remind others of what the writer has asked for.
            let reminders = [FaultReason::CallsDrained, FaultReason::PolicySuspended];
            let warnings = Vec::from_iter(warnings.iter().filter(|it| !reminders.contains(&it.reason)).cloned());
            if !warnings.is_empty() {
                text += &format!("\nwarning:\n{}", format_faults(&warnings));
            }
            Verdict::Everywhere(text)
        }
        other @ (Verdict::Fault(_) | Verdict::NotYet(_)) => other,
    }
}

/// Whether all zones and connected proxies have accepted the revision.
fn judge_delivery(
    PropagationTotal { revision, propagation, refused_by_zones, unknown, .. }: &PropagationTotal,
) -> Verdict {
    let PropagationStatus { folded, concerned, pending, rejected, .. } = propagation;
    if !refused_by_zones.is_empty() {
        let lines = refused_by_zones.iter().map(|it| {
            let resource = &it.refusal.resource;
            let reason = &it.refusal.reason;
            format!("\n  zone {}: {} {}: {reason}", it.zone, resource.kind, resource.name)
        });
        return Verdict::Refused(format!(
            "revision {revision} was rejected by some zones:{}",
            lines.collect::<String>()
        ));
    }
    if !rejected.is_empty() {
        let waiting = match pending.len() {
            0 => String::new(),
            count => format!("\n{count} more have not answered yet"),
        };
        let lines = first_lines(rejected.iter().map(|it| {
            let origins =
                if it.origins.is_empty() { String::new() } else { format!(" (from {})", format_origins(&it.origins)) };
            format!("{}: {}{origins}", proxy_line(&it.mesh, &it.name, &it.zone), it.message)
        }));
        let count = rejected.len();
        return Verdict::Refused(format!(
            "{count} of {concerned} proxies rejected revision {revision}:\n{lines}{waiting}"
        ));
    }
    if !folded {
        return Verdict::NotYet(format!("the control plane has not processed revision {revision}"));
    }
    let missing = (!pending.is_empty()).then(|| {
        let lines =
            pending.iter().map(|it| format!("{} for {} ms", proxy_line(&it.mesh, &it.name, &it.zone), it.for_ms));
        format!("revision {revision} has not reached {} of {concerned} proxies:\n{}", pending.len(), first_lines(lines))
    });
    let unreachable = (!unknown.is_empty()).then(|| {
        format!("these replicas or zones did not report on revision {revision}:\n{}", format_unreachable(unknown))
    });
    let reasons: Vec<_> = missing.into_iter().chain(unreachable).collect();
    if !reasons.is_empty() {
        return Verdict::NotYet(reasons.join("\n"));
    }
    Verdict::Everywhere(match concerned {
        0 => format!("revision {revision} affects no connected proxy"),
        1 => format!("revision {revision} has reached the one proxy that it affects"),
        _ => format!("revision {revision} has reached all {concerned} proxies that it affects"),
    })
}

fn proxy_line(mesh: &str, name: &str, zone: &str) -> String {
    format!("  {mesh}/{name}{}", in_zone(zone))
}

#[cfg(test)]
mod tests {
    use api_types::{PendingProxyStatus, RefusalOfZone, RejectingProxyStatus, UnreachablePeer, ZoneRefusal};

    use super::*;
    use crate::testing::{check_text, fault, offline_zone, resource};

    /// The verdict about revision 7 after this change of a report without proxies.
    fn verdict(change: impl FnOnce(&mut PropagationTotal)) -> String {
        let mut report = PropagationTotal::empty(7, 7);
        change(&mut report);
        let (name, text) = match judge(&report) {
            Verdict::Everywhere(text) => ("success", text),
            Verdict::Refused(text) => ("refused", text),
            Verdict::Fault(text) => ("not applied", text),
            Verdict::NotYet(text) => ("not yet", text),
        };
        format!("[{name}] {text}\n")
    }

    fn add_pending(report: &mut PropagationTotal, zone: &str) {
        let [zone, mesh, name] = [zone, "m", "web"].map(str::to_owned);
        report.propagation.concerned = 2;
        report.propagation.pending.push(PendingProxyStatus { zone, mesh, name, for_ms: 12 });
    }

    fn replica(zone: &str) -> UnreachablePeer {
        let [zone, address, why] = [zone, "b:1", "connection refused"].map(str::to_owned);
        UnreachablePeer::Replica { zone, id: 8, address, why }
    }

    #[test]
    fn verdicts_say_how_far_a_revision_is() {
        let [zone, mesh, name, message] = ["", "m", "api", "added: no"].map(str::to_owned);
        let origins = vec![resource("MeshProxyPatch", "p")];
        let rejection = RejectingProxyStatus { zone, mesh, name, message, origins, other_cause: false };
        let verdicts = [
            verdict(|_| ()),
            verdict(|it| it.propagation.concerned = 3),
            verdict(|it| it.propagation.folded = false),
            verdict(|it| add_pending(it, "")),
            verdict(|it| {
                add_pending(it, "");
                it.propagation.rejected.push(rejection);
            }),
            verdict(|it| it.unknown.push(replica(""))),
            verdict(|it| it.impact.unapplied = [fault(FaultReason::InvalidConfiguration)].into()),
            verdict(|it| it.impact.warnings = [fault(FaultReason::NoMatch)].into()),
            verdict(|it| it.impact.offline = [ProxyName::new("m", "web")].into()),
        ];
        check_text("wait", &verdicts.concat());
    }

    #[test]
    fn only_a_drained_zone_may_stay_silent() {
        for (silent, succeeds) in [("west", true), ("east", false)] {
            let mut report = PropagationTotal::empty(7, 7);
            report.unknown.push(offline_zone(silent));
            assert_eq!(matches!(judge_without_zone(report, "west"), Verdict::Everywhere(_)), succeeds, "{silent}");
        }
    }

    #[test]
    fn proxies_and_zones_are_named_on_a_global_control_plane() {
        let refusal = ZoneRefusal { resource: resource("MeshTimeout", "slow"), reason: "unknown field".to_owned() };
        let verdicts = [None, Some(RefusalOfZone { zone: "west".to_owned(), refusal })].map(|refusal| {
            verdict(|report| {
                add_pending(report, "east");
                report.unknown = vec![replica("east"), offline_zone("west")];
                report.refused_by_zones.extend(refusal);
            })
        });
        check_text("wait_global", &verdicts.concat());
    }

    #[test]
    fn exit_codes_tell_a_refusal_from_a_delay() {
        let codes = [NotEverywhere::Refused(String::new()), NotEverywhere::Late(String::new())].map(|e| e.exit_code());
        assert_eq!(codes, [2, 3]);
    }
}
