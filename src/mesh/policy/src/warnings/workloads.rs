//! Finds the SPIFFE IDs in a policy that no workload has, and the ID that was probably meant.

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use model::kinds::matches::{SpiffeIdMatch, SpiffeMatchType};
use model::kinds::mesh_identity::{MeshIdentity, MeshIdentityStatus};
use model::kinds::mesh_service::MeshService;
use model::kri::display_name;
use model::labels::{NAMESPACE, SERVICE_ACCOUNT, WORKLOAD};
use model::spiffe::{self, SpiffeId};
use model::{Kind, Resource, VIOLATIONS_MAX, input, registry, shortened};

use super::trust_domains::{NamedId, spiffe_ids};
use crate::policy::Policy;

/// The identities of the workloads of a mesh.
#[derive(Debug)]
pub struct KnownWorkloads {
    /// The trust domains whose workloads are known. `None` on a global control plane, which knows those of all zones.
    domains: Option<BTreeSet<String>>,
    /// The paths of their SPIFFE IDs.
    paths: BTreeSet<String>,
    /// The results of [`Self::correct_typos`], which compares a path with all known ones. While a fleet starts, many policies name
    /// the same missing workloads.
    corrections: Mutex<HashMap<String, Option<String>>>,
}

impl PartialEq for KnownWorkloads {
    fn eq(&self, other: &Self) -> bool {
        (&self.domains, &self.paths) == (&other.domains, &other.paths)
    }
}

/// A SPIFFE ID in a policy that no known workload has. That is normal until the workload is deployed.
#[derive(Debug)]
pub struct UnknownWorkload<'a> {
    /// Its field, such as `spec.rules[0].default.allow[1].spiffeID`.
    pub field: String,
    /// The ID or prefix.
    pub id: &'a SpiffeIdMatch,
    /// A known path that differs from its path only by typos.
    pub nearest_path: Option<String>,
}

impl KnownWorkloads {
    /// The workloads in the trust domains of one zone.
    pub fn in_zone<'a, I: Iterator<Item = &'a Arc<Resource>>>(in_mesh: impl Fn(Kind) -> I) -> Self {
        let statuses = in_mesh(registry::MESH_IDENTITY).filter_map(|it| it.status::<MeshIdentityStatus>());
        let domains = statuses.filter_map(|status| status.trust_domain.clone()).collect();
        Self { domains: Some(domains), ..Self::in_all_zones(in_mesh) }
    }

    /// The workloads that a global control plane knows.
    pub fn in_all_zones<'a, I: Iterator<Item = &'a Arc<Resource>>>(in_mesh: impl Fn(Kind) -> I) -> Self {
        let identities = in_mesh(registry::MESH_IDENTITY).filter_map(|it| it.spec::<MeshIdentity>());
        let templates: BTreeSet<_> = identities.filter_map(|it| it.spiffe_id.as_ref()?.path.as_deref()).collect();
        let mut paths = BTreeSet::new();
        for dataplane in in_mesh(registry::DATAPLANE) {
            paths.extend(default_paths(dataplane).into_iter().flatten());
            let ids = templates.iter().filter_map(|path| spiffe::spiffe_id("any", path, &dataplane.meta.labels).ok());
            paths.extend(ids.map(|id| id.path().to_owned()));
        }
        // A gateway gets its permissions before its first instance joins.
        paths.extend(in_mesh(registry::MESH_GATEWAY).map(|it| format!("/workload/{}", display_name(it))));
        // Zones can share a trust domain, and a zone knows the workloads of others only by their services.
        let services = in_mesh(registry::MESH_SERVICE).filter_map(|it| it.spec::<MeshService>());
        let ids = services.flat_map(|service| &service.identities).filter_map(|it| SpiffeId::parse(&it.value).ok());
        paths.extend(ids.map(|id| id.path().to_owned()));
        Self { domains: None, paths, corrections: Mutex::default() }
    }

