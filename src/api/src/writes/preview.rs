//! The handler of `POST /preview`. A global control plane asks its zones for the effects on their proxies.

use std::collections::BTreeSet;

use analysis::preview::{PreviewDetail, rank_by_rate};
use api_types::{Excerpt, NamedResource, PreviewReport, WriteAction, WriteOutcome, WriteRequest, ZoneEffects};
use diagnostics::{DraftEffects, EffectsError, PreviewQuestion};
use futures::future::join_all;
use http::Method;
use model::Key;
use model::kinds::references::is_for_tokens;
use rbac::AccessVerb::{self, Create, Delete, Read, Update};
use rollouts::CompletedWrite;
use store::{DraftState, Op, State, Txn};
use zones::flow::ZonePeer;
use zones::link::ProposedCopies;

use super::draft::{DraftWrites, Purpose, add_warnings, is_object, outcome, read_request};
use super::rollout;
use crate::request::body::BodyKind;
use crate::request::call::Call;
use crate::request::needs::Needs;
use crate::request::routes::{Answer, Routes};
use crate::response::errors::Problem;
use crate::response::json;

type ZoneQueries = Vec<(String, PreviewQuestion)>;

/// Adds the route.
pub(crate) fn add(routes: &mut Routes) {
    routes
        .on(Method::POST, "/preview", Needs::Any(&[Read, Create, Update, Delete]), BodyKind::Resource, preview)
        .summary("Preview writes")
        .description(
            "Writes nothing. Shows which writes would be refused, which proxies would change, which calls would fail \
             or become allowed or denied, and which open connections would be closed. The status is 200 even if a write would be refused. \
             A user who may read all of a mesh, and write nothing in it, gets the preview that a writer would get.",
        )
        .query::<bool>("effects", "`false` only checks the writes, which is fast in a mesh of any size.")
        .query::<bool>("proxies", "`false` may leave out which proxies change and what they cannot apply, which saves most of the time.")
        .body::<WriteRequest>()
        .returns::<PreviewReport>();
}

async fn preview(mut call: Call) -> Answer {
    call.permissions = call.permissions.for_preview(&call.api.store.snapshot()).into();
    call.permissions.check_any_verb(&AccessVerb::WRITES)?;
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
    let DraftWrites { mut draft, outcomes: mut resources, direct, ops, .. } =
        DraftWrites::run(&call, &request, Purpose::Preview, base).await;
    add_warnings(&mut resources, predict_rollouts(&call, draft.base(), &direct, ops)?);
    if let Some(strategy) = &request.rollout {
        rollout::create(&call, &draft, strategy, &request.accept)?;
    }
    rollout::add_policies(&call, &mut draft)?;
    if !has_effects {
        let effects =
            ZoneEffects { not_covered: vec!["all effects: effects=false".to_owned()], ..ZoneEffects::default() };
        let revision = draft.base().revision().0;
        let derived = Excerpt::new([]);
        let unknown = Vec::new();
        return json::bounded_response(&PreviewReport {
            revision,
            complete: false,
            resources,
            derived,
            effects,
            unknown,
        });
    }
    let changes = draft.changes();
    let puts = Vec::from_iter(changes.iter().flat_map(|it| &it.after).map(|it| (&it.key, &it.spec)));
    let unsupported = status::find_unsupported(&call.api.status.peers, &puts).await;
    let own = call.clone();
    let computed = call.compute(move || report(&own, draft, resources)).await?;
    let (mut report, own_effects, queries) =
        computed.map_err(|error| Problem::internal("Could not compute the preview", error))?;
    report.effects = call.api.inspector.previewer.add_measurements(own_effects).await;
    let answers = join_all(queries.iter().map(|(zone, query)| call.api.status.peers.ask_zone(zone, query))).await;
    for ((zone, _), answer) in queries.iter().zip(answers) {
        match answer {
            Ok(effects) => report.effects.add_zone(zone, effects),
            Err(why) => report.unknown.push(why.for_zone(zone)),
        }
    }
    report.effects.unapplied.extend(unsupported.iter().map(Into::into));
    hide_forbidden(&call, &mut report.effects);
    report.complete = report.unknown.is_empty() && report.effects.not_covered.is_empty();
    json::bounded_response(&report)
}

