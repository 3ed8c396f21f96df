//! `_hostnames`: the hostnames of a service, and the zones where each one is valid.

use std::collections::{BTreeMap, BTreeSet};

use model::go_template::{Data, GoTemplate};
use model::kinds::hostname_generator::HostnameGenerator;
use model::kinds::selector::LabelSelector;
use model::kri::display_name;
use model::labels::{NAMESPACE, ORIGIN, Site, ZONE};
use model::names::DNS_NAME_LEN_MAX;
use model::{Key, Kind, Labels, Resource, registry};
use schemars::JsonSchema;
use serde::Serialize;
use store::State;

use crate::request::call::Call;
use crate::request::routes::Answer;
use crate::response::errors::Problem;
use crate::response::json;

#[derive(Serialize, JsonSchema)]
pub(super) struct ServiceHostnames {
    /// Null instead of an empty list, as in Kuma.
    items: Option<Vec<ServiceHostname>>,
    total: usize,
}

#[derive(Serialize, JsonSchema)]
struct ServiceHostname {
    hostname: String,
    zones: Vec<HostnameZone>,
}

#[derive(Serialize, JsonSchema)]
struct HostnameZone {
    name: String,
}

/// `GET /meshes/{mesh}/{kind}/{name}/_hostnames`.
pub(crate) async fn hostnames(call: Call) -> Answer {
    let kind = service_kind(call.param("service_kind"))?;
    let state = call.state().await?;
    let key = Key::new(kind, call.param("mesh"), call.param("name"));
    let service = state.get(&key).ok_or_else(|| Problem::not_found("could not retrieve service"))?;
    let mut found: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let generators = generators(&state, service);
    for labels in seen_as(service, &call.settings().site) {
        for generator in &generators {
            let selects = selector(generator, kind).is_some_and(|selector| selector.matches(&labels));
            let hostname = selects.then(|| render(&generator.template, service, &labels)).flatten();
            if let Some(hostname) = hostname.filter(|hostname| hostname.len() <= DNS_NAME_LEN_MAX) {
                found.entry(hostname).or_default().insert(zone_of(service));
            }
        }
    }
    let total = found.len();
    let items = found.into_iter().map(|(hostname, zones)| ServiceHostname {
        hostname,
        zones: zones.into_iter().map(|name| HostnameZone { name }).collect(),
    });
    Ok(json::response(&ServiceHostnames { items: (total > 0).then(|| items.collect()), total }))
}

/// The generators that are tried. Zones can send very many, so those of other zones than that of the service come last.
fn generators<'a>(state: &'a State, service: &Resource) -> Vec<&'a HostnameGenerator> {
    const GENERATORS_MAX: usize = 1024;
    let mut all: Vec<_> = state.list_kind(registry::HOSTNAME_GENERATOR).collect();
    all.sort_by_key(|generator| generator.label(ZONE).is_some_and(|zone| Some(zone) != service.label(ZONE)));
    all.into_iter().take(GENERATORS_MAX).filter_map(|generator| generator.spec::<HostnameGenerator>()).collect()
}

fn service_kind(path: &str) -> Result<Kind, Problem> {
    let kinds = [registry::MESH_SERVICE, registry::MESH_EXTERNAL_SERVICE, registry::MESH_MULTI_ZONE_SERVICE];
    kinds.into_iter().find(|kind| kind.path == path).ok_or_else(|| {
        let paths = kinds.map(|kind| kind.path).join(",");
        let title = format!("only \"{paths}\" are available for inspection");
        Problem::invalid(&title, model::Violations::new())
    })
}

/// The labels that HostnameGenerators see on the service: in its own zone, and on its copies in other zones.
fn seen_as(service: &Resource, site: &Site) -> Vec<Labels> {
    let labels = &service.meta.labels;
    match site {
        Site::Zone { .. } => vec![labels.clone()],
        Site::Global => ["zone", "global"]
            .into_iter()
            .map(|origin| {
                let mut labels = labels.clone();
                labels.insert(ORIGIN.to_owned(), origin.to_owned());
                labels
            })
            .collect(),
    }
}

fn selector(generator: &HostnameGenerator, kind: Kind) -> Option<&LabelSelector> {
    let selector = &generator.selector;
    if kind == registry::MESH_SERVICE {
        selector.mesh_service.as_ref()
    } else if kind == registry::MESH_EXTERNAL_SERVICE {
        selector.mesh_external_service.as_ref()
    } else {
        selector.mesh_multi_zone_service.as_ref()
    }
}

fn render(template: &str, service: &Resource, labels: &Labels) -> Option<String> {
    let label = |key: &str| labels.get(key).cloned();
    let fields = BTreeMap::from([
        ("Name", service.key.name.to_string()),
        ("DisplayName", display_name(service).to_owned()),
        ("Namespace", label(NAMESPACE).unwrap_or_default()),
        ("Mesh", service.key.mesh.to_string()),
        ("Zone", zone_of(service)),
    ]);
    let template = GoTemplate::parse(template).ok()?;
    template.render(&Data { fields: &fields, label: &label }).ok()
}

/// The zone of a resource: from its label, or from the prefix that older versions of Kuma put in its name.
fn zone_of(service: &Resource) -> String {
    let name = &service.key.name;
    let of_name = || name.split('.').next().unwrap_or_default();
    service.label(ZONE).unwrap_or_else(of_name).to_owned()
}
