//! The table of proxies. Kuma's control plane does not report their state, so there it is derived from their insights.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use api_types::{ProxyHealth, ProxySummary, StatusPage};
use jiff::Timestamp;
use model::kinds::dataplane::{Dataplane, InboundState, ListenerState};
use model::kinds::dataplane_insight::{DataplaneInsight, DiscoveryServiceStats};
use model::labels::{NAMESPACE, WORKLOAD, ZONE};
use serde::Deserialize;

use super::query::{ListQuery, next_page_note};
use crate::cli::Format;
use crate::client::{Client, Json, escaped, query_string};
use crate::output::faults::partial_note;
use crate::output::table::{self, Fit};
use crate::output::{ago, date, optional, variant_name};
use crate::pages::{self, List, PageRange};
use crate::resources::ResourceHeader;

/// An item of Kuma's `dataplanes/_overview`.
#[derive(Debug, Default, Deserialize)]
struct Overview {
    #[serde(flatten)]
    header: ResourceHeader,
    dataplane: Dataplane,
    #[serde(rename = "dataplaneInsight")]
    insight: Option<DataplaneInsight>,
}

/// The columns of Kuma's `inspect dataplanes` that only an overview has.
const OVERVIEW_HEADERS: [&str; 11] = [
    "AGE",
    "LAST CONNECTED AGO",
    "LAST UPDATED AGO",
    "TOTAL UPDATES",
    "TOTAL ERRORS",
    "CERT REGENERATED AGO",
    "CERT EXPIRATION",
    "CERT REGENERATIONS",
    "SUPPORTED CERT BACKENDS",
    "DEPENDENCIES VERSIONS",
    "TAGS",
];

/// `GET /meshes/{mesh}/_proxies`.
pub(crate) async fn fetch(query: &ListQuery<'_>, client: &Client) -> Result<Json> {
    let status = query.parse_status::<ProxyHealth>()?;
    let filters = [("name", query.name.text()), ("zone", query.zone), ("status", status), ("service", query.service)];
    let path = format!("/meshes/{}/_proxies?{}", escaped(query.mesh), query_string(&filters));
    query.fetch_status_page(&path, client).await
}

/// Kuma's list of Dataplanes with their insights.
pub(crate) async fn fetch_overviews(query: &ListQuery<'_>, client: &Client) -> Result<Json> {
    let tags = query.tags.iter().map(|tag| {
        let (key, value) = tag.split_once('=').with_context(|| format!("{tag} must be formatted as key=value"))?;
        Ok(format!("{key}:{value}"))
    });
    let tags = tags.collect::<Result<Vec<_>>>()?;
    let filters: Vec<_> =
        tags.iter().map(|tag| ("tag", Some(tag.as_str()))).chain([("name", query.name.text())]).collect();
    let path = format!("/meshes/{}/dataplanes/_overview?{}", escaped(query.mesh), query_string(&filters));
    pages::fetch(client, &path, query.range).await
}

pub(crate) async fn table(query: &ListQuery<'_>, client: &Client) -> Result<String> {
    query.allow_only(&["--status", "--zone", "--service", "--tag"])?;
    let Some(body) = client.if_supported(fetch(query, client)).await? else {
        return table_from_insights(query, client).await;
    };
    let StatusPage::<ProxySummary> { items: mut proxies, unknown, .. } = body.decode()?;
    let mut overviews = Vec::new();
    if query.format == Format::Wide || !query.tags.is_empty() {
        let all = ListQuery { range: PageRange::default(), ..*query };
        overviews = fetch_overviews(&all, client).await?.decode::<List<Overview>>()?.items;
    }
    let overviews = by_name(&overviews);
    proxies.retain(|it| query.name.matches(&it.name) && (query.tags.is_empty() || overviews.contains_key(&*it.name)));
    Ok(render(&proxies, &overviews, query) + &next_page_note(&body)? + &partial_note(&unknown))
}

