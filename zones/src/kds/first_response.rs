//! Chooses the resources for the first KDS response of a kind. The receiver deletes every resource that this response omits, so
//! the response should contain all resources of the kind. However, an oversized response ends the stream, and then nothing is
//! synchronized at all.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use model::Resource;
use model::labels::NAMESPACE;

use crate::flow::{Direction, is_of_global, zone_of};

/// The maximum bytes for the protobuf tag and length of one resource in a response.
const FIELD_BYTES: usize = 6;
/// The maximum bytes for the other fields of a response.
const HEAD_BYTES: usize = 1024;

/// Splits the encoded resources into those for the first response, which is limited to `len_max` bytes, and those to send later.
/// Each encoded resource is passed together with its original.
///
/// The space in the first response is shared fairly between owners (namespaces or zones, see [`owner`]), and each owner's
/// smallest resources come first. The global control plane's own resources are always in the first response, even beyond the
/// limit. They may deny traffic, so the receiver must not delete them even briefly.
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
    let mut by_owner = BTreeMap::new();
    let mut in_turns = Vec::new();
    for (original, resource) in &resources {
        let turn = owner(original, direction).map(|owner| {
            let bytes = by_owner.entry(owner).or_insert(0);
            *bytes += len(resource);
            *bytes
        });
        in_turns.push((turn, resource.clone()));
    }
    in_turns.sort_by_key(|(turn, _)| *turn);
    let mut first = Vec::new();
    let mut rest = VecDeque::new();
    let mut bytes = HEAD_BYTES;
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

/// The owner of a resource for [`split`]: its namespace when a zone sends it, and its zone when the global control plane
/// forwards it. `None` for a resource of the global control plane.
fn owner(resource: &Resource, direction: Direction) -> Option<&str> {
    match direction {
        Direction::ToGlobal => Some(resource.label(NAMESPACE).unwrap_or_default()),
        Direction::ToZone => (!is_of_global(resource)).then(|| zone_of(resource)),
    }
}
