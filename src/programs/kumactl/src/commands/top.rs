//! `top`: prints the traffic that proxies have reported.

use std::time::Duration;

use anyhow::{Result, ensure};
use api_types::checks::CheckSeverity;
use api_types::{
    EndpointRole, Excerpt, FailedCall, InstanceTraffic, RouteTraffic, SeenCall, TrafficEdge, TrafficRates,
    TrafficReport,
};
use jiff::Timestamp;
use model::printable;

use crate::cli::{Format, TopFlags};
use crate::client::{Client, Json, escaped, query_string};
use crate::output::table::Fit::{self, Always, Below, Optional, Wide};
use crate::output::table::table;
use crate::output::traffic::{
    format_bytes, format_causes, format_latency, format_problem, format_rate, format_success,
};
use crate::output::{self, format_body, optional};

const WATCH_INTERVAL: Duration = Duration::from_secs(5);

/// The columns after the names. Those that apply to no row are left out.
const RATE_HEADERS: [(&str, Fit); 14] = [
    ("REQ/S", Optional(9)),
    ("CONN/S", Optional(8)),
    ("OPEN", Optional(7)),
    ("SENT/S", Optional(1)),
    ("RECEIVED/S", Optional(1)),
    ("SUCCESS", Always),
    ("ERRORS/S", Wide),
    ("DENIED/S", Wide),
    ("4XX/S", Optional(4)),
    ("RETRIES/S", Optional(3)),
    ("P50", Optional(2)),
    ("P95", Wide),
    ("P99", Optional(6)),
    ("CAUSE", Below),
];

/// What is printed of a report.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Page {
    Services,
    Service,
    Errors,
}

pub(crate) async fn run(flags: &TopFlags, client: &Client) -> Result<()> {
    let base = format!("/meshes/{}/_traffic", escaped(&flags.mesh));
    let filters = [("name", &flags.name), ("namespace", &flags.namespace), ("zone", &flags.zone)];
    let query =
        format!("window={}&{}", escaped(&flags.window), query_string(&filters.map(|(name, it)| (name, it.as_deref()))));
    let (page, path) = match &flags.service {
        Some(name) => {
            (if flags.errors { Page::Errors } else { Page::Service }, format!("{base}/{}?{query}", escaped(name)))
        }
        None => (Page::Services, format!("{base}?size={}&{query}", flags.size)),
    };
    let tables = Tables { format: flags.output, rows_max: flags.size as usize };
    let show = |body: Json| {
        let now = clock::now();
        let text = format_body(flags.output, &body, |report| render(report, page, &tables, now))?;
        match flags.output {
            Format::Yaml if flags.watch => print!("---\n{text}"),
            Format::Table | Format::Wide if flags.watch => println!("{}\n{text}", output::date(Some(now))),
            Format::Json | Format::Yaml | Format::Table | Format::Wide => print!("{text}"),
        }
        anyhow::Ok(body)
    };
    let body = show(client.get_json(&path).await?)?;
    if !flags.watch {
        let TrafficReport { partial, proxies, .. } = body.decode()?;
        ensure!(!partial || proxies.reporting > 0, "no proxy reports its calls");
        return Ok(());
    }
    loop {
        tokio::time::sleep(WATCH_INTERVAL).await;
        if let Err(error) = client.get_json(&path).await.and_then(show) {
            eprintln!("Error: {error:#}; trying again");
        }
    }
}

