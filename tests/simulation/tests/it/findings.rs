//! An ordinary day pages nobody, and an outage does.

use std::time::Duration;

use anyhow::{Result, ensure};
use api_types::FindingList;
use api_types::checks::CheckSeverity;
use simulation::{SimulatedCall, SimulatedWorkload, Simulation, simulate};
use test_support::{poll, short_or_long};
use tokio::time::{Instant, interval, sleep};

use crate::shop::{ORDER, SHOP, WEB, take_successful_calls};

/// The codes and messages of the open and the ended findings that are notified by default.
async fn list_pages(simulation: &Simulation) -> Result<Vec<String>> {
    let findings = simulation.api.get::<FindingList>("/findings").await?.items.into_iter();
    Ok(findings
        .filter(|it| it.severity == CheckSeverity::Error)
        .map(|it| format!("{}: {}", it.code, it.message))
        .collect())
}

#[test]
fn half_an_hour_of_changing_load_and_replaced_instances_pages_nobody() -> Result<()> {
    simulate(short_or_long(1, 3), async |simulation| {
        let _database =
            simulation.start_proxy("db", SimulatedWorkload { name: "db", protocol: "tcp", calls: &[] }).await?;
        let mut instance = simulation.start_proxy("shop-0", SHOP).await?;
        let client = simulation.start_proxy("web", SimulatedWorkload { calls: &["shop", "db"], ..WEB }).await?;
        for _ in 0..5 {
            client.call(SimulatedCall { stays_idle: true, ..SimulatedCall::to("db") })?;
        }
        let calls = [
            ORDER,
            SimulatedCall { patience: Duration::from_millis(100), ..ORDER },
            SimulatedCall { path: "/404", status: 404, ..SimulatedCall::to("shop") },
            SimulatedCall::to("db"),
        ];
        // The calls of each kind per second.
        let phases = [[20, 0, 0, 5], [20, 10, 1, 0], [1, 0, 2, 0], [0, 0, 0, 0], [50, 5, 0, 10], [2, 4, 0, 1]];
        let started = Instant::now();
        let mut changes = interval(Duration::from_secs(75));
        for (number, rates) in
            (1..).zip(phases.iter().cycle()).take_while(|_| started.elapsed() < Duration::from_mins(30))
        {
            let load = calls.into_iter().zip(*rates).filter(|(_, rate)| *rate > 0);
            let _load = Vec::from_iter(load.map(|(call, rate)| client.repeat_call(call, rate)));
            changes.tick().await;
            let next = simulation.start_proxy(&format!("shop-{number}"), SHOP).await?;
            std::mem::replace(&mut instance, next).stop().await?;
            let pages = list_pages(simulation).await?;
            ensure!(pages.is_empty(), "in phase {number}: {pages:?}");
        }
        take_successful_calls(simulation).map(drop)
    })
}

#[test]
fn errors_of_an_application_page_within_a_minute() -> Result<()> {
    simulate(1, async |simulation| {
        let _instance = simulation.start_proxy("shop-0", SHOP).await?;
        let client = simulation.start_proxy("web", WEB).await?;
        let _load = client.repeat_call(ORDER, 5);
        sleep(Duration::from_mins(2)).await;
        let _errors = client.repeat_call(SimulatedCall { status: 500, ..ORDER }, 5);
        let read = async || list_pages(simulation).await;
        poll(
            "a page",
            Duration::from_mins(1),
            read,
            |pages| matches!(&pages[..], [page] if page.starts_with("ApplicationErrors")),
        )
        .await
        .map(drop)
    })
}
