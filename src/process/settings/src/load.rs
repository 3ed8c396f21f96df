//! Reads the settings from the configuration file and the environment.

use std::path::Path;

use serde_json::Value;

use crate::error::SettingsError;
use crate::tree::SettingsTree;
use crate::warnings;

/// Reads the file, if there is one, then the environment, and gives `check` the result. Returns what `check` makes of it,
/// and warnings for the operator, such as unknown keys in the file. `variable` returns the value of a variable.
///
/// # Errors
/// [`SettingsError`], also the one of `check`, with the name of the file.
pub fn load<T>(
    file: Option<&Path>,
    variable: &dyn Fn(&str) -> Option<String>,
    check: impl FnOnce(SettingsTree) -> Result<T, SettingsError>,
) -> Result<(T, Vec<String>), SettingsError> {
    let mut tree = SettingsTree::defaults();
    let finish = |mut tree: SettingsTree, mut found: Vec<String>| {
        tree.overlay_env(variable)?;
        found.extend(warnings::without_effect(&tree));
        check(tree).map(|checked| (checked, found))
    };
    let Some(path) = file else { return finish(tree, Vec::new()) };
    let name = path.display().to_string();
    let text = std::fs::read_to_string(path).map_err(|_| SettingsError::NoFile(name.clone()))?;
    let in_file = |cause: &dyn std::fmt::Display| SettingsError::File { file: name.clone(), cause: cause.to_string() };
    let document = read(&text).map_err(|e| in_file(&e))?;
    let unknown = tree.overlay(&document).map_err(|e| in_file(&e))?;
    let mut found: Vec<_> =
        unknown.iter().map(|key| format!("unknown key {key} in {name}{}", warnings::key_hint(key))).collect();
    found.extend(
        model::yaml::read_strict(&text).err().map(|duplicate| format!("{name}: {duplicate}; the last value is used")),
    );
    finish(tree, found).map_err(|e| in_file(&e))
}

fn read(text: &str) -> Result<Value, model::yaml::BadYaml> {
    if text.trim().is_empty() { Ok(Value::Null) } else { model::yaml::read(text) }
}
