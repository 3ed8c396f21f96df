//! `explain`: prints the explanations of the control plane.

use std::collections::BTreeSet;

use anyhow::Result;
use api_types::checks::CheckSeverity;
use api_types::{
    ANY_GATEWAY, Caveat, DataplaneExplanation, EffectiveValue, EndpointGroup, ExplainedProxy, ObservedCalls,
    PolicyField, RequestExplanation, RequestVerdict, ValueSource, ZoneShare,
};
use model::defaults::NO_LIMIT;
use model::printable;
use model::registry::MESH_CIRCUIT_BREAKER;
use serde_json::Value;

use crate::cli::ExplainCommand;
use crate::client::{Client, escaped, query_string};
use crate::output::traffic::{format_causes, format_latency, format_problem, format_rate, format_success};
use crate::output::{format_body, optional, variant_name};

/// A longer value would make the whole table too wide. It gets a line of its own.
const VALUE_WIDTH_MAX: usize = 16;

pub(crate) async fn run(command: &ExplainCommand, client: &Client) -> Result<()> {
    let base = |mesh: &str, name: &str| format!("/meshes/{}/dataplanes/{}/_explain", escaped(mesh), escaped(name));
    let text = match command {
        ExplainCommand::Dataplane { name, to, flags } => {
            let path = format!("{}?{}", base(&flags.mesh, name), query_string(&[("to", to.as_deref())]));
            format_body(flags.output, &client.get_json(&path).await?, format_dataplane)?
        }
        ExplainCommand::Request { url, from, to, method, path, header, flags } => {
            let from = from.as_deref().unwrap_or(ANY_GATEWAY);
            let to = &optional(url.as_ref().or(to.as_ref()));
            let query = [("to", to), ("method", method), ("path", path)]
                .into_iter()
                .chain(header.iter().map(|it| ("header", it)));
            let query: Vec<_> = query.map(|(name, value)| (name, Some(value.as_str()))).collect();
            let path = format!("{}/request?{}", base(&flags.mesh, from), query_string(&query));
            format_body(flags.output, &client.get_json(&path).await?, format_request)?
        }
    };
    print!("{text}");
    Ok(())
}

fn format_dataplane(answer: &DataplaneExplanation) -> String {
    let mut lines = vec![format!("Dataplane {}", format_proxy(&answer.dataplane))];
    lines.extend(warnings(&answer.caveats));
    for section in &answer.sections {
        let scope = optional(section.scope.as_ref().map(|scope| format!(" {}", scope.message)));
        lines.extend([String::new(), format!("{}:{scope}", section.title)]);
        lines.extend(value_lines(&section.values, "  "));
    }
    if !answer.ignored.is_empty() {
        lines.extend([String::new(), "Without effect:".to_owned()]);
    }
    lines.extend(answer.ignored.iter().map(|it| format!("  {}: {}", format_policy(&it.policy, ""), it.reason)));
    join(&lines)
}

fn format_request(answer: &RequestExplanation) -> String {
    let problems = answer.observed.as_ref().map_or(&[][..], |observed| &observed.problems);
    let fail =
        answer.verdict == RequestVerdict::Allowed && problems.iter().any(|it| it.severity == CheckSeverity::Error);
    let limit = match (answer.partial, answer.caveats.is_empty()) {
        _ if fail => " by the configuration, but such calls FAIL",
        (true, _) => " (partial answer)",
        (false, false) => " as configured, but see the warnings",
        (false, true) => "",
    };
    let mut lines = vec![format!("Result:  {}{limit}", variant_name(answer.verdict))];
    lines.extend(answer.observed.as_ref().map(format_observed));
    lines.extend(problems.iter().flat_map(|problem| format_problem(problem, clock::now())));
    lines.extend(warnings(&answer.caveats));
    lines.push(format!("From:    {}", format_proxy(&answer.from)));
    lines.push(format!("To:      {}, {}", answer.to.name, answer.scope.message));
    for step in &answer.gateway {
        lines.push(format!("{:8} {}", format!("{}:", step.label), step.message));
        lines.extend(value_lines(&step.values, "  "));
    }
    for route in &answer.routes {
        lines.extend([String::new(), format!("Route:   {}{}", format_share(route.percent), route.message)]);
        lines.extend(value_lines(&route.values, "  "));
        for backend in &route.backends {
            lines
                .extend([String::new(), format!("Backend: {}{}", format_share(backend.percent), backend.service.name)]);
            let values = omit_default_breaker(&backend.values);
            if values.len() < backend.values.len() {
                lines.push("  MeshCircuitBreaker: defaults, with no limit of connections or requests".to_owned());
            }
            lines.extend(value_lines(&values, "  "));
            lines.extend(plan_lines(&backend.zones));
            lines.extend(backend.endpoints.iter().flat_map(endpoint_lines));
        }
    }
    join(&lines)
}

