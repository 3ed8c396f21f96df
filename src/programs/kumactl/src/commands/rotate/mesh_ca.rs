//! `kumactl rotate mesh-ca`. The control planes run the rotation, so it continues when this command ends.

use std::collections::BTreeSet;

use anyhow::{Context, Result};
use api_types::{MeshRotationReport, MeshRotationStart, UnappliedList, UnreachablePeer};
use model::FaultReason::{CaRenewalFailed, IdentityNotReady, MissingTrust, WaitingForTrust};
use model::kinds::mesh_trust::rollout::{TrustStage, fulfills};

use super::progress::{Progress, follow};
use crate::cli::RotateFlags;
use crate::client::Client;
use crate::output::faults::format_faults;

pub(super) async fn run(mesh: &str, resume: bool, flags: &RotateFlags, client: &Client) -> Result<()> {
    let requested = request(mesh, resume, flags.skip_unreachable, client).await?;
    let verb = if requested.started { "Started" } else { "Following" };
    println!("{verb} the CA rotation of mesh {mesh:?}. It continues if you interrupt this command.");
    println!("{}", follow_rotation(mesh, &requested, flags, client, |_| {}).await?);
    Ok(())
}

/// Follows the rotation that one zone has started for itself. `zone` is its name if the client asks the global control plane.
///
/// # Errors
/// If the rotation fails, or after the timeout.
pub(crate) async fn follow_zone_rotation(
    mesh: &str,
    zone: Option<&str>,
    rotation: i64,
    flags: &RotateFlags,
    client: &Client,
) -> Result<()> {
    if flags.skip_unreachable {
        let command = format!("kumactl rotate mesh-ca --mesh {mesh} --resume --skip-unreachable");
        skip_unreachable(mesh, client)
            .await
            .with_context(|| format!("the rotation waits for all proxies until you run `{command}`"))?;
    }
    let select_zone = |report: &mut MeshRotationReport| {
        report.rotation = rotation;
        report.zones.retain(|name, _| name.is_empty() || Some(name.as_str()) == zone);
        if report.zones.is_empty() {
            report
                .obstacles
                .push("the control plane has no MeshTrust of that zone: follow the rotation in the zone".to_owned());
        }
    };
    follow_rotation(mesh, &MeshRotationStart { rotation, started: true }, flags, client, select_zone).await.map(drop)
}

/// Lets all steps of a mesh go on without the proxies and zones that cannot answer, for ten minutes.
pub(crate) async fn skip_unreachable(mesh: &str, client: &Client) -> Result<()> {
    request(mesh, true, true, client).await.map(drop)
}

async fn request(mesh: &str, resume: bool, skips: bool, client: &Client) -> Result<MeshRotationStart> {
    let path = format!("/meshes/{mesh}/_ca-rotation?resume={resume}&skipUnreachable={skips}");
    client.post(&path, &serde_json::json!({})).await?.decode()
}

/// `narrow` removes from each report what does not concern the rotation. Returns the text of its end.
async fn follow_rotation(
    mesh: &str,
    requested: &MeshRotationStart,
    flags: &RotateFlags,
    client: &Client,
    narrow: impl Fn(&mut MeshRotationReport),
) -> Result<String> {
    follow(flags, &format!("`kumactl rotate mesh-ca --mesh {mesh} --resume`"), async || {
        let faults = client.fetch("/faults").await?;
        let mut report = client.fetch(&format!("/meshes/{mesh}/_ca-rotation?rotation={}", requested.rotation)).await?;
        narrow(&mut report);
        let progress = progress(mesh, requested, &report, &faults, flags.skip_unreachable);
        if flags.skip_unreachable && matches!(progress, Progress::Done(_)) {
            // Later changes wait for everybody again.
            request(mesh, true, false, client).await?;
        }
        Ok(progress)
    })
    .await
}

