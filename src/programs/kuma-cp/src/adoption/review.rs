//! Finds out what a control plane would do with adopted resources, by running its controllers and checks on a copy.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Result;
use controllers::vips::vips;
use controllers::{Index, Pass, ReconcileState, WorkSet};
use model::kinds::conditions::ConditionStatus;
use model::kinds::dataplane::ImportedGrant;
use model::kinds::mesh_identity::MeshIdentityStatus;
use model::registry::{DATAPLANE, MESH, MESH_IDENTITY, SECRET};
use model::{Fault, FaultReason, Resource, Timestamp};
use settings::keys;
use store::State;
use xds::{MeshView, ProxyCache, ProxyInputs, ViewSettings, WorkloadIdentity};

use super::adopt::proxy_metadata;
use super::differences::{self, values_of};
use super::report::ImportReport;
use super::source::KumaData;
use super::{global_checks, settings_checks};
use crate::settings::{Mode, Settings};

/// Reports what would fail or differ if a control plane with these settings served `state`, the adopted resources of `data`.
///
/// # Errors
/// If no control plane starts with the settings.
pub(crate) fn review(data: &mut KumaData, state: &State, settings: &Settings, now: Timestamp) -> Result<ImportReport> {
    let mut report = std::mem::take(&mut data.report);
    differences::check(&mut report, state, data);
    if data.is_on_kubernetes() {
        // The settings will be those of the chart, not those of this process.
        settings_checks::kubernetes(&mut report, data);
        if data.is_global() == Some(false) {
            let zone = data.setting(keys::ZONE_NAME.path()).and_then(|name| name.as_str()).unwrap_or_default();
            let base = ViewSettings { zone: zone.into(), kubernetes: true, ..ViewSettings::default() };
            check_views(&mut report, state, settings, &base);
        }
        return Ok(report);
    }
    // With another mode or zone name, all further checks would report the consequences.
    if !settings_checks::check(&mut report, data, state, settings) {
        return Ok(report);
    }
    if settings.mode == Mode::Global {
        global_checks::check(&mut report, data, state, settings);
    } else {
        check_proxies(&mut report, state, settings)?;
        let reconciled = check_controllers(&mut report, state, settings, now)?;
        let base = ViewSettings { zone: settings.site_name().into(), ..ViewSettings::default() };
        check_views(&mut report, &reconciled, settings, &base);
    }
    Ok(report)
}

fn check_proxies(report: &mut ImportReport, state: &State, settings: &Settings) -> Result<()> {
    let of_proxies = settings.proxies("", None)?;
    let needs_grants = !of_proxies.trust_inline_dataplanes && settings.dp_server.authentication != "none";
    for dataplane in state.list_kind(DATAPLANE) {
        let inline = proxy_metadata(state, dataplane).and_then(|metadata| metadata.dataplane_resource);
        if let Some(Err(why)) = inline.map(|text| actors::check_inline_dataplane(&text, &of_proxies)) {
            report.error(
                &dataplane.key,
                format!("The proxy could not reconnect: {why}. Restart it with a corrected file"),
            );
        }
        if needs_grants && let Some(grant) = state.try_record(&ImportedGrant::record(&dataplane.key))? {
            let tags: Vec<_> = grant.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
            report.difference(
                format!("{}: --tag {}", dataplane.key, tags.join(",")),
                "Tokens must grant roles, and labels that decide an identity. Existing tokens of these proxies stay valid if \
                 they have --name or --workload: replace others before you import. New tokens need these tags",
            );
        }
    }
    Ok(())
}

/// Returns the state after the first pass of the controllers.
fn check_controllers(report: &mut ImportReport, state: &State, settings: &Settings, now: Timestamp) -> Result<State> {
    let settings = settings.controllers()?;
    let mut work_set = WorkSet::default();
    let index = Index::from_state(state, &settings, &mut work_set);
    let mut pass = Pass::new(Arc::new(state.clone()), index, work_set, now);
    controllers::reconcile_all(&mut pass, false, &settings, &mut ReconcileState::default());
    for after in pass.state().iter() {
        match state.get(&after.key) {
            Some(before) if before != after => compare(report, before, after),
            None if after.key.kind == SECRET => report.error(
                &after.key,
                "The CA of a MeshIdentity is missing, and no proxy would trust a new one. Import when the identity is ready",
            ),
            Some(_) | None => {}
        }
    }
    Ok(pass.state().clone())
}

