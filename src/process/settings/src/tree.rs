//! The effective configuration as one JSON document: defaults, then the file, then the environment.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use model::go::boolean;
use model::kinds::duration::GoDuration;
use serde_json::{Map, Value};

use crate::error::SettingsError;
use crate::keys;
use crate::setting::{Entry, Holds, Setting, SettingValue};
use crate::table::{OTHER_SPELLINGS, entries};

/// The configuration. It has every key, each with a value of the right type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingsTree {
    values: Value,
    /// The keys that the file or the environment sets.
    configured: BTreeSet<&'static str>,
}

/// Replaces a secret in the output.
const MASK: &str = "*****";

impl SettingsTree {
    /// The defaults of the table.
    pub fn defaults() -> &'static Self {
        static DEFAULTS: LazyLock<SettingsTree> = LazyLock::new(SettingsTree::build_defaults);
        &DEFAULTS
    }

    fn build_defaults() -> Self {
        let mut tree = Self { values: Value::Object(Map::new()), configured: BTreeSet::new() };
        for entry in entries() {
            let value = match entry.holds {
                Holds::Text(text) => Value::from(text),
                Holds::Flag(flag) => Value::from(flag),
                Holds::Number { default, .. } => Value::from(default),
                Holds::Time(text) => {
                    Value::from(text.parse::<GoDuration>().map_or_else(|_| text.to_owned(), |d| d.to_string()))
                }
                Holds::List(items) => Value::from(items.to_vec()),
                Holds::Map(pairs) => pairs.iter().map(|(k, v)| ((*k).to_owned(), Value::from(*v))).collect(),
                Holds::Structs(json) => serde_json::from_str(json).unwrap_or(Value::Null),
            };
            tree.set_json(entry.path, value);
        }
        tree
    }

    /// Changes a setting as the file or the environment does.
    pub(crate) fn configure(&mut self, entry: &Entry, value: Value) {
        self.set_json(entry.path, value);
        self.configured.insert(entry.path);
    }

    /// Applies the environment; `variable` returns the value of a variable.
    ///
    /// # Errors
    /// If a value cannot be parsed.
    pub(crate) fn overlay_env(&mut self, variable: &dyn Fn(&str) -> Option<String>) -> Result<(), SettingsError> {
        for entry in entries().filter(|entry| !entry.env.is_empty()) {
            let name = format!("KUMA_{}", entry.env);
            let other = OTHER_SPELLINGS.iter().find(|(env, _)| *env == entry.env).map(|(_, other)| {
                if other.starts_with("kuma_") { (*other).to_owned() } else { format!("KUMA_{other}") }
            });
            let Some(text) = variable(&name).or_else(|| other.and_then(|other| variable(&other))) else { continue };
            self.configure(entry, from_env(entry, &name, &text)?);
        }
        Ok(())
    }

    /// The configuration without secrets, for the log and the API.
    pub fn masked(&self) -> Value {
        let mut tree = self.clone();
        tree.set(keys::POSTGRES_PASSWORD, MASK);
        for token in [keys::ZONE_KDS_AUTH_TOKEN_INLINE, keys::ZONE_JOIN_TOKEN, keys::OIDC_CLIENT_SECRET] {
            if !tree.get(token).is_empty() {
                tree.set(token, MASK);
            }
        }
        // The path of a webhook is its credential.
        for setting in
            [keys::NOTIFICATIONS_ALERTMANAGER_URLS, keys::NOTIFICATIONS_WEBHOOK_URLS, keys::NOTIFICATIONS_SLACK_URLS]
        {
            if let Some(Value::Array(urls)) = tree.json_mut(setting.path()) {
                urls.fill(Value::from(MASK));
            }
        }
        for setting in [keys::USER_TOKEN_PUBLIC_KEYS, keys::DP_TOKEN_PUBLIC_KEYS, keys::ZONE_TOKEN_PUBLIC_KEYS] {
            if let Some(Value::Array(public_keys)) = tree.json_mut(setting.path()) {
                let fields = public_keys.iter_mut().filter_map(Value::as_object_mut).flatten();
                fields
                    .filter(|(name, _)| name.eq_ignore_ascii_case("key"))
                    .for_each(|(_, key)| *key = Value::from(MASK));
            }
        }
        if let Some(Value::Object(variables)) = tree.json_mut(keys::SIDECAR_ENV_VARS.path()) {
            variables.values_mut().for_each(|value| *value = Value::from(MASK));
        }
        mask_credentials(&mut tree.values);
        tree.values
    }

    /// Whether the file or the environment sets a key, even if to its default.
    pub fn is_configured(&self, path: &str) -> bool {
        self.configured.contains(path)
    }

    /// Parses the value of a key, written as in its environment variable.
    ///
    /// # Errors
    /// If the key is unknown, or the value cannot be parsed.
    pub fn parse(path: &str, text: &str) -> Result<Value, SettingsError> {
        let entry = entries().find(|entry| entry.path == path);
        from_env(entry.ok_or_else(|| SettingsError::Invalid(format!("unknown key {path}")))?, path, text)
    }

    /// The value of a setting.
    pub fn get<T: SettingValue + ?Sized>(&self, key: Setting<T>) -> T::Output<'_> {
        T::read(self.json(key.path()))
    }

    /// Whether the type of a number or duration can hold its value. See [`SettingValue`].
    pub fn is_in_range<T>(&self, key: Setting<T>) -> bool {
        key.entry.check_range(self.json(key.path())).is_none()
    }

    /// Changes a setting. It does not count as configured.
    pub fn set<'a, T: SettingValue + ?Sized>(&mut self, key: Setting<T>, value: T::Output<'a>)
    where
        T::Output<'a>: Into<Value>,
    {
        self.set_json(key.path(), value.into());
    }

    /// Changes a setting whose path is only known at run time.
    pub fn set_json(&mut self, path: &str, value: Value) {
        let mut at = &mut self.values;
        for segment in path.split('.') {
            if !at.is_object() {
                *at = Value::Object(Map::new());
            }
            at = &mut at[segment];
        }
        *at = value;
    }

    /// A section or a setting, as JSON.
    pub fn json(&self, path: &str) -> &Value {
        let found = path.split('.').try_fold(&self.values, |at, segment| at.get(segment));
        debug_assert!(found.is_some(), "the table has no key {path}");
        found.unwrap_or(&Value::Null)
    }

    fn json_mut(&mut self, path: &str) -> Option<&mut Value> {
        path.split('.').try_fold(&mut self.values, |at, segment| at.get_mut(segment))
    }
}

