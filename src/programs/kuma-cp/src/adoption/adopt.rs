//! Adds to the resources of Kuma what Kuma does not store, or does not show: owners, registrations and grants.

use std::collections::BTreeMap;

use anyhow::Result;
use model::kinds::config::{IMPORTED_AT, Record, RecordFormat, TextFormat};
use model::kinds::dataplane::{ImportedGrant, Registration};
use model::kinds::dataplane_insight::DataplaneInsight;
use model::kinds::mesh_identity::{best_match, path_template};
use model::kinds::mesh_trust::rollout::ROTATION;
use model::kinds::references::{authority_secrets, has_own_authority};
use model::kinds::zone_insight::ZoneInsight;
use model::labels::{self, Site};
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, MESH, MESH_IDENTITY, SECRET, ZONE, ZONE_INSIGHT};
use model::spiffe::derives_from_workload;
use model::{Key, Labels, Meta, Resource, Spec, Timestamp};
use serde_json::Value;
use store::State;
use xds::bootstrap::ProxyMetadata;

const IMPORT_TIME: Record<Timestamp, TextFormat> = Record::fixed(IMPORTED_AT);

/// The resources to create or overwrite before `state`, which Kuma has written last, is served.
///
/// # Errors
/// If a resource cannot be encoded.
pub(crate) fn adopt(state: &State, site: &Site, now: Timestamp) -> Result<Vec<Resource>> {
    let mut changed = vec![build_record(&IMPORT_TIME, &now, now)?];
    for stored in state.iter() {
        let mut resource = Resource::clone(stored);
        let is_own_proxy = stored.key.kind == DATAPLANE && *site != Site::Global;
        // The claims of a proxy that has registered with this control plane were checked then.
        if is_own_proxy
            && !stored.status().is_some_and(|it: &Registration| it.is_by_proxy() || !it.claimed_labels.is_empty())
        {
            let mesh = Some(Key::global(MESH, &stored.key.mesh)).filter(|mesh| state.get(mesh).is_some());
            if let Some(metadata) = proxy_metadata(state, stored).filter(|it| it.dataplane_resource.is_some()) {
                // A proxy with another agent ID would count as restarted, and get no calls for a moment.
                let registration = Registration { agent_id: metadata.agent_id().to_owned(), ..Registration::default() };
                (resource.meta.owner, resource.status) = (mesh.clone(), Some(Spec::from_typed(registration)?));
            }
            if let Some(grant) = is_new_from_kuma(state, stored).then(|| grant(state, stored, now)).flatten() {
                let mut record = build_record(&ImportedGrant::record(&stored.key), &grant, now)?;
                record.meta.owner = mesh;
                changed.push(record);
            }
        } else if !is_own_proxy && stored.meta.owner.is_none() {
            resource.meta.owner = owner(state, site, stored).filter(|owner| state.get(owner).is_some());
        }
        disconnect(&mut resource, site, now)?;
        if resource != **stored {
            changed.push(resource);
        }
    }
    Ok(changed)
}

/// Whether Kuma has written a Dataplane or its insight since the last adoption. Otherwise a manual repair of the database, which
/// also leads to an adoption, would extend grants to all tokens issued so far. Rows that others wrote last have the version 0.
fn is_new_from_kuma(state: &State, dataplane: &Resource) -> bool {
    let Some(last) = state.get(&IMPORT_TIME.key()) else { return true };
    let rows = [DATAPLANE, DATAPLANE_INSIGHT].map(|kind| state.get(&Key { kind, ..dataplane.key.clone() }));
    rows.into_iter()
        .flatten()
        .any(|row| row.meta.version == 0 && row.meta.modification_time > last.meta.modification_time)
}

/// `state` with the result of [`adopt`].
pub(crate) fn adopted(state: &State, changed: Vec<Resource>) -> State {
    let all = state.iter().map(|stored| Resource::clone(stored)).chain(changed);
    let by_key: BTreeMap<_, _> = all.map(|resource| (resource.key.clone(), resource)).collect();
    State::restore(state.revision(), by_key.into_values())
}

/// What the proxy of a Dataplane sent when it last connected.
pub(super) fn proxy_metadata(state: &State, dataplane: &Resource) -> Option<ProxyMetadata> {
    let insight = state.spec::<DataplaneInsight>(&Key { kind: DATAPLANE_INSIGHT, ..dataplane.key.clone() })?;
    ProxyMetadata::parse(&Value::Object(insight.metadata.as_ref()?.parse())).ok()
}

fn build_record<T, F: RecordFormat<T>>(record: &Record<T, F>, value: &T, now: Timestamp) -> Result<Resource> {
    Ok(Resource {
        key: record.key(),
        meta: Meta { version: 1, ..Meta::new(now) },
        spec: record.encode(value)?,
        status: None,
    })
}