fn compare(report: &mut ImportReport, before: &Resource, after: &Resource) {
    let key = &after.key;
    if key.kind == MESH_IDENTITY
        && let (None, Some(why)) = (failure(before), failure(after))
    {
        report.error(key, format!("The identity would issue no certificates: {why}"));
    }
    if !key.kind.is_destination {
        return;
    }
    for ip in vips(before).into_iter().filter(|ip| !vips(after).contains(ip)) {
        report.error(format!("{key}: {ip}"), "Virtual IPs would change. Set ipam.*.cidr as in Kuma");
    }
    let hostnames = |it: &Resource| it.status.as_ref().map(|status| values_of(status, "hostname")).unwrap_or_default();
    for hostname in hostnames(before).into_iter().filter(|it| !hostnames(after).contains(it)) {
        report.difference(format!("{key}: {hostname}"), "These hostnames are no longer generated");
    }
    let identities = |it: &Resource| values_of(&it.spec, "identities.value");
    for id in identities(before).into_iter().filter(|it| !identities(after).contains(it)) {
        report.difference(format!("{key}: {id}"), "Callers no longer accept these identities from the service");
    }
}

fn failure(identity: &Resource) -> Option<&str> {
    let conditions = identity.status::<MeshIdentityStatus>()?.conditions.iter();
    conditions
        .filter(|it| MeshIdentityStatus::is_own(it))
        .find(|it| it.status == ConditionStatus::False)
        .map(|it| it.message.as_str())
}

/// Reports what would not be in effect. That is an error if it works in Kuma, unless the operator has chosen so.
fn check_views(report: &mut ImportReport, state: &State, settings: &Settings, base: &ViewSettings) {
    const AS_KUMA: [settings::Setting<bool>; 3] = [
        keys::POLICIES_RESOLVE_BACKENDS_ANYWHERE,
        keys::POLICIES_ALLOW_LOCAL_ENDPOINTS,
        keys::POLICIES_TRUST_PRODUCERS,
    ];
    let unapplied = |settings: &Settings| -> BTreeSet<Fault> {
        let settings = Arc::new(settings.view(base));
        let view =
            |mesh: &str| MeshView::build(mesh, state.iter().filter(|it| MeshView::holds(mesh, &it.key)), &settings);
        state.list_kind(MESH).flat_map(|mesh| unapplied_in(state, &view(&mesh.key.name))).collect()
    };
    let mut items = unapplied(settings);
    for key in AS_KUMA.into_iter().filter(|key| !settings.tree.is_configured(key.path())) {
        if items.iter().all(|item| item.reason.is_warning()) {
            break;
        }
        let mut lenient = settings.clone();
        lenient.tree.set(key, true);
        let left = unapplied(&lenient);
        for item in items.extract_if(.., |item| !left.contains(item)) {
            let message = format!(
                "This resource would stop working. Change it, or set {key}: true as in Kuma, or false to confirm"
            );
            report.error(format!("{}: {}", item.key, item.message), message);
        }
    }
    for item in items.into_iter().filter(|item| item.reason != FaultReason::NoMatch) {
        let message = format!("`kumactl check` will report {}", item.reason.name());
        report.difference(format!("{}: {}", item.key, item.message), message);
    }
}

/// What a view reports, and the configurations of its proxies. Of similar instances of a workload, only one is generated.
fn unapplied_in(state: &State, view: &MeshView) -> Vec<Fault> {
    let mut found = view.unapplied();
    let mut seen = BTreeSet::new();
    let mut caches = [(); 2].map(|()| ProxyCache::default());
    for entry in view.dataplanes() {
        let names = [model::labels::NAMESPACE, model::labels::WORKLOAD].map(|label| entry.resource.label(label));
        let calls = ["outbound", "transparentProxying", "listeners"].map(|it| values_of(&entry.resource.spec, it));
        if !seen.insert((names, serde_json::json!(calls).to_string())) {
            continue;
        }
        let metadata = Arc::new(proxy_metadata(state, &entry.resource).unwrap_or_default());
        let identity = WorkloadIdentity::named(view, entry).map(Arc::new);
        // The cache of the previous proxy keeps the parts that both share.
        let cache = &mut caches[seen.len() % 2];
        *cache = ProxyCache::default();
        let config = xds::generate(view, &ProxyInputs { identity, ..ProxyInputs::new(entry.name(), metadata) }, cache);
        found.extend(config.iter().flat_map(|config| config.unapplied.iter().cloned()));
    }
    found
}