/// The warnings about rollouts that these writes would get.
fn predict_rollouts(call: &Call, base: &State, direct: &[Key], ops: Vec<Op>) -> Result<Vec<(Key, String)>, Problem> {
    let CompletedWrite { mut warnings, holds, .. } = call.complete_write(base, direct, Txn { ops, ..Txn::new() })?;
    warnings.extend(holds.into_iter().map(|(hold, rollout)| match base.get(&rollout) {
        Some(_) => (hold.key, hold.message),
        None => (hold.key, "this change will reach the proxies in stages".to_owned()),
    }));
    Ok(warnings)
}

/// Removes what needs more than the permission to write.
fn hide_forbidden(call: &Call, effects: &mut ZoneEffects) {
    let readable = call.readable_meshes();
    effects.unapplied.retain(|item| readable.contains(&item.mesh));
    effects.warnings.retain(|item| readable.contains(&item.mesh));
    if effects.meshes.extract_if(.., |preview| !readable.contains(&preview.mesh)).count() > 0 {
        // The other notes can name resources of these meshes.
        effects.not_covered =
            vec!["the effects on proxies: they need the right READ on all resources of their mesh".to_owned()];
    }
    let mut hides_differences = false;
    for preview in &mut effects.meshes {
        if call.permissions.check_mesh(&AccessVerb::ViewStats, &preview.mesh).is_err() {
            let broken = &mut preview.effect.broken_calls;
            broken.total -= broken.items.extract_if(.., |calls| calls.measured).count();
            rank_by_rate(broken, None);
            preview.effect.denied_callers = Excerpt::default();
        }
        if call.permissions.check_mesh(&AccessVerb::ViewConfigDump, &preview.mesh).is_err() {
            (preview.effect.groups, hides_differences) = (Excerpt::new([]), true);
        }
    }
    effects.not_covered.extend(
        hides_differences.then(|| "the differences of proxies: they need the right VIEW_CONFIG_DUMP".to_owned()),
    );
}

/// The report without effects, the effects at this control plane, and the query for each zone.
fn report(
    Call { api, permissions, query, .. }: &Call,
    mut draft: DraftState,
    resources: Vec<WriteOutcome>,
) -> Result<(PreviewReport, DraftEffects, ZoneQueries), EffectsError> {
    let has_proxies = query.get("proxies") != Some("false");
    let detail = if has_proxies { PreviewDetail::Everything } else { PreviewDetail::Traffic };
    let mut own = api.inspector.previewer.preview_draft(&mut draft, detail)?;
    let effects = &mut own.effects;
    effects.not_covered.extend((!has_proxies).then(|| "the differences of proxies: proxies=false".to_owned()));
    let skipped: BTreeSet<_> =
        resources.iter().filter(|it| it.action == WriteAction::Skipped).map(|it| &it.resource.kind).collect();
    effects
        .not_covered
        .extend(skipped.iter().map(|kind| format!("objects of kind {kind}: only Kuma resources are previewed")));
    let changes = draft.changes();
    let mut queries = Vec::new();
    let mut withheld = BTreeSet::new();
    for zone in api.status.peers.zone_names(draft.state()) {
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
        !it.key.kind.admin_only
            && !it.key.kind.read_only
            && it.key.kind != model::registry::CONFIG
            && !written.contains(&NamedResource::from(&it.key))
            && it.before.iter().chain(&it.after).all(|version| permissions.may_read(version))
    });
    let derived =
        Excerpt::new(derived.map(outcome).filter(|it| it.action != WriteAction::Unchanged).collect::<Vec<_>>());
    let revision = draft.base().revision().0;
    let effects = ZoneEffects::default();
    Ok((PreviewReport { revision, complete: false, resources, derived, effects, unknown: Vec::new() }, own, queries))
}