fn progress(
    mesh: &str,
    requested: &MeshRotationStart,
    report: &MeshRotationReport,
    faults: &UnappliedList,
    skips: bool,
) -> Progress {
    if requested.started && !report.obstacles.is_empty() {
        return Progress::Failed(report.obstacles.join("\n"));
    }
    let unreachable = |name: &str| {
        faults.unknown.iter().find_map(|peer| match peer {
            UnreachablePeer::Zone { zone, unsupported: true, .. } if zone == name => {
                Some("it runs Kuma, which cannot rotate a CA")
            }
            UnreachablePeer::Zone { zone, why, .. } if zone == name => Some(why.as_str()),
            UnreachablePeer::Zone { .. } | UnreachablePeer::Replica { .. } => None,
        })
    };
    let describe = |zone: &str| Some(format!("  zone {zone}: {}", unreachable(zone)?));
    let open = || report.zones.iter().filter(|(_, zone)| zone.outdated || zone.stage.is_some());
    let mut waiting_for: Vec<_> = open().filter_map(|(name, _)| describe(name)).collect();
    let problems = || faults.items.iter().chain(&faults.warnings).filter(|it| it.mesh == mesh);
    let stage = match open().filter(|(name, _)| unreachable(name).is_none()).map(|(_, zone)| zone.stage).min() {
        None | Some(None) if !fulfills(report.rotation, requested.rotation) => {
            return Progress::Failed("the Mesh was replaced during the rotation: run the command again".to_owned());
        }
        None if !report.still_trusted_by.is_empty() => {
            return Progress::Failed(format!(
                "an old CA IS STILL TRUSTED by these MeshTrusts: {}. Delete those that users have written (see `kumactl \
                 history`), and run the command again without --resume",
                report.still_trusted_by.join(", ")
            ));
        }
        None if waiting_for.is_empty() && requested.started => {
            return Progress::Done(format!(
                "The CA of mesh {mesh:?} is replaced, and the old one is no longer trusted. Open connections stay \
                 open: after a theft, restart the proxies."
            ));
        }
        None if waiting_for.is_empty() => {
            return Progress::Done(format!("All CA changes of mesh {mesh:?} are complete."));
        }
        None if skips && waiting_for.len() < report.zones.len() => {
            let zones = waiting_for.join("\n");
            return Progress::Done(format!("Complete, except in these zones, whose old CA IS STILL TRUSTED:\n{zones}"));
        }
        None => "Waiting for zones that cannot be reached",
        Some(None) if problems().any(|it| it.reason == CaRenewalFailed) => {
            "Vault has not signed a new CA. The control plane retries until you fix the cause:"
        }
        Some(None | Some(TrustStage::Distributing)) => "[1/3] Distributing the new CA to all proxies",
        Some(Some(TrustStage::Issuing)) => "[2/3] Issuing certificates from the new CA",
        Some(Some(TrustStage::Removing)) => "[3/3] Removing the old CA from all proxies",
    };
    let explains = |it: &&api_types::UnappliedStatus| {
        [WaitingForTrust, MissingTrust, IdentityNotReady, CaRenewalFailed].contains(&it.reason)
    };
    // The CAs of all zones wait for the same proxies.
    let mut seen = BTreeSet::new();
    let items = problems().filter(explains).filter(|it| seen.insert(&it.message));
    waiting_for.extend(format_faults(items).lines().map(str::to_owned));
    Progress::Waiting { stage: stage.to_owned(), waiting_for }
}

#[cfg(test)]
mod tests {
    use api_types::ZoneProgress;

    use super::*;

    #[test]
    fn a_zone_that_keeps_its_ca_is_waited_for_or_named() {
        let unknown = vec![UnreachablePeer::Zone { zone: "west".to_owned(), why: String::new(), unsupported: true }];
        let faults = UnappliedList { unknown, ..UnappliedList::default() };
        let zone = |name: &str, outdated, stage| (name.to_owned(), ZoneProgress { stage, outdated });
        let cases = [
            (vec![zone("east", false, None), zone("west", false, None)], false),
            (vec![zone("east", true, Some(TrustStage::Issuing)), zone("west", true, None)], true),
            (vec![zone("east", false, None), zone("west", true, None)], false),
            (vec![zone("east", false, None), zone("west", true, None)], true),
            (vec![zone("west", true, None)], true),
        ];
        let shown = cases.map(|(zones, skips)| {
            let report =
                MeshRotationReport { rotation: 7, zones: zones.into_iter().collect(), ..MeshRotationReport::default() };
            format!("{:?}\n", progress("m", &MeshRotationStart { rotation: 7, started: true }, &report, &faults, skips))
        });
        crate::testing::check_text("rotate_mesh_ca", &shown.concat());
    }

    #[test]
    fn a_rotation_fails_if_it_leaves_an_old_ca_or_loses_its_request() {
        for (rotation, still_trusted_by) in [(7, vec!["copy".to_owned()]), (0, Vec::new())] {
            let report = MeshRotationReport { rotation, still_trusted_by, ..MeshRotationReport::default() };
            let resumed = MeshRotationStart { rotation: 7, started: false };
            assert!(matches!(progress("m", &resumed, &report, &UnappliedList::default(), false), Progress::Failed(_)));
        }
    }
}
