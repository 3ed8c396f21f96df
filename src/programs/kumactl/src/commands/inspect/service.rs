//! `kumactl inspect` of one service: its state and instances, who may call it, and which services it may call.

use std::collections::BTreeSet;

use anyhow::Result;
use api_types::{
    NeighborPage, PortDecision, ProxySummary, ServiceHealth, ServiceNeighbors, ServiceSummary, StatusPage,
};

use crate::cli::Format;
use crate::client::{Client, escaped, query_string};
use crate::commands::lists::proxies;
use crate::commands::lists::query::ListQuery;
use crate::names::Subject;
use crate::output::faults::partial_note;
use crate::output::table::{Fit, fact_lines, section};
use crate::output::{format_data, variant_name};
use crate::pages::PAGE_SIZE_MAX;

/// JSON and YAML have only the neighbors.
pub(super) async fn inspect(subject: Subject, name: &str, query: &ListQuery<'_>, client: &Client) -> Result<String> {
    query.allow_only(&["--kind"])?;
    let size = if query.range.size == 0 { PAGE_SIZE_MAX } else { query.range.size }.to_string();
    let kind = subject.single_kind().map(|kind| kind.name).or(query.kind);
    let parameters = query_string(&[("type", kind), ("size", Some(&size)), ("offset", Some(query.range.offset))]);
    let path = format!("/meshes/{}/_services/{}", escaped(query.mesh), escaped(name));
    let [neighbors_path, service_path] =
        [format!("{path}/_neighbors?{parameters}"), format!("{path}?{}", query_string(&[("type", kind)]))];
    if matches!(query.format, Format::Json | Format::Yaml) {
        return Ok(format_data(query.format, &client.get_json(&neighbors_path).await?)?.unwrap_or_default());
    }
    let fetch_service = async {
        let service: ServiceSummary = client.fetch(&service_path).await?;
        if service.status == ServiceHealth::External {
            return Ok((service, Vec::new(), Vec::new()));
        }
        let selected = ListQuery { service: Some(&service.kri), ..ListQuery::new(query.mesh, query.format, query.now) };
        let page: StatusPage<ProxySummary> = proxies::fetch(&selected, client).await?.decode()?;
        anyhow::Ok((service, page.items, page.unknown))
    };
    // Both can wait for a zone that does not answer.
    let (neighbors, service) = tokio::join!(client.fetch::<ServiceNeighbors>(&neighbors_path), fetch_service);
    let mut neighbors = neighbors?;
    let (service, instances, mut unknown) = service?;
    unknown.retain(|peer| !neighbors.unknown.contains(peer));
    neighbors.unknown.append(&mut unknown);
    Ok(describe(&service, &instances, &neighbors, query.format))
}

fn describe(service: &ServiceSummary, instances: &[ProxySummary], all: &ServiceNeighbors, format: Format) -> String {
    let mut text = fact_lines([
        ("Name:", row![service.name]),
        ("Type:", row![service.r#type]),
        ("Status:", row![format!("{} ({})", variant_name(service.status), service.message)]),
        ("Zone:", row![service.zone]),
        ("Ports:", service.ports.iter().map(|it| format!("{}/{}", it.port, it.protocol)).collect()),
        ("Addresses:", service.addresses.clone()),
    ]);
    let headers = [
        ("INSTANCE", Fit::Always),
        ("STATUS", Fit::Always),
        ("ZONE", Fit::if_varying(2, instances.iter().map(|it| &it.zone))),
        ("ADDRESS", Fit::Optional(1)),
        ("DETAILS", Fit::Below),
    ];
    let rows = instances.iter().map(|it| row![it.name, variant_name(it.status), it.zone, it.address, it.message]);
    text += &section(format, &headers, rows);
    for (title, page, if_empty) in [
        ("CALLER", &all.callers, "No callers are listed: only a ready proxy of the service decides who may call it."),
        (
            "CALLED SERVICE",
            &all.callees,
            "No called services are listed: it has no proxy with another service in its scope.",
        ),
    ] {
        text += &if page.total == 0 { format!("\n{if_empty}\n") } else { render(title, page, format) };
    }
    text + &partial_note(&all.unknown)
}

fn render(title: &str, page: &NeighborPage, format: Format) -> String {
    let headers = [
        (title, Fit::Always),
        ("ZONE", Fit::if_varying(2, page.items.iter().map(|it| &it.party.zone))),
        ("ACCESS", Fit::Always),
        ("DECISION", Fit::Below),
    ];
    let zones: BTreeSet<_> = page.items.iter().flat_map(|it| &it.decisions).map(|it| &it.zone).collect();
    let names_zones = format == Format::Wide || zones.len() > 1;
    let describe = |PortDecision { port, zone, message, .. }: &PortDecision| {
        if names_zones { format!("port {port} in {zone}: {message}") } else { format!("port {port}: {message}") }
    };
    let rows = page.items.iter().map(|it| {
        let decisions = if it.decisions.is_empty() {
            "the called service has no ready proxy that could decide".to_owned()
        } else {
            it.decisions.iter().map(describe).collect::<Vec<_>>().join("; ")
        };
        row![it.party.name, it.party.zone, variant_name(it.access), decisions]
    });
    let more = format!("{} of {} are shown: use --offset for the others.\n", page.items.len(), page.total);
    section(format, &headers, rows) + if page.total == page.items.len() { "" } else { &more }
}

#[cfg(test)]
mod tests {
    use api_types::{AccessDecision, AccessReason, CallParty, Neighbor, ServicePortSummary};

    use super::*;
    use crate::testing::{SERVICE, ZONE, check_tables};

    #[test]
    fn neighbors_are_listed_with_their_decisions() {
        let access =
            AccessDecision { allowed: false, reason: AccessReason::NoPermission, rule: None, authorizers: Vec::new() };
        let zone = ZONE.to_owned();
        let message = access.to_string();
        let decision = PortDecision { kri: String::new(), port: 8080, zone, access, message, missing: None };
        let party = CallParty { name: SERVICE.to_owned(), zone: ZONE.to_owned(), ..CallParty::default() };
        let page = NeighborPage { total: 700, allowed: 0, items: vec![Neighbor::new(party, [decision].into())] };
        check_tables("neighbors", |format| render("CALLER", &page, format));
    }

    #[test]
    fn a_service_that_is_down_says_why_its_neighbors_are_unknown() {
        let service = ServiceSummary {
            r#type: "MeshService".to_owned(),
            name: SERVICE.to_owned(),
            display_name: String::new(),
            namespace: String::new(),
            zone: ZONE.to_owned(),
            kri: String::new(),
            status: ServiceHealth::Unavailable,
            message: "no instance is ready".to_owned(),
            ports: vec![ServicePortSummary { port: 8080, protocol: "http".to_owned() }],
            addresses: vec!["241.0.0.7".to_owned()],
        };
        let page = |items: Vec<Neighbor>| NeighborPage { total: items.len(), allowed: 0, items };
        let callee = Neighbor::new(CallParty { name: "orders".to_owned(), ..CallParty::default() }, BTreeSet::new());
        let callers = page(Vec::new());
        let callees = page(vec![callee]);
        let all = ServiceNeighbors { workloads: BTreeSet::new(), callers, callees, unknown: Vec::new() };
        check_tables("service_down", |format| describe(&service, &[], &all, format));
    }
}
