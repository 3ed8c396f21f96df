//! Applies the configuration file. Keys match in any case, and each value is read as the type of its setting.

use model::input::Successors;
use model::kinds::duration::GoDuration;
use model::schema::{self, Schema};
use model::yaml::{BadYaml, Node};
use serde_json::Value;

use crate::setting::{Entry, Holds};
use crate::table::entries;
use crate::tree::SettingsTree;
use crate::warnings;

/// The texts that Kuma's own files leave empty. They do the same with `defaults.restrictOutbound`.
const OPTIONAL_TEXTS: Successors = Successors(&[("*File *Path *tlsMaxVersion *Address *certDir", "")]);

/// Applies the section or setting at a path. `warnings` gets the keys of Kuma 2.x.
///
/// # Errors
/// For an unknown key, one that is set twice, and a value that does not fit.
pub(crate) fn apply(
    tree: &mut SettingsTree,
    path: &str,
    node: &Node,
    warnings: &mut Vec<BadYaml>,
) -> Result<(), BadYaml> {
    let refuse = |message: &str| Err(BadYaml::new(node.line(), format!("{path:.200}: {message}")));
    if let Some(entry) = entries().find(|entry| entry.path.eq_ignore_ascii_case(path)) {
        return match read_value(entry, node)? {
            Some(_) if tree.is_configured(entry.path) => refuse("is set twice: remove one"),
            value => {
                value.into_iter().for_each(|value| tree.configure(entry, value));
                Ok(())
            }
        };
    }
    let prefix = if path.is_empty() { String::new() } else { format!("{path}.") };
    let is_section = entries().any(|it| it.path.get(..prefix.len()).is_some_and(|it| it.eq_ignore_ascii_case(&prefix)));
    match node.fields() {
        _ if !is_section && warnings::is_removed(path) => {
            warnings.push(BadYaml::new(node.line(), format!("{path} has no effect{}", warnings::key_hint(path))));
            Ok(())
        }
        _ if !is_section => refuse(&format!("unknown field{}: correct or remove it", warnings::key_hint(path))),
        Some(fields) => fields.iter().try_for_each(|(key, it)| apply(tree, &format!("{prefix}{key}"), it, warnings)),
        None if node.is_null() => Ok(()),
        None => refuse("expected a section, with its settings in the lines below"),
    }
}

/// `None` for an empty value that means the same as the default. Errors quote no value that could be a secret.
fn read_value(entry: &Entry, node: &Node) -> Result<Option<Value>, BadYaml> {
    let refuse = |message: &str| BadYaml::new(node.line(), format!("{}: {message}", entry.path));
    let expect = |what: &str| refuse(&format!("expected {what}, got {:?}", node.text().unwrap_or("a list or a map")));
    let value = match entry.holds {
        Holds::List([]) | Holds::Map([]) | Holds::Structs(_) if node.is_null() => return Ok(None),
        Holds::Text("") if node.is_null() && OPTIONAL_TEXTS.find(entry.path).is_some() => return Ok(None),
        _ if node.is_null() && entry.path == "defaults.restrictOutbound" => return Ok(None),
        _ if node.is_null() => Err(refuse("has no value: set one, or remove the key to get the default")),
        Holds::Text(_) => node.text().map(Value::from).ok_or_else(|| expect("a text")),
        Holds::Flag(_) => {
            let flag = node.to_json(Schema::any())?.as_bool().or(node.text().and_then(|text| text.parse().ok()));
            flag.map(Value::from).ok_or_else(|| expect("true or false"))
        }
        Holds::Number { .. } => {
            let number = node.to_json(Schema::any()).map_err(|it| refuse(it.message.trim_start_matches(": ")))?;
            let whole = number.as_i64().or(node.text().and_then(|text| text.parse().ok()));
            whole.map(Value::from).ok_or_else(|| expect("a whole number"))
        }
        Holds::Time(_) => {
            let duration = node.text().and_then(|text| text.parse::<GoDuration>().ok());
            duration
                .map(|it| it.to_string().into())
                .ok_or_else(|| expect("a duration with a unit, such as 30s or 1h30m"))
        }
        Holds::List(_) => {
            let texts = node.items().and_then(|items| items.iter().map(Node::text).collect());
            texts.ok_or_else(|| refuse("expected a list of texts, such as [a, b]"))
        }
        Holds::Map(_) => {
            let pairs = node.fields().and_then(|all| all.iter().map(|(key, it)| Some((&**key, it.text()?))).collect());
            pairs.ok_or_else(|| refuse("expected a map of texts, such as {a: b}"))
        }
        Holds::Structs(_) => {
            let texts = ["kid", "mesh"].map(|name| (name, schema::string()));
            Ok(node.to_json(&schema::array(schema::object(texts)))?)
        }
    };
    value.map(Some)
}
