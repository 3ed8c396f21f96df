//! The functions of Helm that the chart uses, over JSON values.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};

/// A function of templates. Its errors are shown to whoever renders the chart.
pub(super) type Function = fn(&[Value]) -> Result<Value, String>;

/// All functions that need nothing but their arguments.
pub(super) const FUNCTIONS: &[(&str, Function)] = &[
    ("append", append),
    ("contains", |args| Ok(text(at(args, 1)).contains(&text(at(args, 0))).into())),
    ("deepCopy", |args| Ok(at(args, 0).clone())),
    ("default", |args| Ok(if is_empty(at(args, 1)) { at(args, 0) } else { at(args, 1) }.clone())),
    ("dict", dict),
    ("fail", |args| Err(text(at(args, 0)))),
    ("fromYaml", from_yaml),
    ("fromYamlArray", from_yaml),
    ("has", |args| Ok(items(at(args, 1)).contains(at(args, 0)).into())),
    ("hasPrefix", |args| Ok(text(at(args, 1)).starts_with(&text(at(args, 0))).into())),
    ("int", |args| Ok(number(at(args, 0)).into())),
    ("kindIs", |args| match text(at(args, 0)).as_str() {
        "map" => Ok(at(args, 1).is_object().into()),
        "slice" => Ok(at(args, 1).is_array().into()),
        "invalid" => Ok(at(args, 1).is_null().into()),
        other => Err(format!("kindIs: {other} is not supported")),
    }),
    ("list", |args| Ok(args.into())),
    // As with `helm template`, no cluster is asked.
    ("lookup", |_| Ok(json!({}))),
    ("lower", |args| Ok(text(at(args, 0)).to_lowercase().into())),
    ("mergeOverwrite", |args| Ok(args.iter().skip(1).fold(at(args, 0).clone(), merged))),
    ("nindent", nindent),
    ("quote", |args| Ok(if at(args, 0).is_null() { "".into() } else { json!(text(at(args, 0))).to_string().into() })),
    ("sha256sum", |args| Ok(hex(&Sha256::digest(text(at(args, 0)))).into())),
    ("ternary", |args| Ok(if at(args, 2) == true { at(args, 0) } else { at(args, 1) }.clone())),
    ("toJson", |args| Ok(at(args, 0).to_string().into())),
    ("toYaml", |args| Ok(model::yaml::to_string(at(args, 0)).trim_end().into())),
    ("trimSuffix", |args| {
        let suffix = text(at(args, 0));
        let text = text(at(args, 1));
        Ok(text.strip_suffix(&suffix).unwrap_or(&text).into())
    }),
    ("trunc", |args| {
        let length = usize::try_from(number(at(args, 0))).unwrap_or_default();
        Ok(text(at(args, 1)).chars().take(length).collect::<String>().into())
    }),
    ("until", |args| Ok((0..number(at(args, 0))).collect())),
];

/// The value over which another one is laid: objects key by key, all else whole.
pub(super) fn merged(mut below: Value, over: &Value) -> Value {
    match (&mut below, over) {
        (Value::Object(fields), Value::Object(over)) => {
            for (key, value) in over {
                let field = fields.remove(key).unwrap_or_default();
                fields.insert(key.clone(), merged(field, value));
            }
            below
        }
        _ => over.clone(),
    }
}

/// An argument; `null` when it is missing.
fn at(args: &[Value], position: usize) -> &Value {
    args.get(position).unwrap_or(&Value::Null)
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// What Go's templates take for false.
fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::Bool(true) => false,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn number(value: &Value) -> i64 {
    value.as_i64().or_else(|| text(value).parse().ok()).unwrap_or_default()
}

fn append(args: &[Value]) -> Result<Value, String> {
    let mut items = items(at(args, 0)).to_vec();
    items.push(at(args, 1).clone());
    Ok(items.into())
}

fn dict(args: &[Value]) -> Result<Value, String> {
    let pair = |pair: &[Value]| (text(at(pair, 0)), at(pair, 1).clone());
    Ok(Value::Object(args.chunks(2).map(pair).collect::<Map<_, _>>()))
}

fn from_yaml(args: &[Value]) -> Result<Value, String> {
    model::yaml::read(&text(at(args, 0))).map_err(|error| error.to_string())
}

fn nindent(args: &[Value]) -> Result<Value, String> {
    let indent = " ".repeat(usize::try_from(number(at(args, 0))).unwrap_or_default());
    let text = text(at(args, 1));
    Ok(format!("\n{indent}{}", text.replace('\n', &format!("\n{indent}"))).into())
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// JSON as the template language has it.
pub(super) fn to_template(value: &Value) -> gotmpl::Value {
    match value {
        Value::Null => gotmpl::Value::Nil,
        Value::Bool(value) => gotmpl::Value::Bool(*value),
        Value::Number(number) => match number.as_i64() {
            Some(number) => gotmpl::Value::Int(number),
            None => gotmpl::Value::Float(number.as_f64().unwrap_or_default()),
        },
        Value::String(text) => gotmpl::Value::String(text.as_str().into()),
        Value::Array(items) => gotmpl::Value::List(items.iter().map(to_template).collect()),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(key, value)| (key.as_str().into(), to_template(value)));
            gotmpl::Value::Map(fields.collect::<BTreeMap<_, _>>().into())
        }
    }
}

/// And back. Functions have no JSON: the chart passes none.
pub(super) fn from_template(value: &gotmpl::Value) -> Value {
    match value {
        gotmpl::Value::Bool(value) => (*value).into(),
        gotmpl::Value::Int(number) => (*number).into(),
        gotmpl::Value::Uint(number) => (*number).into(),
        gotmpl::Value::Float(number) => (*number).into(),
        gotmpl::Value::String(text) => (**text).into(),
        gotmpl::Value::List(items) => items.iter().map(from_template).collect(),
        gotmpl::Value::Map(fields) => {
            Value::Object(fields.iter().map(|(key, value)| (key.to_string(), from_template(value))).collect())
        }
        gotmpl::Value::Nil | gotmpl::Value::Function(_) => Value::Null,
    }
}
