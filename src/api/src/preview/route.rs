//! The handler of `POST /preview`. A global control plane asks its zones for the effects on their proxies.

use std::collections::BTreeSet;
use std::sync::Arc;

use answers::preview::Excerpt;
use axum::routing::MethodFilter;
use futures::future::join_all;
use identity::Action;
use model::kinds::references::is_for_tokens;
use store::DraftState;
use zones::flow::ZonePeer;
use zones::link::ProposedCopies;

use super::effects::{self, EffectsError};
use super::report::{MeshPreview, PreviewReport, PreviewRequest, WriteAction, WriteOutcome, ZoneEffects};
use super::writes::{DraftWrites, Verb, is_object, outcome};
use crate::control_plane::{NamedResource, UnappliedStatus};
use crate::request::body::Takes;
use crate::request::call::Call;
use crate::request::routes::{Answer, Routes};
use crate::resources::admission::check_parsed_size;
use crate::response::errors::Problem;
use crate::response::json;
use crate::settings::ApiState;
use crate::zones::zone_query::{self, ZoneQuery};

/// Adds the route.
pub(crate) fn add(routes: &mut Routes) {
    // All kinds but secrets need the same permission as a Mesh. Each resource is checked again.
    routes
        .on(MethodFilter::POST, "/preview", Takes::Resource(model::registry::MESH), preview)
        .summary("Preview writes")
        .description(
            "Writes nothing. Shows which writes would be refused, which proxies would change, and which calls would become \
             allowed or denied. It needs the permission to write the resources. The status is 200 even if a write would be refused.",
        )
        .query::<bool>("effects", "`false` only checks the writes, which is fast in a mesh of any size.")
        .body::<PreviewRequest>()
        .returns::<PreviewReport>();
}

async fn preview(call: Call) -> Answer {
    let body = call.body.clone();
    let parse =
        move || check_parsed_size(&body).and_then(|()| serde_json::from_slice(&body).map_err(|e| e.to_string()));
    let PreviewRequest { apply, delete } = call.compute(parse).await?.map_err(Problem::bad_request)?;
    if call.api.preview.objects.is_none() && apply.iter().chain(&delete).any(is_object) {
        return Err(Problem::not_implemented(
            "Kubernetes objects need a control plane on Kubernetes: send type, mesh, name and spec",
        ));
    }
    // A replica that is cut off must not report that nothing would change.
    let has_effects = call.query.get("effects") != Some("false");
    let base = if has_effects { call.acknowledged_state().await? } else { call.api.store.snapshot() };
    let (mut writes, mut resources) = (DraftWrites::new(&call, base), Vec::new());
    for (verb, documents) in [(Verb::Apply, apply), (Verb::Delete, delete)] {
        for document in documents {
            resources.push(writes.write(verb, document).await);
            // A directory can have thousands of resources, and this thread also serves proxies.
            tokio::task::yield_now().await;
        }
    }
    let (api, draft) = (Arc::clone(&call.api), writes.draft);
    if !has_effects {
        let effects =
            ZoneEffects { not_covered: vec!["all effects: effects=false".to_owned()], ..ZoneEffects::default() };
        let (revision, derived, unknown) = (draft.base().revision().0, Excerpt::of([]), Vec::new());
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
    let answers = join_all(queries.iter().map(|(zone, query)| zone_query::ask(&call.api, zone, query))).await;
    for ((zone, _), answer) in queries.iter().zip(answers) {
        match answer {
            Ok(effects) => report.effects.add_zone(zone, effects),
            Err(silent) => report.unknown.push(silent),
        }
    }
    let effects = &mut report.effects;
    if call.may(Action::ViewConfigDump).is_err() && !effects.meshes.is_empty() {
        effects.meshes.iter_mut().for_each(|mesh| mesh.effect.groups = Excerpt::of([]));
        effects
            .not_covered
            .push("the differences of proxies: they need the permission access.static.viewConfigDump".to_owned());
    }
    report.complete = report.unknown.is_empty() && effects.not_covered.is_empty();
    json::bounded_response(&report)
}

/// The report of this control plane alone, and the query for each zone.
fn report(
    api: &ApiState,
    mut draft: DraftState,
    resources: Vec<WriteOutcome>,
) -> Result<(PreviewReport, Vec<(String, ZoneQuery)>), EffectsError> {
    let mut effects = effects::of_draft(api, &mut draft)?;
    let skipped: BTreeSet<_> =
        resources.iter().filter(|it| it.action == WriteAction::Skipped).map(|it| &it.resource.kind).collect();
    effects
        .not_covered
        .extend(skipped.iter().map(|kind| format!("objects of kind {kind}: only Kuma resources are previewed")));
    let (changes, mut queries, mut withheld) = (draft.changes(), Vec::new(), BTreeSet::new());
    for zone in api.zones.iter().flat_map(|_| crate::zones::propagation::zones(draft.state())) {
        let peer = api.preview.global.as_ref().map_or_else(|| ZonePeer::new(&zone), |global| global.peer(&zone));
        let (copies, secrets) = ProposedCopies::between(&peer, draft.base(), draft.state(), &changes);
        withheld.extend(secrets.into_iter().filter(|key| !is_for_tokens(&key.name)).map(|key| key.kind));
        queries.push((zone, ZoneQuery::Preview(copies)));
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
        Excerpt::of(derived.map(outcome).filter(|it| it.action != WriteAction::Unchanged).collect::<Vec<_>>());
    let revision = draft.base().revision().0;
    Ok((PreviewReport { revision, complete: false, resources, derived, effects, unknown: Vec::new() }, queries))
}

impl ZoneEffects {
    fn add_zone(&mut self, zone: &str, other: Self) {
        let in_zone = |item| UnappliedStatus { zone: zone.to_owned(), ..item };
        self.meshes.extend(other.meshes.into_iter().map(|mesh| MeshPreview { zone: zone.to_owned(), ..mesh }));
        self.unapplied.extend(other.unapplied.into_iter().map(in_zone));
        self.warnings.extend(other.warnings.into_iter().map(in_zone));
        self.not_covered.extend(other.not_covered.iter().map(|what| format!("zone {zone}: {what}")));
    }
}
