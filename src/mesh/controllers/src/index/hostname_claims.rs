//! Hostname claims: which hostnames HostnameGenerators make for destinations, and which destination gets
//! a hostname that several claim.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use model::go_template::{Data, GoTemplate, ParseError, RenderError};
use model::kinds::hostname_generator::HostnameGenerator;
use model::kinds::mesh_service::MeshServiceStatus;
use model::kinds::selector::LabelSelector;
use model::kri::display_name;
use model::labels::{NAMESPACE, ORIGIN, ZONE};
use model::registry::{HOSTNAME_GENERATOR, MESH_EXTERNAL_SERVICE, MESH_SERVICE};
use model::{Change, Key, Kind, Resource, Timestamp};
use store::State;

use super::work_set::WorkSet;
use crate::settings::ControllerSettings;

/// All HostnameGenerators in order of precedence: those of this zone first, then by age and name.
#[derive(Debug)]
pub struct Generators {
    in_order: Vec<Generator>,
    zone: String,
}

#[derive(Debug)]
struct Generator {
    name: String,
    spec: HostnameGenerator,
    template: Result<GoTemplate, ParseError>,
}

/// Why a generator gives a destination no hostname. The texts are Kuma's.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HostnameError {
    #[error("failed compiling gotemplate error=\"{0}\"")]
    Parse(#[from] ParseError),
    #[error("pre evaluation of template with parameters failed with error=\"{0}\"")]
    Render(#[from] RenderError),
    /// `hostname` is truncated, because the error is kept for each destination.
    #[error("generated hostname \"{hostname}\" is not a valid DNS name: {}", .violations.join(", "))]
    NotDnsName { hostname: String, violations: Vec<String> },
}

impl Generators {
    pub fn from_state(state: &State, settings: &ControllerSettings) -> Self {
        let mut all: Vec<_> = state.list_kind(HOSTNAME_GENERATOR).collect();
        all.sort_by_key(|r| (r.label(ORIGIN) != Some("zone"), r.meta.creation_time, Arc::clone(&r.key.name)));
        let read = |resource: &Arc<Resource>| {
            let spec = resource.spec::<HostnameGenerator>()?.clone();
            let template = GoTemplate::parse(&spec.template);
            Some(Generator { name: resource.key.name.to_string(), spec, template })
        };
        Self { in_order: all.into_iter().filter_map(read).collect(), zone: settings.zone.clone() }
    }

    pub(crate) fn name(&self, rank: usize) -> &str {
        self.in_order.get(rank).map_or("", |generator| &generator.name)
    }

    /// The result of each generator that selects the destination.
    fn render(&self, destination: &Resource) -> Vec<Rendered> {
        let selects = |generator: &Generator| {
            let selector = selector(&generator.spec, destination.key.kind);
            selector.is_some_and(|selector| selector.matches(&destination.meta.labels))
        };
        let selecting = self.in_order.iter().enumerate().filter(|(_, generator)| selects(generator));
        let render = |(rank, generator): (usize, &Generator)| {
            let template = generator.template.as_ref().map_err(|error| HostnameError::Parse(error.clone()));
            (rank, template.and_then(|template| render(template, destination, &self.zone)))
        };
        selecting.map(render).collect()
    }
}

fn selector(generator: &HostnameGenerator, kind: Kind) -> Option<&LabelSelector> {
    let selector = &generator.selector;
    if kind == MESH_SERVICE {
        selector.mesh_service.as_ref()
    } else if kind == MESH_EXTERNAL_SERVICE {
        selector.mesh_external_service.as_ref()
    } else {
        selector.mesh_multi_zone_service.as_ref()
    }
}

fn render(template: &GoTemplate, destination: &Resource, local_zone: &str) -> Result<String, HostnameError> {
    let label = |key: &str| destination.label(key).map(str::to_owned);
    let fields = BTreeMap::from([
        ("Name", destination.key.name.to_string()),
        ("DisplayName", display_name(destination).to_owned()),
        ("Namespace", label(NAMESPACE).unwrap_or_default()),
        ("Mesh", destination.key.mesh.to_string()),
        ("Zone", label(ZONE).unwrap_or_else(|| local_zone.to_owned())),
    ]);
    let hostname = template.render(&Data { fields: &fields, label: &label })?;
    let violations = model::names::dns_1123_subdomain(&hostname);
    if violations.is_empty() {
        Ok(hostname)
    } else {
        Err(HostnameError::NotDnsName { hostname: format!("{hostname:.320}"), violations })
    }
}

/// The rank of a generator, with its hostname or its error.
pub(crate) type Rendered = (usize, Result<String, HostnameError>);

/// The claim of a destination to a hostname. The lowest wins.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct HostnameClaim {
    /// The rank of the generator.
    rank: usize,
    /// A MeshService keeps what it has: every namespace and zone can give an older service other labels.
    is_new: bool,
    created: Timestamp,
    key: Key,
}