/// The owner that this control plane would have given to a resource.
fn owner(state: &State, site: &Site, resource: &Resource) -> Option<Key> {
    let key = &resource.key;
    if key.kind == ZONE_INSIGHT {
        return Some(Key::global(ZONE, &key.name));
    }
    if !site.is_origin_of(&resource.meta.labels) {
        return (*site == Site::Global).then(|| Key::global(ZONE, ::zones::flow::zone_of(resource)));
    }
    if key.kind == DATAPLANE_INSIGHT {
        return Some(Key { kind: DATAPLANE, ..key.clone() });
    }
    // Secrets that users write have other labels.
    let is_generated =
        key.kind == SECRET && resource.meta.labels.keys().all(|label| label == ROTATION) && *site != Site::Global;
    let mut identities = state.in_mesh(MESH_IDENTITY, &key.mesh);
    let identity =
        identities.find(|it| is_generated && has_own_authority(&it.spec) && authority_secrets(it).contains(key));
    Some(identity.map_or_else(|| Key::global(MESH, &key.mesh), |identity| identity.key.clone()))
}

/// The labels of a Dataplane that its token must grant here, but did not have to under Kuma.
fn grant(state: &State, dataplane: &Resource, now: Timestamp) -> Option<ImportedGrant> {
    let own = &dataplane.meta.labels;
    let identities = || state.in_mesh(MESH_IDENTITY, &dataplane.key.mesh);
    let is_read = |text: &str| identities().any(|identity| identity.spec.json().contains(text));
    let is_needed = |label: &str| match label {
        labels::LISTENER_ZONE_INGRESS | labels::LISTENER_ZONE_EGRESS | labels::NAMESPACE => true,
        labels::MESH | labels::ZONE | labels::ENV | labels::ORIGIN => false,
        labels::WORKLOAD => match best_match(identities(), own) {
            Some(identity) => !derives_from_workload(path_template(identity, own)),
            None => identities().next().is_some(),
        },
        labels::SERVICE_ACCOUNT if is_read(".ServiceAccount") => true,
        // In a selector, or in either kind of quotes in a template.
        _ => [format!("\"{label}\":\""), format!("\"{label}\\\""), format!("`{label}`")].iter().any(|it| is_read(it)),
    };
    let needed: Labels = own.iter().filter(|(key, _)| is_needed(key)).map(|(k, v)| (k.clone(), v.clone())).collect();
    let workload = own.get(labels::WORKLOAD).cloned();
    (!needed.is_empty()).then_some(ImportedGrant { labels: needed, workload, issued_before: now })
}

/// Closes the connections to Kuma in an insight, so that only those who have reconnected are shown as online.
fn disconnect(resource: &mut Resource, site: &Site, now: Timestamp) -> Result<()> {
    if let Some(mut insight) = resource.spec::<DataplaneInsight>().filter(|_| *site != Site::Global).cloned() {
        insight
            .subscriptions
            .iter_mut()
            .filter(|it| it.is_online())
            .for_each(|it| it.disconnect_time = Some(now.into()));
        resource.spec = Spec::from_typed(insight)?;
    } else if let Some(mut insight) = resource.spec::<ZoneInsight>().cloned() {
        insight
            .subscriptions
            .iter_mut()
            .filter(|it| it.is_online())
            .for_each(|it| it.disconnect_time = Some(now.into()));
        resource.spec = Spec::from_typed(ZoneInsight { envoy_admin_streams: None, kds_streams: None, ..insight })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_adoption_grants_only_what_kuma_has_written_since() {
        let at = |second| Timestamp::from_second(second).unwrap();
        for (adopted_at, version, written_at, is_granted) in
            [(None, 0, 1, true), (Some(2), 0, 3, true), (Some(2), 0, 1, false), (Some(2), 7, 3, false)]
        {
            let key = Key::new(DATAPLANE, "default", "egress");
            let labels = [(labels::LISTENER_ZONE_EGRESS.to_owned(), "enabled".to_owned())].into();
            let meta = Meta { version, labels, ..Meta::new(at(written_at)) };
            let spec = (DATAPLANE.codec.decode)(serde_json::json!({"networking": {"address": "192.0.2.1"}})).unwrap();
            let mark = adopted_at.map(|time| build_record(&IMPORT_TIME, &at(time), at(time)).unwrap());
            let egress = Resource { key: key.clone(), meta, spec, status: None };
            let state = State::restore(store::Revision(9), mark.into_iter().chain([egress]));
            let changed = adopt(&state, &Site::universal_zone("east"), at(4)).unwrap();
            assert_eq!(
                changed.iter().any(|it| it.key == ImportedGrant::record(&key).key()),
                is_granted,
                "{version} {written_at}"
            );
        }
    }
}
