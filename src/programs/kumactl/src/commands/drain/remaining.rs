//! Waits until drained instances get no more calls.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use api_types::{RemainingCalls, RemainingService};
use model::kinds::mesh_drain::DrainConf;
use tokio::time::{Instant, sleep};

use super::assessment::build_path;
use crate::cli::Format;
use crate::client::Client;
use crate::commands::unfinished::NotEverywhere;
use crate::output::clean;
use crate::output::table::{Fit, section};
use crate::output::traffic::format_rate;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A line of progress names this many services.
const NAMED_MAX: usize = 5;

/// Prints the services that still get calls whenever they change, until there are none.
///
/// # Errors
/// [`NotEverywhere::Late`] if calls remain after the timeout, or cannot be counted.
pub(super) async fn wait_until_idle(
    meshes: &[&String],
    drain: &DrainConf,
    timeout: Duration,
    client: &Client,
) -> Result<()> {
    let deadline = Instant::now() + timeout;
    let mut shown = BTreeSet::new();
    loop {
        let mut all = RemainingCalls::default();
        for mesh in meshes {
            let RemainingCalls { items, notes } = client.fetch(&build_path(mesh, "_drain-progress", drain)).await?;
            all.items.extend(items);
            all.notes.extend(notes);
        }
        if all.items.is_empty() && all.notes.is_empty() {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(report_remaining(&all, drain).into());
        }
        let services = BTreeSet::from_iter(all.items.iter().map(|it| it.service.clone()));
        if services != shown && !services.is_empty() {
            let named = Vec::from_iter(services.iter().take(NAMED_MAX).map(String::as_str)).join(", ");
            let more = if services.len() > NAMED_MAX { " and others" } else { "" };
            println!("Waiting for the last calls and connections of {}{more}", clean(&named));
        }
        shown = services;
        sleep(POLL_INTERVAL.min(deadline.saturating_duration_since(Instant::now()))).await;
    }
}

fn report_remaining(RemainingCalls { items, notes }: &RemainingCalls, drain: &DrainConf) -> NotEverywhere {
    let format_row =
        |it: &RemainingService| vec![it.service.clone(), format_rate(it.calls_per_second), it.open.to_string()];
    let headers = ["SERVICE", "CALLS/S", "OPEN CONNECTIONS AND STREAMS"].map(|name| (name, Fit::Always));
    print!("{}", section(Format::Table, &headers, items.iter().map(format_row)));
    notes.iter().for_each(|note| println!("Note: {}", clean(note)));
    NotEverywhere::Late(if items.is_empty() {
        format!("the drain of {drain} is in effect, but its remaining calls cannot be counted")
    } else {
        format!(
            "the drain of {drain} is in effect, but the calls above remain, as of the last 20 seconds. Calls that name the zone or have nowhere else to go stay, \
             and the mesh closes no connection. Run this command again to wait longer"
        )
    })
}
