//! Counts of meshes and of the whole control plane, computed on request.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::kinds::dataplane::{Dataplane, InboundState};
use model::kinds::dataplane_insight::DataplaneInsight;
use model::kinds::mesh_insight::{DataplaneStat, DpVersions, MeshInsight, MeshMtlsStat, ResourceStat};
use model::kinds::mesh_service::MeshServiceStatus;
use model::kinds::zone_insight::ZoneInsight;
use model::{Key, Kind, Meta, Resource, Scope, Spec, document, registry};
use schemars::JsonSchema;
use serde::Serialize;
use store::State;

use crate::kinds;
use crate::request::call::Call;
use crate::request::filters::Filters;
use crate::request::paging;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;

/// Proxies and zones choose the names of versions and backends. Further ones, and longer ones, count as unknown.
const NAMES_MAX: usize = 256;
const NAME_LEN_MAX: usize = 512;

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct GlobalInsight {
    created_at: String,
    dataplanes: HealthCounts,
    meshes: Total,
    policies: Total,
    /// By kind.
    resources: BTreeMap<String, Total>,
    services: ServiceCounts,
    zones: ZoneCounts,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct GlobalInsights {
    creation_time: String,
    /// By kind.
    resources: BTreeMap<&'static str, Total>,
    r#type: &'static str,
}

#[derive(Serialize, JsonSchema)]
struct Total {
    total: usize,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct HealthCounts {
    offline: u32,
    online: u32,
    partially_degraded: u32,
    total: u32,
}

#[derive(Serialize, JsonSchema)]
struct ServiceCounts {
    external: Total,
    internal: HealthCounts,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct ZoneCounts {
    control_planes: OnlineCounts,
}

#[derive(Serialize, JsonSchema)]
struct OnlineCounts {
    online: usize,
    total: usize,
}

/// `GET /mesh-insights`.
pub(crate) async fn mesh_insights(call: Call) -> Answer {
    let title = "Could not retrieve resources";
    let size = paging::size(&call, title)?;
    let filters = Filters::parse(&call, registry::MESH_INSIGHT, title)?;
    let offset = paging::offset(&call, title)?;
    let state = call.state().await?;
    let all: Vec<_> = state
        .list_kind(registry::MESH)
        .filter_map(|mesh| compute_insight(&state, mesh))
        .filter(|insight| filters.admit(insight))
        .collect();
    let page: Vec<_> = all.iter().skip(offset).take(size).map(|insight| document::render(insight)).collect();
    let end = offset.saturating_add(page.len());
    Ok(paging::answer(&call, &page, all.len(), (end < all.len()).then_some(end)))
}

/// `GET /mesh-insights/{name}`.
pub(crate) async fn mesh_insight(call: Call) -> Answer {
    let state = call.state().await?;
    let mesh = state.get(&Key::global(registry::MESH, call.param("name")));
    let insight = mesh.and_then(|mesh| compute_insight(&state, mesh));
    let insight = insight.ok_or_else(|| Problem::not_found(crate::resources::read::TITLE))?;
    crate::resources::read::answer(&call, &insight, crate::resources::read::TITLE, None)
}

/// The insight of a mesh: the stored one, or one that is computed now.
fn compute_insight(state: &State, mesh: &Resource) -> Option<Arc<Resource>> {
    let key = Key::global(registry::MESH_INSIGHT, &mesh.key.name);
    if let Some(stored) = state.get(&key) {
        return Some(Arc::clone(stored));
    }
    let spec = Spec::from_typed(count(state, &mesh.key.name)).ok()?;
    let meta = Meta { labels: model::Labels::new(), owner: None, ..mesh.meta.clone() };
    Some(Arc::new(Resource { key, meta, spec, status: None }))
}

fn count(state: &State, mesh: &str) -> MeshInsight {
    let mut all = DataplaneStat::default();
    let mut versions = DpVersions::default();
    let mut mtls = MeshMtlsStat::default();
    for dataplane in state.in_mesh(registry::DATAPLANE, mesh) {
        let Some(spec) = dataplane.spec::<Dataplane>() else { continue };
        let insight = state.get(&Key::new(registry::DATAPLANE_INSIGHT, mesh, &dataplane.key.name));
        let insight = insight.and_then(|insight| insight.spec::<DataplaneInsight>());
        let health = Health::new(spec, insight);
        health.count(&mut all);
        let version = insight.and_then(|i| i.last_subscription()).and_then(|s| s.version.as_ref());
        let kuma_dp = version.and_then(|v| v.kuma_dp.as_ref()).map_or("", |v| &v.version);
        let envoy = version.and_then(|v| v.envoy.as_ref()).map_or("", |v| &v.version);
        health.count_by(kuma_dp, &mut versions.kuma_dp);
        health.count_by(envoy, &mut versions.envoy);
        if let Some(certificate) = insight.and_then(|insight| insight.mtls.as_ref()) {
            health.count_by(&certificate.issued_backend, &mut mtls.issued_backends);
            for backend in certificate.supported_backends.iter().take(NAMES_MAX) {
                health.count_by(backend, &mut mtls.supported_backends);
            }
        }
    }
    let kinds = kinds::served().filter(|kind| kind.scope == Scope::Mesh && !is_insight(*kind));
    let totals = kinds.map(|kind| (kind.name.to_owned(), total_of(state.in_mesh(kind, mesh).count())));
    MeshInsight {
        dataplanes: Some(all),
        dp_versions: Some(versions),
        mtls: Some(mtls),
        resources: totals.filter(|(_, stat)| stat.total > 0).collect(),
    }
}

fn total_of(count: usize) -> ResourceStat {
    ResourceStat { total: u32::try_from(count).unwrap_or(u32::MAX) }
}

fn is_insight(kind: Kind) -> bool {
    kind.read_only
}

#[derive(Clone, Copy)]
enum Health {
    Online,
    PartiallyDegraded,
    Offline,
}

impl Health {
    fn new(dataplane: &Dataplane, insight: Option<&DataplaneInsight>) -> Self {
        if !insight.is_some_and(DataplaneInsight::is_online) {
            return Self::Offline;
        }
        let inbounds = dataplane.inbounds();
        let ready = inbounds.iter().filter(|inbound| inbound.is_ready()).count();
        match ready {
            all if all == inbounds.iter().filter(|inbound| inbound.state != InboundState::Ignored).count() => {
                Self::Online
            }
            0 => Self::Offline,
            _ => Self::PartiallyDegraded,
        }
    }

    /// Counts for a version or a backend.
    fn count_by(self, name: &str, stats: &mut BTreeMap<String, DataplaneStat>) {
        let is_kept =
            !name.is_empty() && name.len() <= NAME_LEN_MAX && (stats.len() < NAMES_MAX || stats.contains_key(name));
        self.count(stats.entry(if is_kept { name } else { "unknown" }.to_owned()).or_default());
    }

    fn count(self, stat: &mut DataplaneStat) {
        stat.total += 1;
        match self {
            Self::Online => stat.online += 1,
            Self::PartiallyDegraded => stat.partially_degraded += 1,
            Self::Offline => stat.offline += 1,
        }
    }
}

/// `GET /global-insights`: counts of resources outside meshes.
pub(crate) async fn global_insights(call: Call) -> Answer {
    let state = call.state().await?;
    let kinds = kinds::served().filter(|kind| kind.scope == Scope::Global && !is_insight(*kind));
    let resources: BTreeMap<_, _> =
        kinds.map(|kind| (kind.name, Total { total: list_readable(&call, &state, kind).count() })).collect();
    Ok(json::response(&GlobalInsights { creation_time: clock::now().to_string(), resources, r#type: "GlobalInsights" }))
}

/// `GET /global-insight`.
pub(crate) async fn global_insight(call: Call) -> Answer {
    let state = call.state().await?;
    let readable = call.readable_meshes();
    let meshes = state.list_kind(registry::MESH).filter(|mesh| readable.contains(&mesh.key.name));
    let insights: Vec<_> = meshes.map(|mesh| count(&state, &mesh.key.name)).collect();
    let dataplanes = insights.iter().filter_map(|insight| insight.dataplanes).fold(DataplaneStat::default(), add);
    let resources = resources(&call, &state, &insights);
    let policies: usize =
        kinds::served().filter(|kind| kind.is_policy).map(|kind| list_readable(&call, &state, kind).count()).sum();
    let zones = state.count(registry::ZONE);
    let online =
        state.list_kind(registry::ZONE_INSIGHT).filter(|z| z.spec::<ZoneInsight>().is_some_and(ZoneInsight::is_online));
    Ok(json::response(&GlobalInsight {
        created_at: clock::now().to_string(),
        dataplanes: full(dataplanes),
        meshes: Total { total: insights.len() },
        policies: Total { total: policies },
        resources,
        services: ServiceCounts {
            external: Total { total: list_readable(&call, &state, registry::MESH_EXTERNAL_SERVICE).count() },
            internal: full(services(&call, &state)),
        },
        zones: ZoneCounts { control_planes: OnlineCounts { online: online.count(), total: zones } },
    }))
}

fn list_readable<'a>(call: &Call, state: &'a State, kind: Kind) -> impl Iterator<Item = &'a Arc<Resource>> {
    state.list_kind(kind).filter(|resource| call.permissions.may_read(resource))
}

fn add(a: DataplaneStat, b: DataplaneStat) -> DataplaneStat {
    DataplaneStat {
        total: a.total + b.total,
        online: a.online + b.online,
        offline: a.offline + b.offline,
        partially_degraded: a.partially_degraded + b.partially_degraded,
    }
}

/// All counts, including zeros.
fn full(stat: DataplaneStat) -> HealthCounts {
    let DataplaneStat { total, online, offline, partially_degraded } = stat;
    HealthCounts { offline, online, partially_degraded, total }
}

/// Counts by kind, inside and outside meshes, without zeros.
fn resources(call: &Call, state: &State, insights: &[MeshInsight]) -> BTreeMap<String, Total> {
    let mut totals: BTreeMap<String, usize> = BTreeMap::new();
    for (kind, stat) in insights.iter().flat_map(|insight| &insight.resources) {
        *totals.entry(kind.clone()).or_default() += stat.total as usize;
    }
    let left_out = [registry::GLOBAL_SECRET, registry::MESH, registry::ZONE, registry::CONFIG];
    for kind in kinds::served().filter(|kind| kind.scope == Scope::Global && !is_insight(*kind)) {
        if !left_out.contains(&kind) {
            totals.insert(kind.name.to_owned(), list_readable(call, state, kind).count());
        }
    }
    totals.into_iter().filter(|(_, total)| *total > 0).map(|(kind, total)| (kind, Total { total })).collect()
}

/// Counts of services by the state of their proxies.
fn services(call: &Call, state: &State) -> DataplaneStat {
    let mut stat = DataplaneStat::default();
    for service in list_readable(call, state, registry::MESH_SERVICE) {
        let proxies = service.status::<MeshServiceStatus>().map(|status| status.dataplane_proxies).unwrap_or_default();
        let usable = proxies.connected.min(proxies.healthy);
        let health = match usable {
            0 => Health::Offline,
            all if all == proxies.total => Health::Online,
            _ => Health::PartiallyDegraded,
        };
        health.count(&mut stat);
    }
    stat
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_insight_has_few_versions_and_backends() {
        let mut stats = BTreeMap::new();
        Health::Online.count_by(&"a".repeat(1000), &mut stats);
        (0..1000).for_each(|name| Health::Online.count_by(&name.to_string(), &mut stats));
        assert_eq!((stats.len(), stats["0"].total, stats["unknown"].total), (NAMES_MAX, 1, 746));
    }
}
