//! `top`: prints the live traffic that the control plane measures.

use std::time::Duration;

use anyhow::{Result, ensure};
use api_types::{MeasuredAt, ProxyCoverage, TrafficEdge, TrafficRates, TrafficReport};
use jiff::Timestamp;
use model::printable;
use model::registry::MESH_EXTERNAL_SERVICE;
use tokio::time::MissedTickBehavior;

use crate::cli::{Format, TopFlags};
use crate::client::{Client, Json, escaped, query_string};
use crate::output::table::Fit::{self, Always, Optional};
use crate::output::table::table;
use crate::output::{self, format_body};

/// The columns after the names. Those that apply to no row are left out.
const RATE_HEADERS: [(&str, Fit); 10] = [
    ("REQ/S", Optional(9)),
    ("CONN/S", Optional(8)),
    ("ERRORS/S", Always),
    ("DENIED/S", Always),
    ("4XX/S", Optional(4)),
    ("RETRIES/S", Optional(3)),
    ("P50", Optional(2)),
    ("P95", Optional(1)),
    ("P99", Optional(6)),
    ("READ", Optional(5)),
];

pub(crate) async fn run(flags: &TopFlags, client: &Client) -> Result<()> {
    let (base, window) = (format!("/meshes/{}/_traffic", escaped(&flags.mesh)), flags.window);
    let filters =
        [("name", flags.name.as_deref()), ("namespace", flags.namespace.as_deref()), ("zone", flags.zone.as_deref())];
    let path = &match &flags.service {
        Some(name) => format!("{base}/{}?window={window}", escaped(name)),
        None => format!("{base}?window={window}&size={}&{}", flags.size, query_string(&filters)),
    };
    let show = |body: Json| {
        let text = format_body(flags.output, &body, |report| render(report, flags.service.is_some(), flags.output))?;
        match flags.output {
            Format::Yaml if flags.watch => print!("---\n{text}"),
            Format::Table | Format::Wide if flags.watch => println!("{}\n{text}", output::date(Some(Timestamp::now()))),
            Format::Json | Format::Yaml | Format::Table | Format::Wide => print!("{text}"),
        }
        anyhow::Ok(body)
    };
    // An answer comes at once if there is no proxy to read.
    let mut pace = tokio::time::interval(Duration::from_secs(flags.window.max(1).into()));
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    pace.tick().await;
    let body = show(client.get_json(path).await?)?;
    if !flags.watch {
        let TrafficReport { summary, .. } = body.decode()?;
        ensure!(!summary.partial || summary.proxies.answered != 0, "no proxy could be read");
        return Ok(());
    }
    loop {
        pace.tick().await;
        if let Err(error) = client.get_json(path).await.and_then(show) {
            eprintln!("Error: {error:#}; trying again");
        }
    }
}

fn render(
    TrafficReport { window_seconds, total, summary, .. }: &TrafficReport,
    has_edges: bool,
    format: Format,
) -> String {
    if summary.services.is_empty() && !summary.partial {
        return "No service matches.\n".to_owned();
    }
    let rows = summary.services.iter().map(|it| {
        let source = match it.measured_at {
            None => "not measured".to_owned(),
            Some(MeasuredAt::Callers) => "callers only".to_owned(),
            Some(_) if it.service.kind == MESH_EXTERNAL_SERVICE.name => {
                format!("{} egresses", format_coverage(it.instances))
            }
            Some(MeasuredAt::Instances | MeasuredAt::Both) => format!("{} instances", format_coverage(it.instances)),
        };
        [row![it.service.display_name], rate_cells(it.traffic.as_ref()), row![source]].concat()
    });
    let mut out = table(format, &[&[("SERVICE", Always)][..], &RATE_HEADERS].concat(), rows);
    if has_edges {
        out += &edge_table("Callers", &summary.callers, format);
        out += &edge_table("Outgoing calls", &summary.outgoing, format);
    }
    let partial = if summary.partial { "Partial answer. " } else { "" };
    out += &format!("\n{partial}Measured for {window_seconds}s at {} proxies.\n", format_coverage(summary.proxies));
    if *total != summary.services.len() {
        out += &format!("These are the first {} of {total} services. Use --size for more.\n", summary.services.len());
    }
    let unanswered = summary.silent_proxies.iter().map(|it| format!("  {} in zone {}: {}", it.name, it.zone, it.why));
    out.extend(summary.notes.iter().cloned().chain(unanswered).map(|line| printable(&line) + "\n"));
    out
}