fn render(report: &TrafficReport, page: Page, tables: &Tables, now: Timestamp) -> String {
    let services = report.services.iter().map(|it| (row![it.service.display_name], it.severity, &it.traffic));
    let mut parts = match page {
        Page::Errors => vec![tables.list_failed_calls(&report.failed_calls, now)],
        Page::Services if report.services.is_empty() => vec!["No service matches.\n".to_owned()],
        Page::Services | Page::Service => vec![tables.list_rates(&[("SERVICE", Always)], services, report.total)],
    };
    if page == Page::Service {
        parts.extend(report.problems.iter().take(tables.rows_max).map(|it| format_problem(it, now).join("\n") + "\n"));
        let sections = [
            ("Instances", report.instances.len(), tables.list_instances(&report.instances)),
            ("Callers", report.callers.len(), tables.list_edges(&report.callers)),
            ("Outgoing calls", report.outgoing.len(), tables.list_edges(&report.outgoing)),
        ];
        parts.extend((!report.routes.is_empty()).then(|| format!("Routes:\n{}", tables.list_routes(&report.routes))));
        parts.extend(sections.map(
            |(title, rows, text)| if rows > 0 { format!("{title}:\n{text}") } else { format!("{title}: no calls\n") },
        ));
    }
    parts.extend(report.would_be_denied.iter().filter(|_| page != Page::Errors).map(|it| tables.list_audited(it, now)));
    let partial = if report.partial { "Partial answer. " } else { "" };
    let what = if page == Page::Errors {
        "A sample of the last hour".to_owned()
    } else {
        format!("Averages of the last {}s", report.window_seconds)
    };
    let end = format!("{partial}{what}. Reporting proxies: {}.", report.proxies.reporting);
    parts.push([&end].into_iter().chain(&report.notes).map(|line| printable(line) + "\n").collect());
    parts.join("\n")
}

struct Tables {
    format: Format,
    rows_max: usize,
}

impl Tables {
    fn list_rates<'a>(
        &self,
        names: &[(&str, Fit)],
        rows: impl Iterator<Item = (Vec<String>, Option<CheckSeverity>, &'a TrafficRates)>,
        total: usize,
    ) -> String {
        let rows = rows.take(self.rows_max).map(|(names, severity, traffic)| {
            [names, vec![optional(severity.map(CheckSeverity::name))], to_cells(traffic)].concat()
        });
        let more = (total > self.rows_max)
            .then(|| format!("These are the first {} of {total}. Use --size for more.\n", self.rows_max));
        table(self.format, &[names, &[("FINDING", Optional(10))], &RATE_HEADERS].concat(), rows) + &optional(more)
    }

    fn list_instances(&self, instances: &[InstanceTraffic]) -> String {
        let rows = instances.iter().map(|it| {
            let role = match it.role {
                EndpointRole::ZoneIngress => " (zone ingress)",
                EndpointRole::ZoneEgress => " (zone egress)",
                EndpointRole::Address if it.plaintext => " (no sidecar, plaintext)",
                EndpointRole::Instance | EndpointRole::Address => "",
            };
            (row![it.name.clone() + role, it.zone], it.severity, &it.traffic)
        });
        self.list_rates(&[("INSTANCE", Always), ("ZONE", Optional(7))], rows, instances.len())
    }

    fn list_routes(&self, routes: &[RouteTraffic]) -> String {
        let rows = routes.iter().map(|it| (row![it.route], it.severity, &it.traffic));
        self.list_rates(&[("ROUTE", Always)], rows, routes.len())
    }

    fn list_edges(&self, edges: &[TrafficEdge]) -> String {
        let rows = edges.iter().map(|it| {
            let called = optional(it.routed_from.as_ref().map(|service| format!("{} > ", service.display_name)));
            let to = format!("{called}{}:{}", it.service.display_name, it.port);
            (row![it.caller, it.zone, to.trim_end_matches(':')], it.severity, &it.traffic)
        });
        self.list_rates(&[("FROM", Always), ("ZONE", Optional(7)), ("TO", Always)], rows, edges.len())
    }

    fn list_audited(&self, calls: &Excerpt<SeenCall>, now: Timestamp) -> String {
        if calls.total == 0 {
            return "Audit mode: no caller that was seen would be denied.\n".to_owned();
        }
        let rows = calls.items.iter().take(self.rows_max);
        let more = optional(
            (calls.total > rows.len())
                .then(|| format!("These are the most recent {} of {}.\n", rows.len(), calls.total)),
        );
        let rows = rows.map(|it| row![it.caller, it.server, output::ago(Some(it.last_call.min(now)), now)]);
        let rows = table(self.format, &[("FROM", Always), ("TO", Always), ("LAST CALL", Always)], rows);
        format!("Audit mode: these callers would be denied.\n{rows}{more}")
    }