/// Masks private keys, and the user and password of URLs, in whichever setting they are.
fn mask_credentials(value: &mut Value) {
    match value {
        Value::String(text) if text.contains("PRIVATE KEY") => MASK.clone_into(text),
        Value::String(text) => {
            if let Some((scheme, (_, host))) =
                text.split_once("://").and_then(|(scheme, rest)| Some((scheme, rest.rsplit_once('@')?)))
            {
                *text = format!("{scheme}://{MASK}@{host}");
            }
        }
        Value::Array(items) => items.iter_mut().for_each(mask_credentials),
        Value::Object(fields) => fields.values_mut().for_each(mask_credentials),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn from_env(entry: &Entry, name: &str, text: &str) -> Result<Value, SettingsError> {
    let bad = |to: &'static str| SettingsError::Environment { variable: name.to_owned(), text: text.to_owned(), to };
    let split = || text.split(',').map(str::trim).filter(|item| !item.is_empty());
    Ok(match entry.holds {
        Holds::Text(_) => Value::from(text),
        Holds::Flag(_) => Value::from(boolean::parse(text).ok_or_else(|| bad("bool"))?),
        Holds::Number { .. } => Value::from(text.parse::<i64>().map_err(|_| bad("int"))?),
        Holds::Time(_) => Value::from(text.parse::<GoDuration>().map_err(|_| bad("time.Duration"))?.to_string()),
        Holds::List(_) => split().map(Value::from).collect(),
        Holds::Map(_) => {
            let pairs = split().map(|pair| pair.split_once(':').map(|(k, v)| (k.to_owned(), Value::from(v))));
            Value::Object(pairs.collect::<Option<_>>().ok_or_else(|| bad("map[string]string"))?)
        }
        Holds::Structs(_) => return Err(bad("list of structures")),
    })
}
