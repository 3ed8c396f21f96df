//! The table of zones. Only our global control plane reports their state; elsewhere it is derived from their insights.

use anyhow::{Result, ensure};
use api_types::{Verdict, VerdictTone, ZoneRefusal, ZoneSummaries, ZoneSummary, ZoneVitals};
use jiff::Timestamp;
use model::kinds::zone::Zone;
use model::kinds::zone_insight::{KdsServiceStats, ZoneInsight};
use serde::Deserialize;

use super::query::{ListQuery, next_page_note};
use crate::cli::Format;
use crate::client::{ApiError, Client, DecodeError, Json, ServerSettings, is_unknown_path, query_string};
use crate::output::faults::format_resource;
use crate::output::table::{self, Fit};
use crate::output::{ago, clean, optional};
use crate::pages::{self, List};
use crate::resources::ResourceHeader;

/// An item of Kuma's `/zones/_overview`.
#[derive(Debug, Deserialize)]
struct Overview {
    #[serde(flatten)]
    header: ResourceHeader,
    #[serde(default)]
    zone: Zone,
    #[serde(rename = "zoneInsight")]
    insight: Option<ZoneInsight>,
}

/// The part of the settings in the insight of a zone that the table shows.
#[derive(Deserialize)]
struct ZoneSettings {
    store: StoreSettings,
}

#[derive(Deserialize)]
struct StoreSettings {
    r#type: String,
}

const OVERVIEW_HEADERS: [&str; 6] =
    ["AGE", "LAST CONNECTED AGO", "LAST UPDATED AGO", "TOTAL UPDATES", "TOTAL ERRORS", "BACKEND"];

/// The state of all zones; `None` if the control plane is not global, is Kuma's, or cannot tell now.
pub(crate) async fn fetch_states(client: &Client) -> Result<Option<ZoneSummaries>> {
    let error = match client.fetch::<ZoneSummaries>("/zones/_vitals").await {
        Ok(zones) => {
            let is_understood = zones.items.iter().all(|zone| !zone.online || zone.vitals.is_some());
            ensure!(is_understood, "could not decode the state of a connected zone: see `kumactl version`");
            return Ok(Some(zones));
        }
        Err(error) if error.is::<DecodeError>() => return Err(error),
        Err(error) => error,
    };
    let has_no_zones = error.downcast_ref::<ApiError>().is_some_and(|error| [400, 404, 501].contains(&error.status));
    if !has_no_zones && !is_unknown_path(&error) {
        eprintln!("Warning: could not read the current state of zones: {error:#}");
    }
    Ok(None)
}

/// Kuma's list of Zones with their insights.
pub(crate) async fn fetch_overviews(query: &ListQuery<'_>, client: &Client) -> Result<Json> {
    query.allow_only(&[])?;
    pages::fetch(client, &format!("/zones/_overview?{}", query_string(&[("name", query.name.text())])), query.range)
        .await
}

pub(crate) async fn table(query: &ListQuery<'_>, client: &Client) -> Result<String> {
    let body = fetch_overviews(query, client).await?;
    let states = fetch_states(client).await?;
    let overviews = body.decode::<List<Overview>>()?.items;
    // A zone has its own Zone resource, but only a global control plane knows whether zones are connected.
    let is_zone = states.is_none() && client.index().await.is_ok_and(|index| !index.release.is_empty());
    let standalone = if is_zone { fetch_standalone_zone(client).await } else { None };
    let rows = overviews.iter().filter(|it| query.name.matches(&it.header.name)).map(|overview| {
        let reported = states.iter().flat_map(|states| &states.items).find(|zone| zone.name == overview.header.name);
        let derived = || {
            let summary = summarize(overview);
            let online = summary.online || standalone.as_ref() == Some(&summary.name);
            ZoneSummary { online, unconfirmed: is_zone, ..summary }
        };
        let mut row = cells(&reported.cloned().unwrap_or_else(derived), query.now);
        add_insight(&mut row, overview, query.now);
        row
    });
    let headers = [&HEADERS[..], &OVERVIEW_HEADERS.map(|header| (header, Fit::Wide))].concat();
    Ok(table::table(query.format, &headers, rows) + &optional(states.as_ref().map(notes)) + &next_page_note(&body)?)
}

/// The zone of a control plane that has no global one. It is online, because it answers.
///
/// `None` also if the user may not read the settings. The status of the zone is then `Unknown`.
async fn fetch_standalone_zone(client: &Client) -> Option<String> {
    let settings = ServerSettings::fetch(client).await.ok()?;
    (!settings.is_global() && settings.zone().global_address.is_empty()).then(|| settings.zone().name.clone())
}

/// The same table from the states alone, for `kumactl status`.
pub(crate) fn render(zones: &ZoneSummaries, format: Format, now: Timestamp) -> String {
    table::table(format, &HEADERS, zones.items.iter().map(|zone| cells(zone, now))) + &notes(zones)
}

const HEADERS: [(&str, Fit); 8] = [
    ("NAME", Fit::Always),
    ("STATUS", Fit::Always),
    ("SINCE", Fit::Always),
    ("VERSION", Fit::Optional(1)),
    ("REPLICAS", Fit::Optional(2)),
    ("PROXIES", Fit::Optional(3)),
    ("BEHIND", Fit::Optional(4)),
    ("REFUSED", Fit::Optional(5)),
];
const VERSION_COLUMN: usize = 3;

