//! The settings that a Raft group stores, because its replicas must agree on them.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use model::Key;
use model::kinds::config::Record;
use model::kinds::secret::{ENVOY_ADMIN_CA, INTER_CP_CA};
use model::registry::{GLOBAL_SECRET, ZONE, ZONE_INSIGHT};
use serde_json::Value;
use settings::{SettingsTree, keys};
use store::{Revision, State, Txn};

use super::load::checked;
use super::typed::{Mode, Settings};

const MODE: &str = keys::MODE.path();
const ZONE_NAME: &str = keys::ZONE_NAME.path();

/// These decide what the leader writes to the store, so a leader with other values would undo the work of the former one.
///
/// Settings that relax security do not belong here: they must end when they are removed from the configuration.
const PATHS: [&str; 11] = [
    MODE,
    ZONE_NAME,
    keys::ZONE_GLOBAL_ADDRESS.path(),
    keys::IPAM_MESH_SERVICE_CIDR.path(),
    keys::IPAM_MESH_EXTERNAL_SERVICE_CIDR.path(),
    keys::IPAM_MESH_MULTI_ZONE_SERVICE_CIDR.path(),
    keys::LABEL_PROPAGATION_ENABLED.path(),
    keys::LABEL_PROPAGATION_ALLOWED_LABEL_KEYS.path(),
    keys::DEFAULTS_SKIP_MESH_CREATION.path(),
    keys::DEFAULTS_SKIP_HOSTNAME_GENERATORS.path(),
    keys::DEFAULTS_SKIP_TENANT_RESOURCES.path(),
];

const UNREADABLE: &str = "could not read the settings of the group";

/// The stored values, by the path of their setting. Those that only a newer version knows are kept, and have no effect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GroupSettings(pub(crate) BTreeMap<String, Value>);

impl GroupSettings {
    /// The name of the `Config` that holds them as JSON.
    pub(crate) const NAME: &str = "group-settings";

    pub(crate) const RECORD: Record<BTreeMap<String, Value>> = Record::fixed(Self::NAME);

    pub(crate) fn parse(json: &str) -> Result<Self> {
        serde_json::from_str(json).map(Self).context(UNREADABLE)
    }

    pub(crate) fn read(state: &State) -> Result<Self> {
        Ok(Self(state.try_record(&Self::RECORD).context(UNREADABLE)?.unwrap_or_default()))
    }

    /// Stores the values, unless somebody has changed them since `state`.
    pub(crate) fn txn(&self, state: &State) -> Result<Txn> {
        Ok(Txn::new().require_as_in(state, Self::RECORD.key()).put_record(&Self::RECORD, &self.0)?)
    }

    /// Whether a configuration sets any of them, and so could contradict a group.
    pub(crate) fn are_configured(tree: &SettingsTree) -> bool {
        PATHS.iter().any(|path| tree.is_configured(path))
    }

    /// The stored values that differ from those in `tree`.
    pub(crate) fn differences(&self, tree: &SettingsTree) -> Vec<(&'static str, &Value)> {
        let stored = PATHS.into_iter().filter_map(|path| Some((path, self.0.get(path)?)));
        stored.filter(|(path, value)| tree.json(path) != *value).collect()
    }

    /// Fails if the file or the environment of a replica sets another value. Defaults contradict nothing.
    pub(crate) fn check(&self, tree: &SettingsTree) -> Result<()> {
        let mut values = Vec::new();
        let mut assignments = Vec::new();
        for (path, stored) in self.differences(tree).into_iter().filter(|(path, _)| tree.is_configured(path)) {
            values.push(format!("{path} is {} here, but {stored} in the group", tree.json(path)));
            assignments.push(match tree.json(path) {
                Value::String(text) => format!("{path}={text}"),
                Value::Array(items) => {
                    format!("{path}={}", Vec::from_iter(items.iter().filter_map(Value::as_str)).join(","))
                }
                other => format!("{path}={other}"),
            });
        }
        ensure!(
            values.is_empty(),
            "this replica contradicts its group: {}. To use the values of the group, remove these settings from the \
             configuration file and the environment. To change the group, run `kumactl raft set --restart {}` while it \
             is running. To create another group, use an empty data directory",
            values.join("; "),
            assignments.join(" "),
        );
        Ok(())
    }

    /// The settings of a replica with these values.
    pub(crate) fn applied_to(&self, tree: &SettingsTree) -> Result<Settings> {
        let mut applied = tree.clone();
        for (path, value) in self.differences(tree) {
            applied.set_json(path, value.clone());
        }
        Ok(checked(applied)?)
    }

    /// Adds the values that are not stored yet. A new group takes all of them from its first replica. A group of an older
    /// version takes no defaults, because its other replicas may be configured with other values.
    pub(crate) fn completed(mut self, tree: &SettingsTree, state: &State) -> Self {
        // Zones have connected to it. A replica in another mode would delete them, so its configuration does not count.
        if state.list_kind(ZONE).any(|zone| state.get(&Key::global(ZONE_INSIGHT, &zone.key.name)).is_some()) {
            self.0.entry(MODE.to_owned()).or_insert_with(|| "global".into());
        }
        let is_new = state.revision() == Revision(0);
        let own = PATHS.into_iter().filter(|path| is_new || tree.is_configured(path));
        for (path, value) in own.map(|path| (path, tree.json(path).clone())).chain(inferred(state)) {
            self.0.entry(path.to_owned()).or_insert(value);
        }
        self
    }

