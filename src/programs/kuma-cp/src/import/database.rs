//! Reads Kuma's PostgreSQL database.

use anyhow::{Context, Result};
use model::{Form, registry};
use serde_json::{Value, json};

use crate::adoption::KumaData;
use crate::settings::Settings;

/// Reads one snapshot of the database in `store.postgres`.
///
/// # Errors
/// If it cannot be reached, or is not that of Kuma 3.0.
pub(super) async fn read(settings: &Settings) -> Result<KumaData> {
    let mut data = KumaData::default();
    for row in postgres_store::read_rows(&crate::settings::postgres(&settings.tree)?).await? {
        let parse = |text: &str| {
            let parsed = serde_json::from_str::<Value>(if text.is_empty() { "null" } else { text });
            parsed.with_context(|| format!("{}/{}/{} is not JSON", row.kind, row.mesh, row.name))
        };
        let mut document = json!({
            "type": row.kind, "mesh": row.mesh, "name": row.name,
            "creationTime": row.creation_time.to_string(), "modificationTime": row.modification_time.to_string(),
        });
        if let labels @ Value::Object(_) = parse(&row.labels)? {
            document["labels"] = labels;
        }
        match (registry::by_name(&row.kind).map(|kind| kind.form), parse(&row.spec)?) {
            (Some(Form::Proto), Value::Object(fields)) => {
                fields.into_iter().for_each(|(key, value)| document[key] = value)
            }
            (_, spec) => (document["spec"], document["status"]) = (spec, parse(&row.status)?),
        }
        data.add(document);
    }
    Ok(data)
}
