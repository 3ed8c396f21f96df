//! The handler of `POST /preview`. A global control plane asks its zones for the effects on their proxies.

use std::collections::BTreeSet;
use std::sync::Arc;

use answers::preview::rank_by_rate;
use api_types::{Excerpt, NamedResource, PreviewReport, WriteAction, WriteOutcome, WriteRequest, ZoneEffects};
use futures::future::join_all;
use http::Method;
use identity::{AccessTarget, Action};
use inspection::{EffectsError, PreviewQuestion};
use model::kinds::references::is_for_tokens;
use model::registry::{DATAPLANE, MESH};
use store::DraftState;
use zones::flow::ZonePeer;
use zones::link::ProposedCopies;

use super::draft::{DraftWrites, Purpose, is_object, outcome, read_request};
use super::rollout;
use crate::request::body::BodyKind;
use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;
use crate::state::ApiState;

/// Adds the route.
pub(crate) fn add(routes: &mut Routes) {
    // All kinds but secrets need the same permission as a Mesh. Each resource is checked again.
    routes
        .on(Method::POST, "/preview", Needs::Write(MESH), BodyKind::Resource, preview)
        .summary("Preview writes")
        .description(
            "Writes nothing. Shows which writes would be refused, which proxies would change, which calls would fail \
             or become allowed or denied, and which open connections would be closed. The status is 200 even if a write would be refused.",
        )
        .query::<bool>("effects", "`false` only checks the writes, which is fast in a mesh of any size.")
        .body::<WriteRequest>()
        .returns::<PreviewReport>();
}

async fn preview(call: Call) -> Answer {
    let request = read_request(&call).await?;
    if call.api.preview.objects.is_none() && request.apply.iter().chain(&request.delete).any(is_object) {
        return Err(Problem::not_implemented(
            "Kubernetes objects need a control plane on Kubernetes: send type, mesh, name and spec",
        ));
    }
    if request.set.is_some() && request.apply.iter().any(is_object) {
        return Err(Problem::bad_request("set: is not for Kubernetes objects: use `kubectl apply --prune --applyset`"));
    }
    // A replica that is cut off must not report that nothing would change.
    let has_effects = call.query.get("effects") != Some("false");
    let base = if has_effects { call.acknowledged_state().await? } else { call.api.store.snapshot() };
    let DraftWrites { mut draft, outcomes: resources, .. } =
        DraftWrites::run(&call, &request, Purpose::Preview, base).await;
    if let Some(strategy) = &request.rollout {
        rollout::create(&call, &draft, strategy)?;
    }
    rollout::add_policies(&call, &mut draft)?;
    let api = Arc::clone(&call.api);
    if !has_effects {
        let effects =
            ZoneEffects { not_covered: vec!["all effects: effects=false".to_owned()], ..ZoneEffects::default() };
        let (revision, derived, unknown) = (draft.base().revision().0, Excerpt::new([]), Vec::new());
        return json::bounded_response(&PreviewReport {
            revision,
            complete: false,
            resources,
            derived,
            effects,
            unknown,
        });
    }
    let computed = call.compute(move || report(&api, draft, resources)).await?;
    let (mut report, queries) = computed.map_err(|error| Problem::internal("Could not compute the preview", error))?;
    call.api.inspector.add_call_rates(&mut report.effects).await;
    let answers = join_all(queries.iter().map(|(zone, query)| call.api.status.ask_zone(zone, query))).await;
    for ((zone, _), answer) in queries.iter().zip(answers) {
        match answer {
            Ok(effects) => report.effects.add_zone(zone, effects),
            Err(why) => report.unknown.push(why.for_zone(zone)),
        }
    }
    hide_forbidden(&call, &mut report.effects);
    report.complete = report.unknown.is_empty() && report.effects.not_covered.is_empty();
    json::bounded_response(&report)
}

/// Removes what needs more than the permission to write.
fn hide_forbidden(call: &Call, effects: &mut ZoneEffects) {
    for preview in &mut effects.meshes {
        if call.may(Action::ViewStats(AccessTarget { mesh: &preview.mesh, ..DATAPLANE.into() })).is_err() {
            rank_by_rate(&mut preview.effect.broken_calls, None);
        }
    }
    if call.may(Action::ViewConfigDump(DATAPLANE.into())).is_err() && !effects.meshes.is_empty() {
        effects.meshes.iter_mut().for_each(|mesh| mesh.effect.groups = Excerpt::new([]));
        effects
            .not_covered
            .push("the differences of proxies: they need the permission access.static.viewConfigDump".to_owned());
    }
}

/// The report of this control plane alone, and the query for each zone.
fn report(
    api: &ApiState,
    mut draft: DraftState,
    resources: Vec<WriteOutcome>,
) -> Result<(PreviewReport, Vec<(String, PreviewQuestion)>), EffectsError> {
    let mut effects = api.inspector.preview_draft(&mut draft)?;
    let skipped: BTreeSet<_> =
        resources.iter().filter(|it| it.action == WriteAction::Skipped).map(|it| &it.resource.kind).collect();
    effects
        .not_covered
        .extend(skipped.iter().map(|kind| format!("objects of kind {kind}: only Kuma resources are previewed")));
    let (changes, mut queries, mut withheld) = (draft.changes(), Vec::new(), BTreeSet::new());
    for zone in api.status.zone_names(draft.state()) {
        let peer = api.preview.global.as_ref().map_or_else(|| ZonePeer::new(&zone), |global| global.peer(&zone));
        let (copies, secrets) = ProposedCopies::between(&peer, draft.base(), draft.state(), &changes);
        withheld.extend(secrets.into_iter().filter(|key| !is_for_tokens(&key.name)).map(|key| key.kind));
        queries.push((zone, PreviewQuestion(copies)));
    }
    let withheld = withheld
        .iter()
        .map(|kind| format!("the effect of a {kind} on zones: a preview sends them no keys or certificates"));
    effects.not_covered.extend(withheld);
    let written: BTreeSet<_> = resources.iter().map(|it| &it.resource).collect();
    let derived = changes.iter().filter(|it| {
        !it.key.kind.admin_only && !it.key.kind.read_only && !written.contains(&NamedResource::from(&it.key))
    });
    let derived =
        Excerpt::new(derived.map(outcome).filter(|it| it.action != WriteAction::Unchanged).collect::<Vec<_>>());
    let revision = draft.base().revision().0;
    Ok((PreviewReport { revision, complete: false, resources, derived, effects, unknown: Vec::new() }, queries))
}
