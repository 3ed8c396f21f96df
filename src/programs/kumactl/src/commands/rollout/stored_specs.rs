//! Compares the policies of a file with the stored ones.

use std::collections::BTreeMap;

use anyhow::Result;
use futures::{StreamExt, TryStreamExt, stream};
use model::kinds::mesh_traffic_permission::tighten_new_entries;
use model::{Key, Spec};
use serde::Deserialize;
use serde_json::Value;

use crate::client::{Client, READS_MAX};
use crate::pages::{self, List};
use crate::resources::{item_path, list_path};

#[derive(Deserialize)]
struct StoredPolicy {
    name: String,
    #[serde(default)]
    spec: Value,
}

/// The policies among `expected` that are not stored with these specs, each with the stored spec if there is one.
pub(super) async fn list_different<'a>(
    expected: &'a [(Key, Spec)],
    client: &Client,
) -> Result<Vec<(&'a Key, Option<Spec>)>> {
    let mut collections = BTreeMap::<_, Vec<_>>::new();
    for (key, spec) in expected.iter().filter(|(key, _)| key.kind.is_policy) {
        collections.entry((key.kind, &*key.mesh)).or_default().push((key, spec));
    }
    for ((kind, mesh), unconfirmed) in collections.iter_mut().filter(|(_, policies)| policies.len() > READS_MAX) {
        // One list replaces several round trips. A role can allow some names only. The single reads below report other errors.
        let Ok(listed) = pages::all(client, &list_path(*kind, mesh)).await else { continue };
        let policies = listed.decode::<List<StoredPolicy>>()?.items;
        let mut specs = BTreeMap::from_iter(policies.into_iter().map(|policy| (policy.name, policy.spec)));
        unconfirmed.retain(|(key, written)| {
            let stored = specs.remove(&*key.name).and_then(|spec| kind.codec.admit(spec).ok());
            !stored.is_some_and(|stored| is_stored_as(written, &stored))
        });
    }
    let reads =
        Vec::from_iter(collections.into_values().flatten().map(|(key, spec)| find_difference(key, spec, client)));
    let found: Vec<_> = stream::iter(reads).buffered(READS_MAX).try_collect().await?;
    Ok(found.into_iter().flatten().collect())
}

/// Only a replica that may be behind needs the slower read.
async fn find_difference<'a>(key: &'a Key, written: &Spec, client: &Client) -> Result<Option<(&'a Key, Option<Spec>)>> {
    let mut stored = None;
    for query in ["", "?consistent=true"] {
        stored = read_spec(key, query, client).await?;
        if stored.as_ref().is_some_and(|stored| is_stored_as(written, stored)) {
            return Ok(None);
        }
    }
    Ok(Some((key, stored)))
}

/// Whether a write of `written` would leave `stored` as it is. The control plane rewrites the new entries of permissions.
fn is_stored_as(written: &Spec, stored: &Spec) -> bool {
    written == stored || tighten_new_entries(written, [stored]).is_some_and(|tightened| tightened.spec == *stored)
}

async fn read_spec(key: &Key, query: &str, client: &Client) -> Result<Option<Spec>> {
    let answer = client.send(reqwest::Method::GET, &(item_path(key.kind, &key.mesh, &key.name) + query), None).await?;
    if answer.status == 404 {
        return Ok(None);
    }
    Ok(Some(key.kind.codec.admit(answer.json()?.decode::<StoredPolicy>()?.spec)?))
}
