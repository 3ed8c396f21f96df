//! `kumactl rotate mesh-ca`. The control planes run the rotation, so it continues when this command ends.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result};
use model::UnappliedReason::{IdentityNotReady, MissingTrust, WaitingForTrust};
use model::kinds::mesh_trust::rollout::TrustStage;
use reqwest::Method;
use serde::Deserialize;
use serde_json::Value;

use super::progress::{Progress, follow};
use crate::cli::RotateFlags;
use crate::client::Client;
use crate::commands::unapplied::{list, summary};

/// The response to the request for a rotation.
#[derive(Deserialize)]
struct Requested {
    rotation: i64,
    started: bool,
}

#[derive(Deserialize)]
struct Report {
    rotation: i64,
    zones: BTreeMap<String, ZoneReport>,
    obstacles: Vec<String>,
}

#[derive(Deserialize)]
struct ZoneReport {
    stage: Option<TrustStage>,
    outdated: bool,
}

pub(super) async fn run(mesh: &str, resume: bool, flags: &RotateFlags, client: &Client) -> Result<()> {
    let path = format!("/meshes/{mesh}/_ca-rotation");
    let request = async |resume: bool, skips: bool| -> Result<Requested> {
        let path = format!("{path}?resume={resume}&skipUnreachable={skips}");
        let body = client.send(Method::POST, &path, Some("{}".to_owned())).await?.success()?;
        serde_json::from_str(&body).context("the response is not understood")
    };
    let requested = request(resume, flags.skip_unreachable).await?;
    let verb = if requested.started { "Started" } else { "Following" };
    println!("{verb} the CA rotation of mesh {mesh:?}. It continues if you interrupt this command.");
    follow(flags, async || {
        let faults = client.get_json("/faults").await?;
        let report = client.get_json(&format!("{path}?rotation={}", requested.rotation)).await?;
        let progress = progress(mesh, &requested, &serde_json::from_value(report)?, &faults, flags.skip_unreachable);
        if flags.skip_unreachable && matches!(progress, Progress::Done(_)) {
            // Later changes wait for everybody again.
            request(true, false).await?;
        }
        Ok(progress)
    })
    .await
}

fn progress(mesh: &str, requested: &Requested, report: &Report, faults: &Value, skips: bool) -> Progress {
    if requested.started && !report.obstacles.is_empty() {
        return Progress::Failed(report.obstacles.join("\n"));
    }
    let unreachable = |zone: &str| list(faults, "unknown").iter().find(|it| it["zone"] == zone && it["id"].is_null());
    let describe = |zone: &str| {
        let silent = unreachable(zone)?;
        let why = if silent["unsupported"] == true {
            "it runs Kuma, which cannot rotate a CA"
        } else {
            silent["why"].as_str()?
        };
        Some(format!("  zone {zone}: {why}"))
    };
    let open = || report.zones.iter().filter(|(_, zone)| zone.outdated || zone.stage.is_some());
    let mut waiting_for: Vec<_> = open().filter_map(|(name, _)| describe(name)).collect();
    let stage = match open().filter(|(name, _)| unreachable(name).is_none()).map(|(_, zone)| zone.stage).min() {
        None if waiting_for.is_empty() && requested.started => {
            return Progress::Done(format!(
                "The CA of mesh {mesh:?} is replaced, and the old one is no longer trusted."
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
        Some(None) if report.rotation < requested.rotation => {
            return Progress::Failed("the Mesh was applied during the rotation: run the command again".to_owned());
        }
        Some(None | Some(TrustStage::Distributing)) => "[1/3] Distributing the new CA to all proxies",
        Some(Some(TrustStage::Issuing)) => "[2/3] Issuing certificates from the new CA",
        Some(Some(TrustStage::Removing)) => "[3/3] Removing the old CA from all proxies",
    };
    let explains = |item: &&Value| {
        item["mesh"] == mesh
            && [WaitingForTrust, MissingTrust, IdentityNotReady].iter().any(|it| item["reason"] == it.name())
    };
    let mut items: Vec<_> =
        list(faults, "items").iter().chain(list(faults, "warnings")).filter(explains).cloned().collect();
    // The CAs of all zones wait for the same proxies.
    let mut seen = BTreeSet::new();
    items.retain(|item| seen.insert(item["message"].to_string()));
    waiting_for.extend(summary(&items).lines().map(str::to_owned));
    Progress::Waiting { stage: stage.to_owned(), waiting_for }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_zone_that_keeps_its_ca_is_waited_for_or_named() {
        let faults = json!({"unknown": [{"zone": "west", "why": "", "unsupported": true}]});
        let (done, outdated) = (json!({"outdated": false}), json!({"outdated": true}));
        for (zones, skips, expected) in [
            (json!({"east": done, "west": done}), false, "is replaced"),
            (json!({"east": {"outdated": true, "stage": "issuing"}, "west": outdated}), true, "[2/3]"),
            (json!({"east": done, "west": outdated}), false, "Waiting for zones"),
            (json!({"east": done, "west": outdated}), true, "STILL TRUSTED:\\n  zone west: it runs Kuma"),
            (json!({"west": outdated}), true, "Waiting for zones"),
        ] {
            let report = serde_json::from_value(json!({"rotation": 7, "zones": zones, "obstacles": []})).unwrap();
            let shown =
                format!("{:?}", progress("m", &Requested { rotation: 7, started: true }, &report, &faults, skips));
            assert!(shown.contains(expected), "{shown}");
        }
    }
}
