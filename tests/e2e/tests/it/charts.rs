//! The charts of a service survive a restart of the control plane, and the loss of a replica's file.

use anyhow::{Result, ensure};
use model::Timestamp;
use sandbox::resources::service;
use sandbox::{ControlPlaneProcess, ControlPlaneSettings, Proxy, ProxySettings, Replicas, Sandbox, Upstream};
use serde_json::{Value, json};

use crate::top::{Load, application};
use crate::world::SOON;

/// Waits until the charts of the last hour and of the last day show errors.
async fn expect_errors(control_plane: &ControlPlaneProcess) -> Result<()> {
    let has_errors = |report: &Value| {
        let mut points = report["services"][0]["history"].as_array().into_iter().flatten();
        points.any(|point| point["traffic"]["errors"].as_f64() > Some(0.0))
    };
    for path in ["/shop?history=true", "/shop?history=true&day=true", "?name=shop&history=true"] {
        control_plane.until(&format!("/meshes/default/_traffic{path}"), SOON, has_errors).await?;
    }
    Ok(())
}

/// A proxy that calls its own service.
async fn start_shop(sandbox: &Sandbox, control_plane: &ControlPlaneProcess) -> Result<Proxy> {
    control_plane.apply(&service("shop", "http", &json!({"kuma.io/workload": "shop"}))).await?;
    let outbounds = vec![Upstream { kind: "MeshService", name: "shop".to_owned(), port: 80 }];
    let settings =
        ProxySettings { outbounds, ..ProxySettings::service("default", "shop", "shop", application().await?) };
    let proxy = Proxy::start(sandbox, control_plane, &settings).await?;
    proxy.call_until(SOON, |status, _| status == 200).await?;
    Ok(proxy)
}

/// Lets calls fail, and stops their proxy, so that no report is repeated later.
async fn cause_errors(sandbox: &Sandbox, control_plane: &ControlPlaneProcess) -> Result<()> {
    let proxy = start_shop(sandbox, control_plane).await?;
    let mut load = Load::default();
    load.add(&proxy, 0, "/500", 10)?;
    expect_errors(control_plane).await
}

#[tokio::test(flavor = "multi_thread")]
async fn charts_survive_a_restart_and_a_damaged_file_is_named() -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let mut control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
    cause_errors(&sandbox, &control_plane).await?;
    control_plane.process().stop().await?;
    control_plane.start_again().await?;
    expect_errors(&control_plane).await?;

    control_plane.process().stop().await?;
    std::fs::write(control_plane.work_dir().join("charts-1.default.json"), "[[")?;
    control_plane.start_again().await?;
    let report = control_plane.get("/meshes/default/_traffic/shop?history=true").await?;
    ensure!(report["services"][0]["history"] == json!([]), "{report}");
    let log = async || Ok(control_plane.process().log());
    test_support::poll("the warning", SOON, log, |log| log.contains("could not read the saved charts")).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_calls_before_and_after_a_restart_add_up() -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let mut control_plane = ControlPlaneProcess::start(&sandbox, "kuma-cp", ControlPlaneSettings::default()).await?;
    let proxy = start_shop(&sandbox, &control_plane).await?;
    for expected in [7.0, 14.0] {
        for _ in 0..7 {
            proxy.call("/418").await?;
        }
        // The rate of the current minute refers to the seconds since its start, and that of the others to 60.
        let has_all = |report: &Value| {
            let points = report["services"][0]["history"].as_array().into_iter().flatten();
            let count = |point: &Value| {
                let age_s = clock::now().as_second() - point["time"].as_str()?.parse::<Timestamp>().ok()?.as_second();
                Some(point["traffic"]["clientErrors"].as_f64()? * age_s.min(60) as f64)
            };
            (points.filter_map(count).sum::<f64>() - expected).abs() < 0.5
        };
        control_plane.until("/meshes/default/_traffic/shop?history=true", SOON, has_all).await?;
        control_plane.process().stop().await?;
        control_plane.start_again().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_without_a_file_gets_the_charts_from_the_others() -> Result<()> {
    let sandbox = Sandbox::new().await?;
    let mut group = Replicas::start_three(&sandbox, &[]).await?;
    cause_errors(&sandbox, &group.get(1)?.control_plane).await?;
    // After its restart, no table has the calls.
    for place in [1, 2] {
        let replica = &mut group.at(place)?.control_plane;
        replica.process().stop().await?;
        if place == 2 {
            std::fs::File::create(replica.work_dir().join("charts-1.default.json"))?;
        }
        replica.start_again().await?;
        expect_errors(replica).await?;
    }
    Ok(())
}