fn format_observed(ObservedCalls { window_seconds, traffic, notes, .. }: &ObservedCalls) -> String {
    let mut parts = match (traffic.success_percent, traffic.connections) {
        (Some(_), _) => {
            vec![format!("{} calls/s", format_rate(traffic.calls())), format!("{} succeeded", format_success(traffic))]
        }
        (None, Some(connections)) => vec![format!("{} TCP connections/s", format_rate(connections))],
        (None, None) => vec!["no completed calls".to_owned()],
    };
    parts.extend(traffic.latency.as_ref().map(|latency| format!("p99 {}", format_latency(latency.p99_ms))));
    parts.extend(Some(format_causes(traffic)).filter(|causes| !causes.is_empty()));
    let line = format!("Seen:    {} (last {window_seconds}s, all paths). {}", parts.join(", "), notes.join(" "));
    line.trim_end().to_owned()
}

/// A line break in a name or value must not look like a line of the explanation.
fn join(lines: &[String]) -> String {
    lines.iter().map(|line| printable(line) + "\n").collect()
}

fn plan_lines(zones: &[ZoneShare]) -> Vec<String> {
    let width = zones.iter().map(|it| it.zone.len()).max().unwrap_or_default();
    let rows = zones.iter().map(|ZoneShare { zone, percent, priority, message }| {
        let priority = priority.map_or("not used  ".to_owned(), |priority| format!("priority {priority}"));
        format!("    {zone:width$}   {percent:3.0}%   {priority}   {message}")
    });
    zones.first().map(|_| "  Plan".to_owned()).into_iter().chain(rows).collect()
}

fn endpoint_lines(group: &EndpointGroup) -> Vec<String> {
    let via = if group.via.is_empty() { String::new() } else { format!(" through {}", group.via.join(", ")) };
    let standby = if group.standby { ", only for failover" } else { "" };
    let mut lines = vec![format!("  Zone {}{via}{standby}: {}", group.zone, group.message)];
    lines.extend(
        group.instances.iter().map(|it| format!("    {}   {}", it.address, it.dataplane.as_deref().unwrap_or("-"))),
    );
    if let more @ 1.. = group.total.saturating_sub(group.instances.len()) {
        lines.push(format!("    and {more} more"));
    }
    lines.extend(value_lines(&omit_default_breaker(&group.values), "    "));
    lines
}

/// Leaves out the circuit breaker if it limits neither connections nor requests, and a policy sets nothing else.
fn omit_default_breaker(values: &[EffectiveValue]) -> Vec<EffectiveValue> {
    let (breaker, others): (Vec<_>, Vec<_>) =
        values.iter().cloned().partition(|it| it.kind == MESH_CIRCUIT_BREAKER.name);
    let is_limit = |field: &str| field.starts_with("connectionLimits.") && field != "connectionLimits.maxRetries";
    let is_default = |it: &EffectiveValue| {
        if is_limit(&it.field) { it.value == NO_LIMIT } else { it.source == ValueSource::BuiltIn }
    };
    if breaker.iter().all(is_default) { others } else { values.to_vec() }
}

/// A line for each value, by kind, and below it those that lost.
fn value_lines(values: &[EffectiveValue], indent: &str) -> Vec<String> {
    let mut values: Vec<_> = values.iter().collect();
    values.sort_by(|a, b| a.kind.cmp(&b.kind));
    let width = values.iter().map(|it| it.field.len()).max().unwrap_or_default();
    let lengths = values.iter().map(|it| format_value(&it.value).len());
    let value_width = lengths.filter(|len| *len <= VALUE_WIDTH_MAX).max().unwrap_or_default();
    let mut lines = Vec::new();
    for (at, value) in values.iter().enumerate() {
        if at == 0 || values[at - 1].kind != value.kind {
            lines.push(format!("{indent}{}", value.kind));
        }
        let source = match value.source {
            ValueSource::BuiltIn => "built-in default".to_owned(),
            ValueSource::Patch => "MeshProxyPatch".to_owned(),
            ValueSource::Policy => optional(value.policy.as_ref().map(|policy| format_policy(policy, &value.kind))),
        };
        let mut shown = format_value(&value.value);
        let long = (shown.len() > value_width).then(|| format!("= {}", std::mem::take(&mut shown)));
        lines.push(format!("{indent}  {:width$}   {shown:value_width$}   {source}", value.field));
        let matches = value.matches.as_ref().map(|matches| format!("for {matches}"));
        let lost = value.overridden.iter().map(|it| {
            format!("not {} of {}: {}", format_value(&it.value), format_policy(&it.policy, &value.kind), it.reason)
        });
        lines.extend(long.into_iter().chain(matches).chain(lost).map(|line| format!("{indent}    {line}")));
    }
    lines
}