fn cells(zone: &ZoneSummary, now: Timestamp) -> Vec<String> {
    let connection = match (zone.online, zone.unconfirmed) {
        (true, _) => "Online",
        (false, true) => "Unknown",
        (false, false) => "Offline",
    };
    let states = [Some(connection), (!zone.enabled).then_some("disabled"), zone.drained.then_some("drained")];
    let status = Vec::from_iter(states.into_iter().flatten()).join(", ");
    let since = zone.since.as_ref().and_then(|since| since.parse().ok());
    let vitals = |cell: fn(&ZoneVitals) -> String| optional(zone.vitals.as_ref().map(cell));
    row![
        zone.name,
        status,
        if zone.unconfirmed { "-".to_owned() } else { ago(since, now) },
        vitals(|it| it.version.clone()),
        vitals(|it| optional(it.replicas)),
        vitals(|it| optional(it.proxies)),
        vitals(|it| it.behind.to_string()),
        vitals(|it| (it.refused_by_zone.len() + it.refused_by_global.len()).to_string()),
    ]
}

/// Adds the cells of [`OVERVIEW_HEADERS`], and the last known version if there is no current one.
fn add_insight(row: &mut Vec<String>, Overview { header, insight, .. }: &Overview, now: Timestamp) {
    let streams = insight.as_ref().map_or(&[][..], |insight| &insight.subscriptions);
    let last = streams.last();
    let sum = |count: fn(&KdsServiceStats) -> u64| {
        streams.iter().filter_map(|it| it.status.as_ref()?.total.as_ref()).map(count).fold(0, u64::saturating_add)
    };
    if row[VERSION_COLUMN].is_empty() {
        row[VERSION_COLUMN] = optional(last.and_then(|it| Some(&it.version.as_ref()?.kuma_cp.as_ref()?.version)));
    }
    let settings = last.filter(|it| !it.config.is_empty()).map(|it| serde_json::from_str::<ZoneSettings>(&it.config));
    row.extend(row![
        ago(header.modification_time, now),
        ago(last.and_then(|it| Some(it.connect_time?.0)), now),
        ago(last.and_then(|it| Some(it.status.as_ref()?.last_update_time?.0)), now),
        sum(|total| total.responses_sent),
        sum(|total| total.responses_rejected),
        optional(settings.map(|settings| settings.map_or_else(|_| "?".to_owned(), |it| it.store.r#type))),
    ]);
}

fn summarize(Overview { header, zone, insight }: &Overview) -> ZoneSummary {
    let last = insight.as_ref().and_then(ZoneInsight::last_subscription);
    ZoneSummary {
        name: header.name.clone(),
        verdict: Verdict::default(),
        drained: false,
        enabled: zone.is_enabled(),
        online: insight.as_ref().is_some_and(ZoneInsight::is_online),
        unconfirmed: false,
        since: last.and_then(|it| it.disconnect_time.or(it.connect_time)).map(|time| time.0.to_string()),
        vitals: None,
    }
}

/// A verdict that needs attention, what was refused, and which replicas did not answer; one line each, after an empty one.
fn notes(zones: &ZoneSummaries) -> String {
    let Verdict { tone, title, detail, .. } = &zones.verdict;
    let mut lines = Vec::from_iter((*tone <= VerdictTone::Warn).then(|| clean(&format!("{title} {detail}"))));
    for (name, vitals) in zones.items.iter().filter_map(|zone| Some((&zone.name, zone.vitals.as_ref()?))) {
        lines.extend(vitals.refused_by_zone.iter().map(|it| format!("zone {name} rejected {}", describe(it))));
        let by_global = vitals.refused_by_global.iter();
        lines.extend(by_global.map(|it| format!("the global control plane rejected {} of zone {name}", describe(it))));
    }
    for peer in &zones.unknown {
        let (api_types::UnreachablePeer::Replica { address: name, why, .. }
        | api_types::UnreachablePeer::Zone { zone: name, why, .. }) = peer;
        lines.push(format!("the replica at {name} does not answer, zones may be connected to it: {why}"));
    }
    lines.iter().map(|line| format!("\n{line}")).collect::<String>() + if lines.is_empty() { "" } else { "\n" }
}

fn describe(ZoneRefusal { resource, reason }: &ZoneRefusal) -> String {
    // A reason of a zone of Kuma covers all resources of a type.
    let subject = if resource.name.is_empty() { resource.kind.clone() } else { format_resource(resource) };
    format!("{subject}: {reason}")
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::testing::{NOW, ZONE, check_tables, resource, seconds_ago};

    /// A connected zone with 12 proxies that has refused a policy, and a disabled one.
    pub(crate) fn two_zones() -> ZoneSummaries {
        let refusal = ZoneRefusal { resource: resource("MeshTimeout", "slow"), reason: "unknown field".to_owned() };
        let vitals = ZoneVitals {
            version: "3.0.0".to_owned(),
            replicas: Some(3),
            proxies: Some(12),
            refused_by_zone: vec![refusal],
            ..ZoneVitals::default()
        };
        let zone = |name: &str, vitals: Option<ZoneVitals>, age| ZoneSummary {
            name: name.to_owned(),
            verdict: Verdict::default(),
            drained: false,
            enabled: vitals.is_some(),
            online: vitals.is_some(),
            unconfirmed: false,
            since: Some(seconds_ago(age).to_string()),
            vitals,
        };
        ZoneSummaries {
            verdict: Verdict::default(),
            total: 2,
            items: vec![zone(ZONE, Some(vitals), 30), zone("west", None, 172_800)],
            unknown: Vec::new(),
        }
    }

    #[test]
    fn zones_are_rows_and_refusals_are_explained() {
        check_tables("zones", |format| render(&two_zones(), format, NOW));
    }
}
