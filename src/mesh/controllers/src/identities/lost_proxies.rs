//! Keeps the records of [`LostProxies`], so that changes of mTLS wait for proxies whose Dataplanes are gone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::kinds::dataplane::Registration;
use model::kinds::dataplane_insight::DataplaneInsight;
use model::registry::{DATAPLANE, DATAPLANE_INSIGHT, MESH};
use model::transition::{LostProxies, LostProxy};
use model::{Key, Labels};

use crate::pass::Pass;

/// Deletes the Dataplanes of offline proxies, and records those proxies that have ever run.
pub(crate) fn replace_dataplanes(pass: &mut Pass, dataplanes: &[Key]) {
    let mut by_mesh = BTreeMap::<_, Vec<_>>::new();
    for key in dataplanes {
        by_mesh.entry(&key.mesh).or_default().extend(describe(pass, key).map(|proxy| (key.name.to_string(), proxy)));
    }
    for (mesh, proxies) in by_mesh {
        update(pass, mesh, |lost| lost.0.extend(proxies));
    }
    dataplanes.iter().for_each(|key| pass.delete(key));
}

/// A proxy without a certificate is remembered for the default lifetime of one.
fn describe(pass: &Pass, dataplane: &Key) -> Option<LostProxy> {
    let insight = pass.state().spec::<DataplaneInsight>(&Key { kind: DATAPLANE_INSIGHT, ..dataplane.clone() })?;
    let expiry = insight.mtls.as_ref().and_then(|mtls| mtls.certificate_expiration_time).map(|time| time.0);
    let registration = pass.state().get(dataplane)?.status::<Registration>();
    Some(LostProxy {
        expires_at: expiry.or_else(|| pass.system_time().checked_add(identity::x509::validity(None)).ok())?,
        token_id: registration.map(|it| it.token_id.clone()).unwrap_or_default(),
    })
}

/// Forgets the proxies that are back. A `timed` pass also forgets those whose certificates have expired.
pub(crate) fn reconcile(pass: &mut Pass, timed: bool) {
    let mut meshes = BTreeSet::from_iter(pass.work_set().came.iter().map(|insight| Arc::clone(&insight.mesh)));
    meshes.extend(pass.state().list_kind(MESH).filter(|_| timed).map(|mesh| Arc::clone(&mesh.key.name)));
    for mesh in meshes {
        let Some(stored) = pass.state().record(&LostProxies::record(&mesh)) else { continue };
        let is_back = |name: &String| pass.state().is_proxy_online(&Key::new(DATAPLANE, &mesh, name));
        let returned = BTreeSet::from_iter(stored.0.into_keys().filter(is_back));
        update(pass, &mesh, |lost| lost.0.retain(|name, _| !returned.contains(name)));
    }
}

/// Edits the record of a mesh, and requests a pass for the time when all of its proxies have expired.
pub(crate) fn update(pass: &mut Pass, mesh: &str, edit: impl FnOnce(&mut LostProxies)) {
    let record = LostProxies::record(mesh);
    let owner = Key::global(MESH, mesh);
    let stored = pass.state().record(&record).unwrap_or_default();
    let mut lost = stored.clone();
    edit(&mut lost);
    lost.prune(pass.system_time());
    if let Some(last) = lost.0.values().map(|proxy| proxy.expires_at).max() {
        pass.wake_at(pass.to_monotonic(last));
    }
    if lost == stored || pass.state().get(&owner).is_none() {
        return;
    }
    match record.encode(&lost) {
        Ok(_) if lost.0.is_empty() => pass.delete(&record.key()),
        Ok(spec) => pass.put(record.key(), Labels::new(), spec, Some(owner)),
        Err(error) => pass.report_error(format!("{}: {error}", record.key())),
    }
}
