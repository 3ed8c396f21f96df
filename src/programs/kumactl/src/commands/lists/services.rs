//! The table of services.

use std::collections::BTreeMap;

use anyhow::Result;
use api_types::{ServiceHealth, ServiceSummary, StatusPage};

use super::query::{ListQuery, next_page_note};
use crate::cli::Format;
use crate::client::{Client, Json, escaped, query_string};
use crate::names::Subject;
use crate::output::faults::partial_note;
use crate::output::table::{self, Fit};
use crate::output::{ago, optional, variant_name};
use crate::pages::List;
use crate::resources::{ResourceHeader, list_all};

/// `GET /meshes/{mesh}/_services`.
pub(crate) async fn fetch(subject: Subject, query: &ListQuery<'_>, client: &Client) -> Result<Json> {
    query.allow_only(&["--kind", "--status", "--zone"])?;
    let kind = subject.single_kind().map(|kind| kind.name).or(query.kind);
    let status = query.parse_status::<ServiceHealth>()?;
    let filters = [("name", query.name.text()), ("zone", query.zone), ("status", status), ("type", kind)];
    let path = format!("/meshes/{}/_services?{}", escaped(query.mesh), query_string(&filters));
    query.fetch_status_page(&path, client).await
}

pub(crate) async fn table(subject: Subject, query: &ListQuery<'_>, client: &Client) -> Result<String> {
    let body = fetch(subject, query, client).await?;
    let StatusPage::<ServiceSummary> { items: mut services, unknown, .. } = body.decode()?;
    services.retain(|it| query.name.matches(&it.name));
    let mut stored = Vec::new();
    if query.format == Format::Wide {
        stored = list_all(subject, query.mesh, client).await?.decode::<List<ResourceHeader>>()?.items;
    }
    Ok(render(&services, &stored, query) + &next_page_note(&body)? + &partial_note(&unknown))
}

fn render(services: &[ServiceSummary], stored: &[ResourceHeader], query: &ListQuery<'_>) -> String {
    let names_have_namespace = services.iter().all(|it| it.name.ends_with(&it.namespace));
    let headers = [
        ("MESH", Fit::Always),
        ("NAME", Fit::Always),
        ("STATUS", Fit::Always),
        ("TYPE", Fit::if_varying(2, services.iter().map(|it| &it.r#type))),
        ("NAMESPACE", if names_have_namespace { Fit::Wide } else { Fit::Optional(3) }),
        ("ZONE", Fit::if_varying(4, services.iter().map(|it| &it.zone))),
        ("DETAILS", Fit::Cut(1)),
        ("DISPLAY NAME", Fit::Wide),
        ("PORTS", Fit::Wide),
        ("ADDRESSES", Fit::Wide),
        ("AGE", Fit::Wide),
    ];
    let ages: BTreeMap<_, _> =
        stored.iter().map(|it| ((&it.kind, &it.name), ago(it.modification_time, query.now))).collect();
    let rows = services.iter().map(|it| {
        let ports: Vec<_> = it.ports.iter().map(|port| format!("{}/{}", port.port, port.protocol)).collect();
        [
            row![query.mesh, it.name, variant_name(it.status), it.r#type, it.namespace, it.zone, it.message],
            row![it.display_name, ports.join(","), it.addresses.join(","), optional(ages.get(&(&it.r#type, &it.name)))],
        ]
        .concat()
    });
    table::table(query.format, &headers, rows)
}

#[cfg(test)]
mod tests {
    use api_types::ServicePortSummary;

    use super::*;
    use crate::testing::{NOW, SERVICE, ZONE, check_tables};

    #[test]
    fn services_are_listed_in_one_zone_and_in_several() {
        let service = |kind: &str, name: &str, zone: &str| ServiceSummary {
            r#type: kind.to_owned(),
            name: name.to_owned(),
            display_name: "payment-gateway".to_owned(),
            namespace: "checkout-production".to_owned(),
            zone: zone.to_owned(),
            kri: String::new(),
            status: ServiceHealth::Degraded,
            message: "11 of 12 ready, 12 connected".to_owned(),
            ports: vec![ServicePortSummary { port: 8080, protocol: "http".to_owned() }],
            addresses: vec!["241.0.0.7".to_owned()],
        };
        let services = [
            service("MeshService", SERVICE, ZONE),
            service("MeshMultiZoneService", "payment-gateway-74w7v8wz6bd4vb8w.kuma-system", ""),
        ];
        check_tables("services", |format| {
            let query = ListQuery::new("default", format, NOW);
            [&services[..1], &services[..]].map(|services| render(services, &[], &query)).join("\n")
        });
    }
}
