//! The table of MeshGateways.

use std::collections::BTreeSet;

use anyhow::Result;
use api_types::{GatewaySummaries, GatewaySummary};

use super::query::ListQuery;
use crate::client::{Client, escaped};
use crate::output::optional;
use crate::output::table::{self, Fit};

pub(super) async fn table(query: &ListQuery<'_>, client: &Client) -> Result<String> {
    query.allow_only(&[])?;
    let GatewaySummaries { items } = client.fetch(&format!("/meshes/{}/_gateways", escaped(query.mesh))).await?;
    let headers = [
        ("MESH", Fit::Always),
        ("NAME", Fit::Always),
        ("ZONE", Fit::if_varying(3, items.iter().map(|it| &it.zone))),
        ("ONLINE", Fit::Always),
        ("ROUTES", Fit::Always),
        ("CERT EXPIRES", Fit::Optional(2)),
        ("PORTS", Fit::Cut(1)),
        ("HOSTNAMES", Fit::Wide),
    ];
    let rows = items.iter().filter(|it| query.name.matches(&it.name)).map(|it| format_cells(query.mesh, it));
    Ok(table::table(query.format, &headers, rows))
}

fn format_cells(mesh: &str, GatewaySummary { name, zone, listeners, instances }: &GatewaySummary) -> Vec<String> {
    let online = format!("{}/{}", instances.iter().filter(|it| it.online).count(), instances.len());
    let routes = listeners.iter().flat_map(|it| &it.routes);
    let hostnames = Vec::from_iter(BTreeSet::from_iter(routes.clone().map(|it| it.hostname.as_str()))).join(",");
    let ports = BTreeSet::from_iter(listeners.iter().map(|it| (it.port, &it.protocol)));
    let ports = Vec::from_iter(ports.iter().map(|(port, protocol)| format!("{port}/{protocol}"))).join(",");
    let first_expiry = listeners.iter().flat_map(|it| &it.certificates).filter_map(|it| it.expires).min();
    let expires = optional(first_expiry.map(|time| time.strftime("%F").to_string()));
    row![mesh, name, zone, online, BTreeSet::from_iter(routes.map(|it| &it.route)).len(), expires, ports, hostnames]
}
