//! Combines what the zone of a caller and the zones of its servers know.

use std::collections::BTreeSet;
use std::fmt::Display;

use api_types::{Caveat, CaveatReason, EndpointGroup, GatewayStep, RequestExplanation, RequestVerdict};
use serde::{Deserialize, Serialize};

use super::server::{ArrivingCall, ServerSide};

/// Each instance of a service can have the same caveat. This many of each reason are listed, and the others counted.
const CAVEATS_MAX: usize = 5;

/// An explanation that lacks the endpoints of other zones.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CallerSide {
    pub(super) explanation: RequestExplanation,
    /// The zones that know them, each with the call that arrives there.
    pub questions: BTreeSet<(String, ArrivingCall)>,
}

impl CallerSide {
    /// The explanation, given for each of the questions the answer, or why there is none.
    pub fn complete<E: Display>(self, answers: impl IntoIterator<Item = Result<ServerSide, E>>) -> RequestExplanation {
        let mut all = self.explanation;
        for ((zone, call), answer) in self.questions.into_iter().zip(answers) {
            match answer {
                Ok(side) => insert_zone(&mut all, &zone, &call, side),
                Err(why) => {
                    let message = format!("zone {zone} could not be asked: {why}");
                    all.caveats.insert(Caveat { reason: CaveatReason::NotAsked, message });
                }
            }
        }
        RequestExplanation {
            verdict: apply_gateway_steps(&all.gateway, combine_verdicts(&all)),
            partial: is_partial(&all.caveats),
            caveats: shortened(all.caveats),
            ..all
        }
    }
}

/// Replaces the ingresses of a zone by the endpoints behind them.
fn insert_zone(explanation: &mut RequestExplanation, zone: &str, call: &ArrivingCall, side: ServerSide) {
    let backends = explanation.routes.iter_mut().flat_map(|route| &mut route.backends);
    for groups in backends.filter(|it| it.service.kri == call.port).map(|it| &mut it.endpoints) {
        let Some(at) = groups.iter().position(|it| it.zone == zone && !it.via.is_empty()) else { continue };
        let EndpointGroup { standby, via, .. } = groups[at].clone();
        let behind =
            |it: &EndpointGroup| EndpointGroup { zone: zone.to_owned(), standby, via: via.clone(), ..it.clone() };
        groups.splice(at..=at, side.groups.iter().map(behind));
    }
    let in_zone = |it: Caveat| Caveat { message: format!("zone {zone}: {}", it.message), ..it };
    explanation.caveats.extend(side.caveats.into_iter().map(in_zone));
}

fn combine_verdicts(explanation: &RequestExplanation) -> RequestVerdict {
    let groups = explanation.routes.iter().flat_map(|route| &route.backends).flat_map(|backend| &backend.endpoints);
    let of_groups = groups.filter(|group| !group.standby).map(|group| group.verdict);
    let verdicts: BTreeSet<_> = of_groups.chain(explanation.routes.iter().filter_map(|route| route.verdict)).collect();
    match verdicts.first() {
        _ if explanation.scope.address.is_none() => RequestVerdict::OutOfScope,
        Some(only) if verdicts.len() == 1 => *only,
        Some(_) if !verdicts.contains(&RequestVerdict::Unknown) => RequestVerdict::Mixed,
        _ => RequestVerdict::Unknown,
    }
}

/// The first step that ends the request decides. One with an unknown result matters only if the routes allow the request.
fn apply_gateway_steps(steps: &[GatewayStep], of_routes: RequestVerdict) -> RequestVerdict {
    let verdicts = steps.iter().map(|step| step.verdict).chain([of_routes]).filter(|it| *it != RequestVerdict::Allowed);
    verdicts.min_by_key(|it| *it == RequestVerdict::Unknown).unwrap_or(of_routes)
}

pub(super) fn is_partial(caveats: &BTreeSet<Caveat>) -> bool {
    caveats.iter().any(|caveat| caveat.reason == CaveatReason::NotAsked)
}

pub(super) fn shortened(caveats: BTreeSet<Caveat>) -> BTreeSet<Caveat> {
    let mut all = Vec::from_iter(caveats);
    let mut listed = BTreeSet::new();
    for same in all.chunk_by_mut(|a, b| a.reason == b.reason) {
        if let more @ 1.. = same.len().saturating_sub(CAVEATS_MAX) {
            same[CAVEATS_MAX - 1].message += &format!(" (and {more} more like this)");
        }
        listed.extend(same.iter().take(CAVEATS_MAX).cloned());
    }
    listed
}
