//! Decodes and validates the documents of a Kuma control plane, from whichever source.

use std::collections::BTreeMap;

use model::document::Submission;
use model::kinds::config::CLUSTER_ID;
use model::registry::{self, CONFIG, DATAPLANE, MESH_INSIGHT};
use model::{DecodeError, Document, Key, Kind, Meta, Resource, Timestamp, Violations, input};
use serde_json::{Value, json};
use settings::keys;
use store::{Revision, State};

use super::report::ImportReport;

const REMEDY: &str = "Change or delete the resource where it was created";

/// What was read from Kuma.
#[derive(Debug, Default)]
pub(crate) struct KumaData {
    resources: BTreeMap<Key, Resource>,
    /// Its settings. Only its API has them.
    pub(crate) config: Option<Value>,
    pub(crate) report: ImportReport,
}

impl KumaData {
    /// Adds a resource in the form of the REST API, and reports what is wrong with it.
    pub(crate) fn add(&mut self, document: Value) {
        let [type_name, mesh, name] =
            ["type", "mesh", "name"].map(|field| document[field].as_str().unwrap_or_default());
        let Some(kind) = registry::by_name(type_name) else {
            if !type_name.ends_with("Insight") {
                let message = format!("type: unknown type {type_name:?}{}. {REMEDY}", input::kind_hint(type_name));
                self.report.error(format!("{type_name}/{mesh}/{name}"), message);
            }
            return;
        };
        // MeshInsights are computed on request. Other Configs describe the replicas of the source.
        if kind == MESH_INSIGHT || kind == CONFIG && name != CLUSTER_ID {
            return;
        }
        let key = Key::new(kind, mesh, name);
        let mut violations = if kind.read_only { Violations::new() } else { input::unknown_fields(kind, &document) };
        // Proxies may still register such Dataplanes. In a policy, an ignored field could open access.
        if kind == DATAPLANE {
            for violation in std::mem::take(&mut violations.0) {
                self.report.difference(&key, format!("{}: {}", violation.field, violation.message));
            }
        }
        match decode(&key, document) {
            Ok(resource) => {
                violations.append(validate(&resource));
                self.resources.insert(key.clone(), resource);
            }
            Err(DecodeError::Invalid(found)) => violations.append(found),
            Err(DecodeError::Malformed(why)) => self.report.error(&key, format!("{why}. {REMEDY}")),
        }
        for violation in violations.0 {
            self.report.error(&key, format!("{}: {}. {REMEDY}", violation.field, violation.message));
        }
    }

    /// Adds the cluster ID, which the API shows only in its index.
    pub(crate) fn set_cluster_id(&mut self, id: &str) {
        if !id.is_empty() {
            self.add(json!({"type": CONFIG.name, "name": CLUSTER_ID, "config": id}));
        }
    }

    /// The resources at the first revision. Insights of proxies that left while they were read are left out.
    pub(crate) fn state(&self) -> State {
        let is_orphan = |key: &Key| {
            key.kind == registry::DATAPLANE_INSIGHT
                && !self.resources.contains_key(&Key { kind: DATAPLANE, ..key.clone() })
        };
        State::restore(Revision(1), self.resources.values().filter(|it| !is_orphan(&it.key)).cloned())
    }

    /// A setting of Kuma, by its path.
    pub(crate) fn setting(&self, path: &str) -> Option<&Value> {
        path.split('.').try_fold(self.config.as_ref()?, |section, key| section.get(key))
    }

    /// Whether the source is a global control plane; `None` if its settings are unknown.
    pub(super) fn is_global(&self) -> Option<bool> {
        Some(self.setting(keys::MODE.path())? == "global")
    }

    /// Whether the resources are objects in a Kubernetes cluster.
    pub(crate) fn is_on_kubernetes(&self) -> bool {
        match self.setting(keys::STORE_TYPE.path()) {
            Some(store) => store == "kubernetes",
            None => self.resources.values().any(|it| {
                it.label(model::labels::NAMESPACE)
                    .is_some_and(|namespace| it.key.name.ends_with(&format!(".{namespace}")))
            }),
        }
    }
}

fn decode(key: &Key, mut document: Value) -> Result<Resource, DecodeError> {
    let kind: Kind = key.kind;
    // The older of two services or policies wins, so the times are kept.
    let [creation_time, modification_time] = ["creationTime", "modificationTime"]
        .map(|field| document[field].as_str().and_then(|time| time.parse::<Timestamp>().ok()).unwrap_or_default());
    let status = document.get_mut("status").map(Value::take).filter(|status| kind.has_status && !status.is_null());
    let Submission { labels, spec, .. } = Submission::read(kind, document)?;
    let meta = Meta { labels, creation_time, modification_time, version: 1, owner: None };
    Ok(Resource { key: key.clone(), meta, spec, status: status.map(kind.codec.decode_status).transpose()? })
}

fn validate(Resource { key, meta, spec, .. }: &Resource) -> Violations {
    xds::validate_resource(key.kind, &Document { mesh: &key.mesh, name: &key.name, labels: &meta.labels, spec })
}