async fn table_from_insights(query: &ListQuery<'_>, client: &Client) -> Result<String> {
    query.allow_only(&["--status", "--zone", "--tag"])?;
    let body = fetch_overviews(query, client).await?;
    let overviews = body.decode::<List<Overview>>()?.items;
    let status = query.parse_status::<ProxyHealth>()?;
    let zones = overviews.iter().filter_map(|it| it.header.label(ZONE)).map(str::to_owned).collect();
    query.check_zone(&zones, client).await?;
    let proxies = overviews.iter().map(summarize).filter(|it| {
        query.name.matches(&it.name)
            && query.zone.is_none_or(|zone| zone == it.zone)
            && status.is_none_or(|status| status == variant_name(it.status))
    });
    Ok(render(&proxies.collect::<Vec<_>>(), &by_name(&overviews), query) + &next_page_note(&body)?)
}

fn by_name(overviews: &[Overview]) -> BTreeMap<&str, &Overview> {
    overviews.iter().map(|it| (it.header.name.as_str(), it)).collect()
}

fn render(proxies: &[ProxySummary], overviews: &BTreeMap<&str, &Overview>, query: &ListQuery<'_>) -> String {
    let headers = [
        ("MESH", Fit::Always),
        ("NAME", Fit::Always),
        ("STATUS", Fit::Always),
        ("ZONE", Fit::if_varying(3, proxies.iter().map(|it| &it.zone))),
        ("ADDRESS", Fit::Optional(1)),
        ("DETAILS", Fit::Cut(2)),
    ];
    let wide = ["DISPLAY NAME", "WORKLOAD", "KUMA-DP VERSION", "ENVOY VERSION", "CERT BACKEND"];
    let wide = wide.into_iter().chain(OVERVIEW_HEADERS).map(|header| (header, Fit::Wide));
    let rows = proxies.iter().map(|it| {
        let overview = overviews.get(&*it.name).map(|overview| overview_cells(overview, query.now));
        [
            row![query.mesh, it.name, variant_name(it.status), it.zone, it.address, it.message],
            row![it.display_name, it.workload, it.kuma_dp_version, it.envoy_version, it.certificate_issuer],
            overview.unwrap_or_default().into(),
        ]
        .concat()
    });
    table::table(query.format, &headers.into_iter().chain(wide).collect::<Vec<_>>(), rows)
}

fn overview_cells(Overview { header, insight, .. }: &Overview, now: Timestamp) -> [String; OVERVIEW_HEADERS.len()] {
    let streams = insight.as_ref().map_or(&[][..], |insight| &insight.subscriptions);
    let last = streams.last();
    let mtls = insight.as_ref().and_then(|insight| insight.mtls.as_ref());
    let sum = |count: fn(DiscoveryServiceStats) -> u64| {
        streams.iter().filter_map(|it| it.status.as_ref()?.total).map(count).fold(0, u64::saturating_add).to_string()
    };
    let dependencies = last.and_then(|it| it.version.as_ref()).into_iter().flat_map(|it| &it.dependencies);
    [
        ago(header.modification_time, now),
        ago(last.and_then(|it| Some(it.connect_time?.0)), now),
        ago(last.and_then(|it| Some(it.status.as_ref()?.last_update_time?.0)), now),
        sum(|total| total.responses_sent),
        sum(|total| total.responses_rejected),
        ago(mtls.and_then(|it| Some(it.last_certificate_regeneration?.0)), now),
        date(mtls.and_then(|it| Some(it.certificate_expiration_time?.0))),
        mtls.map_or(0, |it| it.certificate_regenerations).to_string(),
        optional(mtls.map(|it| it.supported_backends.join(","))),
        dependencies.map(|(name, version)| format!("{name}: {version}")).collect::<Vec<_>>().join(", "),
        header.format_labels(),
    ]
}

