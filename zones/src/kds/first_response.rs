//! Chooses what the first response of a kind has. The receiver deletes what is not in it, so it should have everything. But a response
//! that is too long ends the stream, and then nothing is exchanged at all.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use model::Resource;
use model::labels::NAMESPACE;

use crate::flow::{Direction, is_of_global, zone_of};

/// The tag and the length of a resource in a response, at most.
const FIELD_BYTES: usize = 6;
/// The other fields of a response, at most.
const HEAD_BYTES: usize = 1024;

/// Splits encoded copies, each with its original, into a response of at most `len_max` bytes and the rest. Owners take turns,
/// each with its small resources first. What was written on the global control plane is always in the response: it can be a denial.
pub(super) fn split(
    mut resources: Vec<(&Resource, Bytes)>,
    direction: Direction,
    len_max: usize,
) -> (Vec<Bytes>, VecDeque<Bytes>) {
    let len = |resource: &Bytes| resource.len() + FIELD_BYTES;
    if HEAD_BYTES + resources.iter().map(|(_, resource)| len(resource)).sum::<usize>() <= len_max {
        return (resources.into_iter().map(|(_, resource)| resource).collect(), VecDeque::new());
    }
    resources.sort_by_key(|(_, resource)| resource.len());
    let (mut by_owner, mut in_turns) = (BTreeMap::new(), Vec::new());
    for (original, resource) in &resources {
        let turn = owner(original, direction).map(|owner| {
            let bytes = by_owner.entry(owner).or_insert(0);
            *bytes += len(resource);
            *bytes
        });
        in_turns.push((turn, resource.clone()));
    }
    in_turns.sort_by_key(|(turn, _)| *turn);
    let (mut first, mut rest, mut bytes) = (Vec::new(), VecDeque::new(), HEAD_BYTES);
    for (turn, resource) in in_turns {
        bytes += len(&resource);
        if turn.is_none() || bytes <= len_max {
            first.push(resource);
        } else {
            rest.push_back(resource);
        }
    }
    (first, rest)
}

/// The namespace of a resource within a zone, and its zone elsewhere; `None` for one of the global control plane.
fn owner(resource: &Resource, direction: Direction) -> Option<&str> {
    match direction {
        Direction::ToGlobal => Some(resource.label(NAMESPACE).unwrap_or_default()),
        Direction::ToZone => (!is_of_global(resource)).then(|| zone_of(resource)),
    }
}