/// Its kind is left out if it is the known one.
fn format_policy(PolicyField { kind, name, field, .. }: &PolicyField, known_kind: &str) -> String {
    let kind = if kind == known_kind { String::new() } else { format!("{kind} ") };
    let field = if field == "spec" { String::new() } else { format!(" ({field})") };
    format!("{kind}{name}{field}")
}

fn format_proxy(proxy: &ExplainedProxy) -> String {
    format!("{} in zone {}, {}", proxy.name, proxy.zone, proxy.spiffe_id.as_deref().unwrap_or("no identity"))
}

fn warnings(caveats: &BTreeSet<Caveat>) -> impl Iterator<Item = String> {
    caveats.iter().map(|caveat| format!("Warning: {}", caveat.message))
}

fn format_share(percent: f64) -> String {
    if percent < 100.0 { format!("{}% ", (percent * 100.0).round() / 100.0) } else { String::new() }
}

/// A string without quotes, or else JSON.
fn format_value(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use api_types::{
        CaveatReason, ExplainedBackend, ExplainedEndpoint, ExplainedRoute, ExplainedService, OverriddenValue,
        RequestVerdict, ScopeDecision,
    };
    use model::registry::{MESH_RETRY, MESH_TIMEOUT};

    use super::*;

    #[test]
    fn a_request_is_followed_to_its_endpoints() {
        let policy = |name: &str| {
            let [kind, name, kri, field] = ["MeshTimeout", name, "", "spec.to[0].default"].map(str::to_owned);
            PolicyField { kind, name, kri, field }
        };
        let lost =
            OverriddenValue { value: "9s".into(), policy: policy("all"), reason: "it is less specific".to_owned() };
        let timeout = EffectiveValue {
            source: ValueSource::Policy,
            policy: Some(policy("orders")),
            overridden: vec![lost],
            ..EffectiveValue::built_in(MESH_TIMEOUT, "http.requestTimeout", "3s".into())
        };
        let values =
            vec![timeout, EffectiveValue::built_in(MESH_RETRY, "http.retryOn", ["ConnectFailure", "Reset"].into())];
        let instances =
            vec![ExplainedEndpoint { address: "10.0.0.2:8080".to_owned(), dataplane: Some("orders-1".to_owned()) }];
        let limit = |value: u32| {
            vec![EffectiveValue::built_in(MESH_CIRCUIT_BREAKER, "connectionLimits.maxRequests", value.into())]
        };
        let group = EndpointGroup {
            zone: "east".to_owned(),
            message: "denied".to_owned(),
            total: 3,
            values: limit(1024),
            instances,
            ..Default::default()
        };
        let service = ExplainedService { name: "orders:8080".to_owned(), kri: String::new() };
        let backend = ExplainedBackend {
            service: service.clone(),
            percent: 100.0 / 3.0,
            values: limit(NO_LIMIT),
            endpoints: vec![group],
            zones: Vec::new(),
        };
        let message = "default route".to_owned();
        let answer = RequestExplanation {
            gateway: Vec::new(),
            observed: None,
            verdict: RequestVerdict::Denied,
            partial: false,
            from: ExplainedProxy {
                name: "web-1".to_owned(),
                kri: String::new(),
                zone: "east".to_owned(),
                spiffe_id: None,
            },
            to: service,
            scope: ScopeDecision { address: None, message: "in scope".to_owned(), policy: None },
            routes: vec![ExplainedRoute {
                percent: 100.0,
                message,
                values,
                backends: vec![backend],
                ..Default::default()
            }],
            caveats: [Caveat { reason: CaveatReason::Offline, message: "web-1 is\noffline".to_owned() }].into(),
        };
        crate::testing::check_text("explain_request", &format_request(&answer));
    }
}
