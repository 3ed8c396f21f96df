//! Resources as rows of Kuma's table `resources`.

use std::time::SystemTime;

use model::kinds::secret::is_internal;
use model::registry::{self, GLOBAL_SECRET};
use model::{DecodeError, Key, Labels, Meta, Resource, Spec, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tokio_postgres::Row;
use tokio_postgres::config::TargetSessionAttrs;

use crate::connection::Connection;
use crate::error::PostgresError;
use crate::format::{FormatVersion, check_format};
use crate::schema;
use crate::settings::PostgresSettings;

/// The widths of Kuma's columns, in characters. A longer name or mesh is refused. A longer owner is only in [`ExactMeta`].
pub(crate) const NAME_LEN_MAX: usize = 253;
pub(crate) const MESH_LEN_MAX: usize = 100;
const OWNER_LEN_MAX: usize = 100;

/// The type of GlobalSecrets that must not leave this control plane. Kuma would list them, and send them to its zones.
const INTERNAL_SECRET: &str = "InternalSecret";

/// Replaces a spec that is not a JSON object. No policy has this shape, so a permission fails closed.
const UNREADABLE: &str = r#"{"targetRef":"unreadable"}"#;

/// Type, mesh and name.
pub(crate) type RowKey = [String; 3];

/// A row of `resources`. It can contain a secret.
#[derive(Clone, Serialize, Deserialize)]
pub struct ResourceRow {
    /// The column `type`.
    pub kind: String,
    /// Empty for global kinds.
    pub mesh: String,
    pub name: String,
    /// JSON, unless the row is damaged.
    pub spec: String,
    /// JSON: an object or `null`.
    pub labels: String,
    /// JSON: `{}` if there is none.
    pub status: String,
    pub creation_time: Timestamp,
    pub modification_time: Timestamp,
    /// Type, mesh and name.
    pub owner: Option<[String; 3]>,
    /// `None` if only Kuma has written the row.
    exact: Option<ExactMeta>,
}

/// What Kuma's columns cannot hold: 64-bit versions, nanoseconds, long owners, and the text of the status.
#[derive(Clone, Serialize, Deserialize)]
struct ExactMeta {
    #[serde(default)]
    format: FormatVersion,
    revision: u64,
    created: Timestamp,
    modified: Timestamp,
    long_owner: Option<RowKey>,
    status: Option<String>,
}

/// Reads all rows of Kuma's database in one snapshot. It writes nothing, and also works on a standby.
///
/// # Errors
/// If the database cannot be reached, or does not have the schema of Kuma 3.0.
pub async fn read_rows(settings: &PostgresSettings) -> Result<Vec<ResourceRow>, PostgresError> {
    let connection = Connection::open(settings, TargetSessionAttrs::Any).await?;
    schema::check_kuma(&connection, settings).await?;
    select(&connection, "NULL").await
}

/// All rows. `exact` is the SQL expression for [`ExactMeta`].
pub(crate) async fn select(connection: &Connection, exact: &str) -> Result<Vec<ResourceRow>, PostgresError> {
    let sql = format!(
        "SELECT type, mesh, name, coalesce(spec, '') AS spec, coalesce(labels, 'null')::text AS labels, status::text,
             creation_time, modification_time, owner_type, owner_mesh, owner_name, {exact}::text AS exact
         FROM resources"
    );
    connection.query(sql.as_str(), &[]).await?.iter().map(ResourceRow::read).collect()
}

pub(crate) fn row_key(key: &Key) -> RowKey {
    [if is_internal(key) { INTERNAL_SECRET } else { key.kind.name }, &key.mesh, &key.name].map(str::to_owned)
}

/// `None` if no resource is stored under this key.
pub(crate) fn resource_key(stored: &RowKey) -> Option<Key> {
    let [kind, mesh, name] = stored;
    let kind = if kind == INTERNAL_SECRET { GLOBAL_SECRET } else { registry::by_name(kind)? };
    Some(Key::new(kind, mesh, name)).filter(|key| row_key(key) == *stored)
}

impl ResourceRow {
    fn read(row: &Row) -> Result<Self, PostgresError> {
        let time =
            |column| row.try_get::<_, SystemTime>(column).map(|time| Timestamp::try_from(time).unwrap_or_default());
        let owner = match (row.try_get("owner_type")?, row.try_get("owner_mesh")?, row.try_get("owner_name")?) {
            (Some(kind), Some(mesh), Some(name)) => Some([kind, mesh, name]),
            _ => None,
        };
        let exact = row.try_get::<_, Option<&str>>("exact")?;
        exact.map(|text| check_format(text, "the column resources.store_meta")).transpose()?;
        Ok(Self {
            kind: row.try_get("type")?,
            mesh: row.try_get("mesh")?,
            name: row.try_get("name")?,
            spec: row.try_get("spec")?,
            labels: row.try_get("labels")?,
            status: row.try_get("status")?,
            creation_time: time("creation_time")?,
            modification_time: time("modification_time")?,
            owner,
            exact: exact.and_then(|text| serde_json::from_str(text).ok()),
        })
    }

    pub(crate) fn from_resource(Resource { key, meta, spec, status }: &Resource) -> Self {
        let [kind, mesh, name] = row_key(key);
        let (owner, long_owner) = match meta.owner.as_ref().map(row_key) {
            Some(owner) if owner[2].chars().count() > OWNER_LEN_MAX => (None, Some(owner)),
            owner => (owner, None),
        };
        let status = status.as_ref().map(|status| status.json().to_owned());
        let created = meta.creation_time;
        let modified = meta.modification_time;
        Self {
            kind,
            mesh,
            name,
            spec: spec.json().to_owned(),
            labels: json!(meta.labels).to_string(),
            status: status.as_deref().unwrap_or("{}").to_owned(),
            creation_time: to_microseconds(created),
            modification_time: to_microseconds(modified),
            owner,
            exact: Some(ExactMeta {
                format: FormatVersion::CURRENT,
                revision: meta.version,
                created,
                modified,
                long_owner,
                status,
            }),
        }
    }

    /// The resource; `None` if its type is unknown. If it cannot be read, it has a [`Spec::unreadable`] and comes with the reason.
    pub fn decode(&self) -> Option<(Resource, Option<String>)> {
        let key = resource_key(&[&self.kind, &self.mesh, &self.name].map(String::clone))?;
        // An update by Kuma changes the time, and leaves our column as it was.
        let exact = self.exact.as_ref().filter(|exact| to_microseconds(exact.modified) == self.modification_time);
        let owner = self.owner.as_ref().or_else(|| self.exact.as_ref()?.long_owner.as_ref());
        let codec = key.kind.codec;
        let mut fault = None;
        let mut unreadable = |column: &str, text: &str, error: DecodeError| {
            fault = Some(format!("{column}: {error}"));
            Spec::unreadable(if object(text).is_ok() { text } else { UNREADABLE })
        };
        let spec = match exact {
            Some(_) => (codec.restore)(&self.spec),
            None => object(&self.spec).and_then(|mut raw| {
                (codec.default)(&mut raw);
                (codec.decode)(raw)
            }),
        };
        let mut spec = spec.unwrap_or_else(|error| unreadable("spec", &self.spec, error));
        let status = match exact.and_then(|exact| exact.status.as_ref()) {
            Some(text) if object(text).ok() == object(&self.status).ok() => Some((codec.restore_status)(text)),
            _ if !key.kind.has_status || ["{}", "null"].contains(&&*self.status) => None,
            _ => Some(object(&self.status).and_then(codec.decode_status)),
        };
        let status = status.map(|status| status.unwrap_or_else(|error| unreadable("status", &self.status, error)));
        // Labels decide where a policy applies.
        let labels = serde_json::from_str::<Option<Labels>>(&self.labels).unwrap_or_else(|error| {
            spec = unreadable("labels", UNREADABLE, DecodeError::Malformed(error.to_string()));
            None
        });
        let meta = Meta {
            labels: labels.unwrap_or_default(),
            creation_time: exact.map_or(self.creation_time, |exact| exact.created),
            modification_time: exact.map_or(self.modification_time, |exact| exact.modified),
            version: exact.map_or(0, |exact| exact.revision),
            owner: owner.and_then(resource_key),
        };
        Some((Resource { key, meta, spec, status }, fault))
    }
}

impl std::fmt::Debug for ResourceRow {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}/{}", self.kind, self.mesh, self.name)
    }
}

fn object(text: &str) -> Result<Value, DecodeError> {
    let fields = serde_json::from_str::<Map<_, _>>(text).map_err(|error| DecodeError::Malformed(error.to_string()))?;
    Ok(fields.into())
}

fn to_microseconds(time: Timestamp) -> Timestamp {
    Timestamp::from_microsecond(time.as_microsecond()).unwrap_or(time)
}
