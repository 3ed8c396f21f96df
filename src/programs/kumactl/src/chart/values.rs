//! Values of the chart: its own, those of files, and single ones as `--set` takes them.

use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use serde_json::Value;

use super::files::VALUES;
use super::functions::merged;

/// The values of the chart; over them files, then those of flags, then single settings. As with Helm, a list that a user
/// sets replaces the one of the chart, also when only one of its items is set.
pub(super) fn read(files: &[PathBuf], flags: &Value, settings: &[String]) -> Result<Value> {
    let mut given = Value::Object(serde_json::Map::new());
    for file in files {
        let text = text_files::read(file).with_context(|| format!("could not read {}", file.display()))?;
        let over = model::yaml::read_strict(&text).with_context(|| format!("{} is not valid YAML", file.display()))?;
        if !(over.is_object() || over.is_null()) {
            bail!("{}: expected a map of values", file.display());
        }
        if over.is_object() {
            given = merged(given, &over);
        }
    }
    given = merged(given, flags);
    for setting in settings {
        for part in split(setting, ',') {
            set(&mut given, part)?;
        }
    }
    Ok(merged(model::yaml::read(VALUES).context("the default values of the chart are invalid")?, &given))
}

/// Sets `a.b[0]=value`. A text that YAML reads as a number, a boolean or a list is one.
fn set(values: &mut Value, setting: &str) -> Result<()> {
    let Some((path, text)) = setting.split_once('=') else {
        bail!("--set {setting}: expected KEY=VALUE");
    };
    let value = match text.strip_prefix('{').and_then(|text| text.strip_suffix('}')) {
        Some("") => Value::Array(Vec::new()),
        Some(items) => split(items, ',').into_iter().map(scalar).collect(),
        None => scalar(text),
    };
    let mut place = values;
    for key in split(path, '.') {
        let (key, index) = match key.strip_suffix(']').and_then(|key| key.split_once('[')) {
            Some((key, index)) => {
                let index = index.parse::<usize>().ok().filter(|index| *index < INDEX_MAX);
                (key, Some(index.with_context(|| format!("--set {setting}: expected an index in [ ]"))?))
            }
            None => (key, None),
        };
        if !place.is_object() {
            *place = Value::Object(serde_json::Map::new());
        }
        place = &mut place[unescaped(key)];
        if let Some(index) = index {
            let mut items = std::mem::take(place).as_array().cloned().unwrap_or_default();
            items.resize(items.len().max(index + 1), Value::Null);
            *place = items.into();
            place = &mut place[index];
        }
    }
    *place = value;
    Ok(())
}

/// The longest list that `--set` makes.
const INDEX_MAX: usize = 1000;

fn scalar(text: &str) -> Value {
    let text = unescaped(text);
    match text.as_str() {
        "true" => true.into(),
        "false" => false.into(),
        "null" => Value::Null,
        _ => match text.parse::<i64>() {
            // Others, such as 007, are texts.
            Ok(number) if number.to_string() == text => number.into(),
            _ => text.into(),
        },
    }
}

/// Splits at a character, but neither after a backslash nor inside of braces. Backslashes are kept.
fn split(text: &str, at: char) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut start = 0;
    let mut is_escaped = false;
    let mut depth = 0_usize;
    for (i, c) in text.char_indices() {
        match c {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '{' => depth += 1,
            '}' => depth = depth.saturating_sub(1),
            _ if c == at && depth == 0 => {
                parts.push(&text[start..i]);
                start = i + c.len_utf8();
            }
            _ => {}
        }
    }
    parts.push(&text[start..]);
    parts
}

fn unescaped(text: &str) -> String {
    let mut escaped = false;
    text.chars()
        .filter(|c| {
            escaped = *c == '\\' && !escaped;
            !escaped
        })
        .collect()
}
