//! Previews the effect of proposed changes on a zone. Computes the resources that the zone would receive and store if the global
//! control plane committed the changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::kinds::references::secrets_read_for;
use model::{Change, Key, Labels};
use serde::{Deserialize, Serialize};
use store::{State, Txn};
use wire::zone_link as proto;

use super::message;
use super::outbox::{Step, has_secret};
use super::receiver::Receiver;
use super::refused_resource::RefusedResource;
use super::sender::Sender;
use super::stored_name::stored_key;
use crate::flow::ZonePeer;

/// The proposed writes and deletions of the copies in one zone.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ProposedCopies(Vec<ProposedCopy>);

#[derive(Debug, Serialize, Deserialize)]
struct ProposedCopy {
    kind: String,
    mesh: String,
    name: String,
    /// The labels and the JSON of the spec; `None` for a deletion.
    content: Option<(Labels, String)>,
}

impl ProposedCopies {
    /// Computes the copies that `zone` would receive for the `changes` between two states. Also returns the keys of the withheld
    /// resources. A preview must not reveal uncommitted secrets to a zone, so it withholds new or changed secrets, and the
    /// resources that refer to them.
    pub fn between(zone: &ZonePeer, before: &State, after: &State, changes: &[Change]) -> (Self, BTreeSet<Key>) {
        let [previous, receiver] = [before, after].map(|state| {
            let mut receiver = Receiver::Zone(zone.clone());
            receiver.read_state(state);
            receiver
        });
        let changed = changes.iter().flat_map(|change| [&change.before, &change.after]).flatten();
        let mut keys: BTreeSet<_> =
            changed.flat_map(|it| secrets_read_for(it).into_iter().chain([it.key.clone()])).collect();
        if !previous.gets_same_copies(&receiver) {
            keys.extend(after.iter().map(|resource| resource.key.clone()));
        }
        let step = |key| {
            let copy = |state: &State, receiver: &Receiver| receiver.copy(state.get(key)?);
            (key, Step::between(copy(before, &previous), copy(after, &receiver)))
        };
        let steps: BTreeMap<_, _> = keys.iter().map(step).collect();
        let is_secret = |key: &Key| steps.get(key).and_then(|step| step.put.as_ref()).is_some_and(has_secret);
        let mut copies = Self::default();
        let mut withheld = BTreeSet::new();
        for (&key, Step { gone, put }) in &steps {
            let mut needed = after.get(key).into_iter().flat_map(|resource| secrets_read_for(resource));
            if is_secret(key) || needed.any(|secret| is_secret(&secret)) {
                withheld.insert(key.clone());
                continue;
            }
            gone.iter().for_each(|gone| copies.push(gone, None));
            put.iter().for_each(|put| copies.push(&put.key, Some((put.labels.clone(), put.spec.json().to_owned()))));
        }
        (copies, withheld)
    }

    fn push(&mut self, key: &Key, content: Option<(Labels, String)>) {
        let proto::ResourceId { r#type: kind, mesh, name } = message::id(key);
        self.0.push(ProposedCopy { kind, mesh, name, content });
    }

    /// Returns the transaction that the zone would commit, and the resources that it would reject. `namespace` is the
    /// namespace in which the zone's store keeps copies.
    pub fn receive(self, state: &State, namespace: Option<&str>) -> (Txn, Vec<RefusedResource>) {
        let mut txn = Txn::new();
        let mut refused = Vec::new();
        for ProposedCopy { kind, mesh, name, content } in self.0 {
            let id = proto::ResourceId { r#type: kind, mesh, name };
            match receive_one(state, namespace, &id, content) {
                Ok(one) => txn.ops.extend(one.ops),
                Err(why) => refused.push(RefusedResource::new(&id, &why)),
            }
        }
        (txn, refused)
    }
}

fn receive_one(
    state: &State,
    namespace: Option<&str>,
    id: &proto::ResourceId,
    content: Option<(Labels, String)>,
) -> Result<Txn, Box<dyn std::error::Error>> {
    let sender = Sender::Global { term: 0 };
    let key = stored_key(message::read_id(id)?, namespace);
    let stored = state.get(&key).map(Arc::as_ref);
    let Some((labels, spec)) = content else {
        let Some(stored) = stored.filter(|stored| sender.governs(stored)) else { return Ok(Txn::new()) };
        return sender.reason_to_keep(state, stored).map_or(Ok(Txn::new().delete(key)), |why| Err(why.into()));
    };
    let sent = proto::Resource { id: Some(id.clone()), labels: labels.into_iter().collect(), spec, status: None };
    let mut copy = message::read(sent).copy?;
    let bytes = message::size(&copy);
    if bytes > message::RESOURCE_BYTES_MAX {
        return Err(message::UnreadableResource::TooLong(bytes).into());
    }
    copy.key = key;
    Ok(Txn::new().put_with(sender.put(sender.accept(copy, stored, state)?)))
}