    /// Adds a workload, also one of another zone.
    pub fn insert(&mut self, id: &SpiffeId) {
        if let Some(domains) = &mut self.domains {
            domains.insert(id.trust_domain().to_owned());
        }
        self.paths.insert(id.path().to_owned());
        self.corrections = Mutex::default();
    }

    /// The IDs of a policy that are in a known trust domain, match no workload, and are similar to one that does.
    ///
    /// A denied ID needs no similar one: a mistake in an `allow` makes calls fail, but nobody notices one in a `deny`.
    pub fn find_unknown<'a>(&self, policy: &'a Policy) -> Vec<UnknownWorkload<'a>> {
        let unknown = spiffe_ids(policy).filter_map(|NamedId { field, id, is_denied }| {
            let (domain, path) = split_id(&id.value)?;
            let is_checked = self.domains.as_ref().is_none_or(|domains| domains.contains(domain));
            if !is_checked || self.has_path(path, id.kind == SpiffeMatchType::Prefix) {
                return None;
            }
            // An external provider can issue IDs of any other form.
            let is_default = ["/workload/", "/ns/"].iter().any(|start| path.starts_with(start));
            let mut corrections = self.corrections.lock().unwrap_or_else(PoisonError::into_inner);
            let nearest_path = corrections.entry(path.to_owned()).or_insert_with(|| self.correct_typos(path)).clone();
            (is_denied && is_default || nearest_path.is_some()).then_some(UnknownWorkload { field, id, nearest_path })
        });
        unknown.take(VIOLATIONS_MAX).collect()
    }

    fn has_path(&self, path: &str, is_prefix: bool) -> bool {
        if is_prefix { self.paths_under(path).next().is_some() } else { self.paths.contains(path) }
    }

    /// The rest of each path that begins with `prefix`.
    fn paths_under<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a str> {
        self.paths.range(prefix.to_owned()..).map_while(move |path| path.strip_prefix(prefix))
    }

    /// Corrects each segment by itself. As whole texts, the paths of all workloads are similar.
    fn correct_typos(&self, path: &str) -> Option<String> {
        let mut corrected = String::new();
        for segment in path.split('/').skip(1) {
            let parent = format!("{corrected}/");
            let is_known = segment.is_empty()
                || self.has_path(&format!("{parent}{segment}"), false)
                || self.has_path(&format!("{parent}{segment}/"), true);
            let names = self.paths_under(&parent).filter_map(|rest| rest.split('/').next());
            let name = if is_known { segment } else { input::nearest(segment, names)? };
            corrected = format!("{parent}{name}");
        }
        (corrected != path).then_some(corrected)
    }
}

impl UnknownWorkload<'_> {
    /// Whether it would match this identity without its typos.
    pub fn is_typo_of(&self, caller: &SpiffeId) -> bool {
        let is_same_domain = split_id(&self.id.value).is_some_and(|(domain, _)| domain == caller.trust_domain());
        let is_prefix = self.id.kind == SpiffeMatchType::Prefix;
        let matches = |path: &str| if is_prefix { caller.path().starts_with(path) } else { caller.path() == path };
        is_same_domain && self.nearest_path.as_deref().is_some_and(matches)
    }

    /// The end of a message: the nearest path, if there is one.
    pub fn hint(&self) -> String {
        input::did_you_mean(self.nearest_path.as_deref())
    }
}

impl fmt::Display for UnknownWorkload<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&shortened(format!("{} {:?} matches no current proxy{}", self.field, self.id.value, self.hint())))
    }
}

/// The trust domain and the path. Unlike [`SpiffeId::parse`], it accepts prefixes.
fn split_id(id: &str) -> Option<(&str, &str)> {
    let rest = id.strip_prefix("spiffe://")?;
    Some(rest.split_at(rest.find('/')?))
}