/// The summary that our control plane would give, as far as an overview tells it.
fn summarize(Overview { header, dataplane, insight }: &Overview) -> ProxySummary {
    let inbounds = dataplane.inbounds().iter().filter(|it| it.state != InboundState::Ignored && !it.is_ready());
    let listeners = dataplane.listeners().iter().filter(|it| it.state == ListenerState::NotReady);
    let (status, message) = match inbounds.map(|it| it.port).chain(listeners.map(|it| it.port)).next() {
        _ if !insight.as_ref().is_some_and(DataplaneInsight::is_online) => (ProxyHealth::Offline, String::new()),
        Some(port) => (ProxyHealth::NotReady, format!("the workload is not ready on port {port}")),
        None => (ProxyHealth::Online, String::new()),
    };
    let version = insight.as_ref().and_then(|it| it.last_subscription()?.version.as_ref());
    ProxySummary {
        name: header.name.clone(),
        display_name: optional(header.label(model::labels::DISPLAY_NAME)),
        namespace: optional(header.label(NAMESPACE)),
        zone: optional(header.label(ZONE)),
        workload: optional(header.label(WORKLOAD)),
        address: dataplane.address().to_owned(),
        role: String::new(),
        has_dataplane: true,
        status,
        message,
        kuma_dp_version: optional(version.and_then(|it| Some(&it.kuma_dp.as_ref()?.version))),
        envoy_version: optional(version.and_then(|it| Some(&it.envoy.as_ref()?.version))),
        replica: String::new(),
        connect_time: None,
        disconnect_time: None,
        certificate_expiration_time: None,
        certificate_issuer: optional(insight.as_ref().and_then(|it| Some(&it.mtls.as_ref()?.issued_backend))),
    }
}

#[cfg(test)]
mod tests {
    use model::kinds::dataplane::{Inbound, Networking};
    use model::kinds::dataplane_insight::DiscoverySubscription;
    use model::kinds::proto_json::ProtoTime;

    use super::*;
    use crate::testing::{self, NOW, POD, check_tables, seconds_ago};

    fn overview(name: &str, zone: &str, is_connected: bool, states: &[InboundState]) -> Overview {
        let inbound =
            states.iter().zip(8080..).map(|(state, port)| Inbound { port, state: *state, ..Inbound::default() });
        let networking =
            Networking { address: "10.244.113.201".to_owned(), inbound: inbound.collect(), ..Networking::default() };
        let stream = DiscoverySubscription { connect_time: Some(ProtoTime(seconds_ago(300))), ..Default::default() };
        let labels = Some([(ZONE.to_owned(), zone.to_owned())].into());
        Overview {
            header: ResourceHeader { name: name.to_owned(), labels, ..ResourceHeader::default() },
            dataplane: Dataplane { networking: Some(networking) },
            insight: is_connected.then(|| DataplaneInsight { subscriptions: vec![stream], ..Default::default() }),
        }
    }

    #[test]
    fn proxies_of_kuma_have_the_states_of_ours() {
        let half = [InboundState::Ready, InboundState::NotReady];
        for (is_connected, states, expected) in [
            (true, &half[..], ProxyHealth::NotReady),
            (true, &half[1..], ProxyHealth::NotReady),
            (false, &half[..], ProxyHealth::Offline),
            (true, &half[..1], ProxyHealth::Online),
            (true, &[InboundState::Ignored][..], ProxyHealth::Online),
            (true, &[][..], ProxyHealth::Online),
        ] {
            assert_eq!(summarize(&overview("web", "", is_connected, states)).status, expected, "{states:?}");
        }
    }

    #[test]
    fn proxies_are_listed_in_one_zone_and_in_several() {
        let overviews = [
            overview(
                "payment-gateway-7d9f8b6c5d-x2k9p.checkout-production",
                testing::ZONE,
                true,
                &[InboundState::NotReady],
            ),
            overview(POD, "west", false, &[]),
        ];
        let proxies = overviews.each_ref().map(summarize);
        check_tables("proxies", |format| {
            let query = ListQuery::new("default", format, NOW);
            [&proxies[..1], &proxies[..]].map(|proxies| render(proxies, &by_name(&overviews), &query)).join("\n")
        });
    }
}
