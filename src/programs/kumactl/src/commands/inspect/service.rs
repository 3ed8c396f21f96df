//! `kumactl inspect` of one service: who may call it, and which services it may call.

use std::collections::BTreeSet;

use anyhow::Result;
use api_types::{NeighborPage, PortDecision, ServiceNeighbors};

use crate::cli::Format;
use crate::client::{Client, escaped, query_string};
use crate::commands::lists::query::ListQuery;
use crate::names::Subject;
use crate::output::faults::partial_note;
use crate::output::table::{Fit, table};
use crate::output::{format_body, variant_name};
use crate::pages::PAGE_SIZE_MAX;

pub(super) async fn neighbors(subject: Subject, name: &str, query: &ListQuery<'_>, client: &Client) -> Result<String> {
    query.allow_only(&["--kind"])?;
    let size = if query.range.size == 0 { PAGE_SIZE_MAX } else { query.range.size }.to_string();
    let kind = subject.single_kind().map(|kind| kind.name).or(query.kind);
    let parameters = query_string(&[("type", kind), ("size", Some(&size)), ("offset", Some(query.range.offset))]);
    let path = format!("/meshes/{}/_services/{}/_neighbors?{parameters}", escaped(query.mesh), escaped(name));
    format_body(query.format, &client.get_json(&path).await?, |all: &ServiceNeighbors| {
        let tables = [("CALLER", &all.callers), ("CALLED SERVICE", &all.callees)];
        tables.map(|(title, page)| render(title, page, query.format)).join("\n") + &partial_note(&all.unknown)
    })
}

fn render(title: &str, page: &NeighborPage, format: Format) -> String {
    let headers = [
        (title, Fit::Always),
        ("ZONE", Fit::if_varying(2, page.items.iter().map(|it| &it.party.zone))),
        ("ACCESS", Fit::Always),
        ("DECISION", Fit::Cut(1)),
    ];
    let zones: BTreeSet<_> = page.items.iter().flat_map(|it| &it.decisions).map(|it| &it.zone).collect();
    let names_zones = format == Format::Wide || zones.len() > 1;
    let describe = |PortDecision { port, zone, message, .. }: &PortDecision| {
        if names_zones { format!("port {port} in {zone}: {message}") } else { format!("port {port}: {message}") }
    };
    let rows = page.items.iter().map(|it| {
        let decisions = it.decisions.iter().map(describe);
        row![it.party.name, it.party.zone, variant_name(it.access), decisions.collect::<Vec<_>>().join("; ")]
    });
    let more = format!("{} of {} are shown: use --offset for the others.\n", page.items.len(), page.total);
    table(format, &headers, rows) + if page.total == page.items.len() { "" } else { &more }
}

#[cfg(test)]
mod tests {
    use api_types::{AccessDecision, AccessReason, CallParty, Neighbor};

    use super::*;
    use crate::testing::{SERVICE, ZONE, check_tables};

    #[test]
    fn neighbors_are_listed_with_their_decisions() {
        let access = AccessDecision { allowed: false, reason: AccessReason::NoPermission, rule: None };
        let (zone, message) = (ZONE.to_owned(), access.to_string());
        let decision = PortDecision { kri: String::new(), port: 8080, zone, access, message, missing: None };
        let party = CallParty { name: SERVICE.to_owned(), zone: ZONE.to_owned(), ..CallParty::default() };
        let page = NeighborPage { total: 700, allowed: 0, items: vec![Neighbor::new(party, [decision].into())] };
        check_tables("neighbors", |format| render("CALLER", &page, format));
    }
}