/// The claims in one mesh. Destinations of different kinds may have the same hostname.
#[derive(Clone, Debug, Default)]
pub struct HostnameClaims {
    rendered: OrdMap<Key, Arc<Vec<Rendered>>>,
    claims: OrdMap<(Kind, String), OrdSet<HostnameClaim>>,
}

impl HostnameClaims {
    /// Applies a change of a destination. Destinations whose hostnames may change are added to the work
    /// set.
    pub(crate) fn follow(&mut self, change: &Change, generators: &Generators, work_set: &mut WorkSet) {
        let key = &change.key;
        if change.after.is_some() {
            work_set.hostnames.insert(key.clone());
        }
        let [before, after] = [&change.before, &change.after].map(Option::as_deref);
        if before.zip(after).is_some_and(|(before, after)| has_same_claims(before, after)) {
            return;
        }
        let former = self.rendered.remove(key).unwrap_or_default();
        let gone = before.map(|before| claims(before, &former)).unwrap_or_default();
        let mut made = BTreeSet::new();
        if let Some(after) = after {
            let has_same_labels = before.is_some_and(|before| before.meta.labels == after.meta.labels);
            let rendered = if has_same_labels { former } else { Arc::new(generators.render(after)) };
            made = claims(after, &rendered);
            self.rendered.insert(key.clone(), rendered);
        }
        for changed @ (hostname, claim) in gone.symmetric_difference(&made) {
            let place = (key.kind, hostname.clone());
            let mut claims = self.claims.remove(&place).unwrap_or_default();
            work_set.hostnames.extend(claims.get_min().map(|winner| winner.key.clone()));
            if made.contains(changed) {
                claims.insert(claim.clone());
            } else {
                claims.remove(claim);
            }
            if let Some(winner) = claims.get_min() {
                work_set.hostnames.insert(winner.key.clone());
                self.claims.insert(place, claims);
            }
        }
    }

    /// The results of the generators for a destination.
    pub(crate) fn for_destination(&self, destination: &Key) -> &[Rendered] {
        self.rendered.get(destination).map_or(&[], |rendered| rendered)
    }

    /// Whether a destination gets the hostname that this generator made for it.
    pub(crate) fn wins(&self, destination: &Key, rank: usize, hostname: &str) -> bool {
        let claims = self.claims.get(&(destination.kind, hostname.to_owned()));
        claims.and_then(OrdSet::get_min).is_some_and(|first| first.rank == rank && first.key == *destination)
    }
}

/// The hostnames in the status of a MeshService.
fn held(destination: &Resource) -> impl Iterator<Item = &String> {
    let addresses = destination.status::<MeshServiceStatus>().into_iter().flat_map(|status| &status.addresses);
    addresses.map(|address| &address.hostname)
}

/// Whether two versions of a destination are equal in all that its claims depend on.
fn has_same_claims(a: &Resource, b: &Resource) -> bool {
    a.meta.creation_time == b.meta.creation_time && a.meta.labels == b.meta.labels && held(a).eq(held(b))
}

/// The hostnames made for a destination, each with its claim.
fn claims(destination: &Resource, rendered: &[Rendered]) -> BTreeSet<(String, HostnameClaim)> {
    let claim = |(rank, made): &Rendered| {
        let hostname = made.as_ref().ok()?;
        let is_new = !held(destination).any(|held| held == hostname);
        let created = destination.meta.creation_time;
        let key = destination.key.clone();
        Some((hostname.clone(), HostnameClaim { rank: *rank, is_new, created, key }))
    };
    rendered.iter().filter_map(claim).collect()
}