fn edge_table(title: &str, edges: &[TrafficEdge], format: Format) -> String {
    if edges.is_empty() {
        return format!("\n{title}: none seen\n");
    }
    let rows = edges.iter().map(|it| {
        let to = it.service.display_name.clone() + if it.routed { " (routed)" } else { "" };
        [row![it.caller, it.zone, to], rate_cells(Some(&it.traffic)), row![format_coverage(it.proxies)]].concat()
    });
    let names = [("FROM", Always), ("ZONE", Optional(7)), ("TO", Always)];
    format!("\n{title}:\n{}", table(format, &[&names[..], &RATE_HEADERS].concat(), rows))
}

/// The cells from REQ/S to P99: `?` if unknown, empty if it does not apply.
fn rate_cells(traffic: Option<&TrafficRates>) -> Vec<String> {
    let Some(traffic) = traffic else { return row!["?", "", "?", "?", "", "", "", "", ""] };
    let rate = |rate: Option<f64>| match rate {
        None => String::new(),
        Some(rate) if rate <= 0.0 || rate >= 100.0 => format!("{rate:.0}"),
        Some(rate) => format!("{rate:.1}"),
    };
    let duration = |ms: u32| match ms {
        0 => "<1ms".to_owned(),
        1..1000 => format!("{ms}ms"),
        1000.. => format!("{}.{}s", ms / 1000, ms % 1000 / 100),
    };
    let [p50, p95, p99] =
        traffic.latency.as_ref().map(|it| [it.p50_ms, it.p95_ms, it.p99_ms].map(duration)).unwrap_or_default();
    let denied = if traffic.denied.is_some() { rate(traffic.denied) } else { "?".to_owned() };
    let client_errors = rate(traffic.requests.and(Some(traffic.client_errors)));
    let (requests, connections, retries) = (rate(traffic.requests), rate(traffic.connections), rate(traffic.retries));
    vec![requests, connections, rate(Some(traffic.errors)), denied, client_errors, retries, p50, p95, p99]
}

fn format_coverage(proxies: ProxyCoverage) -> String {
    format!("{}/{}", proxies.answered, proxies.total)
}

#[cfg(test)]
mod tests {
    use api_types::{LatencyPercentiles, ServiceTraffic, TrafficService, TrafficSummary};

    use super::*;
    use crate::testing::{SERVICE, ZONE, check_tables};

    #[test]
    fn traffic_is_listed_by_service_and_by_caller() {
        let service = || {
            let [kri, kind, name, display_name, zone] = ["", "MeshService", "", SERVICE, ZONE].map(str::to_owned);
            TrafficService { kri, kind, name, display_name, zone }
        };
        let rates = || TrafficRates {
            requests: Some(1234.5),
            connections: None,
            errors: 2.5,
            denied: None,
            client_errors: 0.0,
            retries: Some(0.5),
            latency: Some(LatencyPercentiles { p50_ms: 0, p95_ms: 250, p99_ms: 1200 }),
        };
        let proxies = ProxyCoverage { total: 12, asked: 12, answered: 11, offline: 0 };
        let caller = TrafficEdge {
            caller: "storefront-backend.shop-production".to_owned(),
            zone: ZONE.to_owned(),
            dataplane: None,
            spiffe_id: None,
            service: service(),
            port: String::new(),
            routed: false,
            proxies,
            traffic: rates(),
        };
        let services = vec![
            ServiceTraffic {
                service: service(),
                traffic: Some(rates()),
                measured_at: Some(MeasuredAt::Both),
                instances: proxies,
            },
            ServiceTraffic { service: service(), traffic: None, measured_at: None, instances: proxies },
        ];
        let summary = TrafficSummary { services, callers: vec![caller], proxies, ..TrafficSummary::default() };
        let report = TrafficReport { window_seconds: 5, total: 700, summary, unknown: Vec::new() };
        check_tables("top", |format| render(&report, true, format));
    }
}
