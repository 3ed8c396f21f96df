//! Makes changes while the set of proxies stays the same.

use std::time::Duration;

use anyhow::Result;
use envoy_model::Type;
use tokio::time::Instant;

use super::changes::{self, Change};
use super::stopwatch::{Stopwatch, check_streams};
use crate::figures::{Figures, ms};
use crate::fleet::Fleet;
use crate::mesh::{MESH, Mesh, address};
use crate::plan::Plan;
use crate::proxies::{Goal, Role, Subject};
use crate::target::Target;
use crate::writes::{WriteCounts, until_writes_stop};

/// Beyond the rounds of [`repeat`], so that each write changes something.
const FIRST_OVERLAP_ROUND: usize = 1000;

/// Starts the instance that [`changes::endpoint`] moves. Without a proxy it would not be an endpoint.
pub(crate) async fn add_moving_pod(target: &Target, fleet: &Fleet) -> Result<()> {
    let pod = changes::moving_pod(target.mesh);
    let is_endpoint = fleet.track(vec![changes::has_endpoint(target.mesh, 0, &address(pod), |_| true)]).await?;
    target.api()?.apply(&target.mesh.dataplane(pod)).await?;
    fleet.start([target.prepare_launch(pod, Role::Unmeasured)]).await?;
    is_endpoint.await.map(drop)
}

/// Measures a change several times, each time on an idle control plane.
pub(crate) async fn repeat(
    target: &Target,
    fleet: &Fleet,
    plan: &Plan,
    change: fn(Mesh, usize) -> Change,
    rounds: usize,
) -> Result<Figures> {
    let mut figures = Figures::default();
    let writes = WriteCounts::read(target).await?;
    for round in 0..rounds {
        let change = change(target.mesh, round);
        if plan.preview {
            let before = target.usage()?;
            let report = target.api()?.post("/preview", &serde_json::json!({"apply": [change.resource]})).await?;
            figures.add(&format!("{}: CPU of the preview, ms", change.name), ms(target.usage()?.cpu_since(&before)));
            let changed = report["meshes"][0]["changedProxies"].as_array().map_or(0, Vec::len);
            figures.add(&format!("{}: proxies in the preview", change.name), changed as f64);
        }
        let arrival = fleet.track(change.goals).await?;
        let stopwatch = Stopwatch::start(target, fleet).await?;
        target.api()?.apply(&change.resource).await?;
        arrival.await?;
        check_streams(target, &stopwatch.stop(target, fleet, change.name, &mut figures).await?)?;
    }
    until_writes_stop(target, async || Ok(())).await?;
    let written = WriteCounts::read(target).await?.count_since(&writes);
    figures.add(&format!("{}: writes", change(target.mesh, 0).name), written / rounds as f64);
    Ok(figures)
}

/// Measures how long small changes take while a large one is being sent.
pub(crate) async fn overlap(target: &Target, fleet: &Fleet, rounds: usize) -> Result<Figures> {
    let mesh = target.mesh;
    let mut figures = Figures::default();
    for round in (FIRST_OVERLAP_ROUND..).take(rounds) {
        let stopwatch = Stopwatch::start(target, fleet).await?;
        let timeout = write(target, fleet, changes::timeout(mesh, round)).await?;
        let (endpoint, permission) = tokio::try_join!(
            write(target, fleet, changes::endpoint(mesh, round)),
            write(target, fleet, changes::permission(mesh, round)),
        )?;
        figures.add("endpoint right after timeout for all: last ACK, ms", ms(endpoint.await?));
        figures.add("permission right after timeout for all: last ACK, ms", ms(permission.await?));
        timeout.await?;
        stopwatch.stop(target, fleet, "these three changes", &mut figures).await?;
    }
    Ok(figures)
}

/// Deletes the certificate authority. The control plane creates another one, and a certificate for each proxy.
pub(crate) async fn rotation(target: &Target, fleet: &Fleet) -> Result<Figures> {
    let stopwatch = Stopwatch::start(target, fleet).await?;
    let mut figures = Figures::default();
    let goal = fleet
        .track(vec![Goal::new(target.mesh, Type::Secret, Subject::Named("_identity_".to_owned()), |_| true)])
        .await?;
    for part in ["root-ca", "private-key"] {
        target.api()?.delete(&format!("/meshes/{MESH}/secrets/identity-{part}")).await?;
    }
    goal.await?;
    stopwatch.stop(target, fleet, "new certificate authority", &mut figures).await?;
    Ok(figures)
}

/// Writes a change. The returned future tells how long it took from the API call to the last of its goals.
async fn write(target: &Target, fleet: &Fleet, change: Change) -> Result<impl Future<Output = Result<Duration>>> {
    let arrival = fleet.track(change.goals).await?;
    let start = Instant::now();
    target.api()?.apply(&change.resource).await?;
    Ok(async move { Ok(arrival.await? - start) })
}