/// The paths of its SPIFFE ID on Universal and on Kubernetes.
fn default_paths(dataplane: &Resource) -> [Option<String>; 2] {
    let account = dataplane.label(NAMESPACE).zip(dataplane.label(SERVICE_ACCOUNT));
    [
        dataplane.label(WORKLOAD).map(|workload| format!("/workload/{workload}")),
        account.map(|(namespace, account)| format!("/ns/{namespace}/sa/{account}")),
    ]
}

#[cfg(test)]
mod tests {
    use model::{Key, Meta, Timestamp};
    use serde_json::{Value, json};

    use super::*;

    fn resource(kind: Kind, labels: &[(&str, &str)], spec: Value) -> Resource {
        let labels = labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let meta = Meta { labels, ..Meta::new(Timestamp::UNIX_EPOCH) };
        Resource { key: Key::new(kind, "m", "a"), meta, spec: (kind.codec.decode)(spec).unwrap(), status: None }
    }

    /// The warnings for a permission with one match.
    fn warnings(is_global: bool, list: &str, kind: &str, id: &str) -> String {
        let labels = [(WORKLOAD, "frontend"), (NAMESPACE, "shop"), (SERVICE_ACCOUNT, "web")];
        let status = (registry::MESH_IDENTITY.codec.decode_status)(json!({"trustDomain": "east"})).ok();
        let custom = json!({"spiffeID": {"path": "/apps/{{ .Workload }}"}});
        let identity = Resource { status, ..resource(registry::MESH_IDENTITY, &[], custom) };
        let proxy = resource(registry::DATAPLANE, &labels, json!({"networking": {"address": "192.0.2.1"}}));
        let remote = json!({"identities": [{"type": "SpiffeID", "value": "spiffe://east/workload/remote"}]});
        let mesh = [identity, proxy, resource(registry::MESH_SERVICE, &[], remote)].map(Arc::new);
        let in_mesh = |kind| mesh.iter().filter(move |it| it.key.kind == kind);
        let known = if is_global { KnownWorkloads::in_all_zones(in_mesh) } else { KnownWorkloads::in_zone(in_mesh) };
        let matches = json!([{"spiffeID": {"type": kind, "value": format!("spiffe://{id}")}}]);
        let permission =
            resource(registry::MESH_TRAFFIC_PERMISSION, &[], json!({"rules": [{"default": {list: matches}}]}));
        let policy = Policy::read(&Arc::new(permission)).unwrap();
        known.find_unknown(&policy).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_misspelled_workload_gets_a_warning_with_the_nearest_path() {
        for (is_global, kind, id, nearest) in [
            (false, "Exact", "east/workload/fronted", Some("/workload/frontend")),
            (false, "Exact", "east/worklaod/frontend", Some("/workload/frontend")),
            (false, "Exact", "east/ns/shpo/sa/web", Some("/ns/shop/sa/web")),
            (false, "Exact", "east/apps/fronted", Some("/apps/frontend")),
            (false, "Prefix", "east/ns/shpo/", Some("/ns/shop/")),
            (true, "Exact", "west/workload/fronted", Some("/workload/frontend")),
            (false, "Exact", "west/workload/fronted", None),
            (false, "Exact", "east/workload/frontend", None),
            (false, "Exact", "east/workload/remote", None),
            (false, "Prefix", "east/workload/front", None),
            (false, "Exact", "east/team/custom", None),
            (false, "Exact", "east", None),
        ] {
            for list in ["allow", "deny"] {
                let found = warnings(is_global, list, kind, id);
                assert!(nearest.map_or(found.is_empty(), |path| found.contains(path)), "{id}: {found}");
            }
        }
    }

    #[test]
    fn a_workload_that_does_not_run_yet_is_not_taken_for_a_typo() {
        assert_eq!(warnings(false, "allow", "Exact", "east/ns/shop/sa/cart"), "");
        let expected =
            r#"spec.rules[0].default.deny[0].spiffeID "spiffe://east/ns/shop/sa/cart" matches no current proxy"#;
        assert_eq!(warnings(false, "deny", "Exact", "east/ns/shop/sa/cart"), expected);
    }
}
