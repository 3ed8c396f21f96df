//! `top`: prints the live traffic that the control plane measures.

use std::time::Duration;

use anyhow::{Result, ensure};
use jiff::Timestamp;
use serde_json::Value;
use tokio::time::MissedTickBehavior;

use super::explain::plain;
use super::unapplied::list;
use crate::cli::{Format, TopCommand};
use crate::client::{Client, escaped, query_string};
use crate::output;

const RATES: [&str; 9] = ["REQ/S", "CONN/S", "ERRORS/S", "DENIED/S", "4XX/S", "RETRIES/S", "P50", "P95", "P99"];

pub(crate) async fn run(command: &TopCommand, client: &Client) -> Result<()> {
    let (TopCommand::Service { flags, .. } | TopCommand::Services { flags, .. }) = command;
    let (base, window) = (format!("/meshes/{}/_traffic", escaped(&flags.mesh)), flags.window);
    let path = &match command {
        TopCommand::Service { name, .. } => format!("{base}/{}?window={window}", escaped(name)),
        TopCommand::Services { name, namespace, zone, size, .. } => {
            let filters = [("name", name.as_deref()), ("namespace", namespace.as_deref()), ("zone", zone.as_deref())];
            format!("{base}?window={window}&size={size}&{}", query_string(&filters))
        }
    };
    let show = |body: String| {
        let text =
            output::formatted(flags.output, &body, |it| render(it, matches!(command, TopCommand::Service { .. })))?;
        match flags.output {
            Format::Yaml if flags.watch => print!("---\n{text}"),
            Format::Table if flags.watch => println!("{}\n{text}", output::date(Some(Timestamp::now()))),
            Format::Json | Format::Yaml | Format::Table => print!("{text}"),
        }
        anyhow::Ok(serde_json::from_str::<Value>(&body)?)
    };
    // An answer comes at once if there is no proxy to read.
    let mut pace = tokio::time::interval(Duration::from_secs(flags.window.max(1).into()));
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    pace.tick().await;
    let report = show(client.get(path).await?)?;
    if !flags.watch {
        ensure!(report["partial"] != true || report["proxies"]["answered"] != 0, "no proxy could be read");
        return Ok(());
    }
    loop {
        pace.tick().await;
        if let Err(error) = client.get(path).await.and_then(show) {
            eprintln!("Error: {error:#}; trying again");
        }
    }
}

fn render(report: &Value, has_edges: bool) -> String {
    let services = list(report, "services");
    if services.is_empty() && report["partial"] != true {
        return "No service matches.\n".to_owned();
    }
    let rows = services.iter().map(|it| {
        let source = match it["measuredAt"].as_str() {
            None => "not measured".to_owned(),
            Some("callers") => "callers only".to_owned(),
            Some(_) if it["service"]["type"] == "MeshExternalService" => {
                format!("{} egresses", share(&it["instances"]))
            }
            Some(_) => format!("{} instances", share(&it["instances"])),
        };
        [vec![plain(&it["service"]["displayName"])], rates(&it["traffic"]), vec![source]].concat()
    });
    let mut out = table(&["SERVICE"], rows.collect());
    if has_edges {
        out += &edges("Callers", list(report, "callers"));
        out += &edges("Outgoing calls", list(report, "outgoing"));
    }
    let partial = if report["partial"] == true { "Partial answer. " } else { "" };
    out += &format!("\n{partial}Measured for {}s at {} proxies.\n", report["windowSeconds"], share(&report["proxies"]));
    if report["total"] != services.len() {
        out +=
            &format!("These are the first {} of {} services. Use --size for more.\n", services.len(), report["total"]);
    }
    out.extend(list(report, "notes").iter().map(|note| plain(note) + "\n"));
    for proxy in list(report, "silentProxies") {
        out += &format!("  {} in zone {}: {}\n", plain(&proxy["name"]), plain(&proxy["zone"]), plain(&proxy["why"]));
    }
    out
}

fn edges(title: &str, edges: &[Value]) -> String {
    if edges.is_empty() {
        return format!("\n{title}: none seen\n");
    }
    let rows = edges.iter().map(|it| {
        let to = plain(&it["service"]["displayName"]) + if it["routed"] == true { " (routed)" } else { "" };
        [vec![plain(&it["caller"]), plain(&it["zone"]), to], rates(&it["traffic"]), vec![share(&it["proxies"])]]
            .concat()
    });
    format!("\n{title}:\n{}", table(&["FROM", "ZONE", "TO"], rows.collect()))
}

/// Leaves out the columns that apply to no row.
fn table(first: &[&str], mut rows: Vec<Vec<String>>) -> String {
    let mut headers = [first, &RATES[..], &["READ"][..]].concat();
    for column in (first.len()..first.len() + RATES.len()).rev() {
        if rows.iter().all(|row| row[column] == "-") {
            headers.remove(column);
            rows.iter_mut().for_each(|row| drop(row.remove(column)));
        }
    }
    output::table(&headers, &rows)
}

/// The cells of [`RATES`]: `?` if unknown, `-` if it does not apply.
fn rates(traffic: &Value) -> Vec<String> {
    let rate = |field: &str, absent: &str| match traffic[field].as_f64() {
        None => absent.to_owned(),
        Some(rate) if rate <= 0.0 || rate >= 100.0 => format!("{rate:.0}"),
        Some(rate) => format!("{rate:.1}"),
    };
    let latency = ["p50Ms", "p95Ms", "p99Ms"].map(|field| match traffic["latency"][field].as_u64() {
        None => "-".to_owned(),
        Some(0) => "<1ms".to_owned(),
        Some(ms @ ..1000) => format!("{ms}ms"),
        Some(ms) => format!("{}.{}s", ms / 1000, ms % 1000 / 100),
    });
    let client_errors = if traffic["requests"].is_null() { "-".to_owned() } else { rate("clientErrors", "?") };
    let requests = rate("requests", if traffic.is_null() { "?" } else { "-" });
    let counts = [
        requests,
        rate("connections", "-"),
        rate("errors", "?"),
        rate("denied", "?"),
        client_errors,
        rate("retries", "-"),
    ];
    counts.into_iter().chain(latency).collect()
}

fn share(proxies: &Value) -> String {
    format!("{}/{}", proxies["answered"], proxies["total"])
}