    /// Makes the changes of an operator, if a replica with the settings `tree` can start with them.
    pub(crate) fn changed(
        mut self,
        changes: &BTreeMap<String, String>,
        tree: &SettingsTree,
        state: &State,
    ) -> Result<Self> {
        for (path, text) in changes {
            ensure!(PATHS.contains(&path.as_str()), "{path}: expected one of {}", PATHS.join(", "));
            self.0.insert(path.clone(), SettingsTree::parse(path, text)?);
        }
        let settings = self.applied_to(tree)?;
        settings.controllers()?;
        let becomes_zone = tree.is_global() && settings.mode != Mode::Global;
        ensure!(
            !becomes_zone || state.count(ZONE) == 0,
            "mode: this global control plane has Zones, which a zone would delete. Delete them first"
        );
        Ok(self)
    }
}

/// The mode and the zone name, as far as the resources show them. A zone has one Zone, and an authority for Envoy's admin API.
fn inferred(state: &State) -> Vec<(&'static str, Value)> {
    let has = |secret: &str| state.get(&Key::global(GLOBAL_SECRET, secret)).is_some();
    let zones: Vec<_> = state.list_kind(ZONE).collect();
    match (zones.as_slice(), has(ENVOY_ADMIN_CA)) {
        ([], false) if has(INTER_CP_CA) => vec![(MODE, "global".into())],
        ([zone], true) => vec![(MODE, "zone".into()), (ZONE_NAME, zone.key.name.to_string().into())],
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use model::{Kind, Labels, Spec};
    use serde_json::json;

    use super::*;
    use crate::settings::load;

    fn tree(variables: &[(&str, &str)]) -> SettingsTree {
        let variable = |name: &str| variables.iter().find(|(n, _)| *n == name).map(|(_, v)| (*v).to_owned());
        load(None, &variable).unwrap().settings.tree
    }

    fn state(resources: &[(Kind, &str)]) -> State {
        let mut state = State::new();
        for (kind, name) in resources {
            let txn = Txn::new().put(Key::global(*kind, name), Labels::new(), Spec::from_typed(json!({})).unwrap());
            state.apply(&txn, clock::now(), 1).unwrap();
        }
        state
    }

    fn global() -> GroupSettings {
        GroupSettings::default().completed(&tree(&[("KUMA_MODE", "global")]), &State::new())
    }

    #[test]
    fn a_default_contradicts_the_group_only_if_it_is_configured() {
        global().check(&tree(&[])).unwrap();
        assert_eq!(global().applied_to(&tree(&[])).unwrap().mode, Mode::Global);
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "Mode: zone").unwrap();
        for tree in [tree(&[("KUMA_MODE", "zone")]), load(Some(file.path()), &|_| None).unwrap().settings.tree] {
            let error = global().check(&tree).unwrap_err().to_string();
            assert!(error.contains(r#"mode is "zone" here, but "global" in the group"#), "{error}");
            assert!(error.contains("`kumactl raft set --restart mode=zone`"), "{error}");
        }
    }

    #[test]
    fn an_older_group_stores_what_is_configured_or_evident_and_no_defaults() {
        let zone = state(&[(ZONE, "east"), (GLOBAL_SECRET, "envoy-admin-ca")]);
        for (state, variables, expected) in [
            (&zone, vec![], json!({MODE: "zone", ZONE_NAME: "east"})),
            (&zone, vec![("KUMA_MULTIZONE_ZONE_NAME", "west")], json!({MODE: "zone", ZONE_NAME: "west"})),
            (&state(&[(ZONE, "east"), (ZONE_INSIGHT, "east")]), vec![("KUMA_MODE", "zone")], json!({MODE: "global"})),
            (&state(&[(GLOBAL_SECRET, "inter-cp-ca")]), vec![], json!({MODE: "global"})),
            (&state(&[(ZONE, "east")]), vec![], json!({})),
        ] {
            assert_eq!(json!(GroupSettings::default().completed(&tree(&variables), state).0), expected);
        }
    }

    #[test]
    fn changes_that_would_break_the_group_are_refused() {
        let tree = tree(&[("KUMA_MODE", "global")]);
        let state = state(&[(ZONE, "east")]);
        for (path, text, expected) in [
            ("mode", "zone", "has Zones"),
            ("mode", "other", "mode must be zone or global"),
            ("dpServer.port", "1", "expected one of mode, "),
            ("ipam.meshService.cidr", "241", "meshService.cidr must be a CIDR"),
            ("defaults.skipMeshCreation", "perhaps", "bool"),
        ] {
            let error = global().changed(&[(path.to_owned(), text.to_owned())].into(), &tree, &state).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }
}
