//! A rolling deployment. A fixed number of Pods start on a schedule, however slow the control plane is.

use std::time::Duration;

use anyhow::Result;
use futures::future::try_join_all;
use tokio::time::Instant;

use super::changes::has_endpoint;
use super::stopwatch::Stopwatch;
use crate::figures::{Figures, ms};
use crate::fleet::Fleet;
use crate::mesh::{MESH, address, pod_name};
use crate::plan::Plan;
use crate::proxies::Order;
use crate::target::Target;

/// Replaces the last Pods. Times run from the start of a new Pod; its endpoint must reach the callers that stay.
pub(crate) async fn rolling(target: &Target, fleet: &Fleet, plan: &Plan) -> Result<Figures> {
    let mesh = target.mesh;
    let count = plan.replaced_pods();
    let staying = mesh.pods.saturating_sub(count as usize);
    let stopwatch = Stopwatch::start(target, fleet).await?;
    let replace = async |step: u32| {
        let old = staying + step as usize;
        let new = old + mesh.pods.next_multiple_of(mesh.services);
        let due = stopwatch.start + Duration::from_secs(step.into()) / u32::from(plan.rate);
        tokio::time::sleep_until(due).await;
        let endpoint =
            fleet.track(vec![has_endpoint(mesh, mesh.service(new), &address(new), |pod| pod < staying)]).await?;
        let start = Instant::now();
        if plan.stored {
            target.api()?.apply(&mesh.dataplane(new)).await?;
        }
        fleet.start([target.prepare_launch(new, plan.role())]).await?;
        let configured = fleet.until_configured(new).await?;
        fleet.tell(&Order::Stop(old)).await?;
        target.api()?.delete(&format!("/meshes/{MESH}/dataplanes/{}", pod_name(old))).await?;
        anyhow::Ok((endpoint.await? - start, configured - start))
    };
    let mut figures = Figures::default();
    for (endpoint, configured) in try_join_all((0..count).map(replace)).await? {
        figures.add("rolling: new endpoint at all callers, p50, ms", ms(endpoint));
        figures.add("rolling: new proxy configured, p50, ms", ms(configured));
    }
    stopwatch.stop(target, fleet, "rolling, in total", &mut figures).await?;
    Ok(figures)
}