    fn list_failed_calls(&self, calls: &[FailedCall], now: Timestamp) -> String {
        if calls.is_empty() {
            return "No failed call was reported.\n".to_owned();
        }
        let rows = calls.iter().take(self.rows_max).map(|it| {
            let age = output::ago(Some(it.time.min(now)), now);
            let cause = format!("{}: {}", it.label, it.detail);
            let time = it.time.to_zoned(jiff::tz::TimeZone::system()).strftime("%H:%M:%S");
            row![
                time,
                age,
                it.caller,
                it.instance,
                it.method,
                it.path,
                optional(it.status),
                cause.trim_end_matches(": ")
            ]
        });
        let headers = [
            ("TIME", Always),
            ("AGE", Optional(1)),
            ("CALLER", Always),
            ("INSTANCE", Always),
            ("METHOD", Always),
            ("PATH", Always),
            ("STATUS", Always),
            ("CAUSE", Below),
        ];
        table(self.format, &headers, rows)
    }
}

/// The cells of [`RATE_HEADERS`].
fn to_cells(traffic: &TrafficRates) -> Vec<String> {
    let rate = |rate: f64| optional((rate > 0.0).then(|| format_rate(rate)));
    let [requests, connections] = [traffic.requests, traffic.connections].map(|it| optional(it.map(format_rate)));
    let [errors, denied] = [traffic.errors, traffic.denied].map(format_rate);
    let [p50, p95, p99] =
        traffic.latency.as_ref().map(|it| [it.p50_ms, it.p95_ms, it.p99_ms].map(format_latency)).unwrap_or_default();
    let tcp = traffic.tcp.as_ref();
    let [open, sent, received] = tcp
        .map(|it| [format!("{:.0}", it.open), format_bytes(it.client_bytes), format_bytes(it.server_bytes)])
        .unwrap_or_default();
    let client_errors = rate(traffic.client_errors);
    let retries = rate(traffic.retries);
    vec![
        requests,
        connections,
        open,
        sent,
        received,
        format_success(traffic),
        errors,
        denied,
        client_errors,
        retries,
        p50,
        p95,
        p99,
        format_causes(traffic),
    ]
}

#[cfg(test)]
mod tests {
    use api_types::{CauseRate, FailureCause, LatencyPercentiles, ServiceTraffic, TrafficService};

    use super::*;
    use crate::testing::{SERVICE, ZONE, check_tables};

    #[test]
    fn traffic_is_listed_by_service_instance_and_caller() {
        let service = || TrafficService { display_name: SERVICE.to_owned(), ..TrafficService::default() };
        let traffic = TrafficRates {
            requests: Some(1234.5),
            errors: 0.04,
            retries: 0.5,
            waiting: 3.0,
            success_percent: Some(99.997),
            causes: vec![CauseRate { cause: FailureCause::Timeout, label: "timeout".to_owned(), rate: 0.04 }],
            latency: Some(LatencyPercentiles { p50_ms: 0, p95_ms: 250, p99_ms: 1200 }),
            ..TrafficRates::default()
        };
        let [caller, zone, port, name] =
            ["storefront-backend.shop-production", ZONE, "http", "10.0.0.1:10001"].map(str::to_owned);
        let rows = [traffic.clone(), TrafficRates::default()];
        let report = TrafficReport {
            window_seconds: 30,
            total: 700,
            services: rows
                .map(|traffic| ServiceTraffic { service: service(), severity: None, traffic, history: Vec::new() })
                .into(),
            instances: vec![InstanceTraffic {
                name,
                role: EndpointRole::ZoneIngress,
                zone: zone.clone(),
                dataplane: None,
                plaintext: false,
                severity: Some(CheckSeverity::Error),
                traffic: traffic.clone(),
            }],
            routes: vec![RouteTraffic { route: "GET /orders/*".to_owned(), severity: None, traffic: traffic.clone() }],
            callers: vec![TrafficEdge { caller, zone, port, service: service(), traffic, ..TrafficEdge::default() }],
            ..TrafficReport::default()
        };
        check_tables("top", |format| render(&report, Page::Service, &Tables { format, rows_max: 2 }, Timestamp::MIN));
    }
}
