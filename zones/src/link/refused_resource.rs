//! Resources that a control plane did not take of the other one.

use std::borrow::Cow;

use model::{Key, Kind, registry};
use serde::{Deserialize, Serialize};
use server::limits::LogLimit;
use store::State;
use wire::zone_link as proto;

use crate::flow::{ZonePeer, explain_unsupported, is_of_global, name_in_zone, names_before_copy};

/// A resource that a control plane did not take of the other one. It keeps its former copy, if it has one.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RefusedResource {
    /// Its type.
    #[serde(rename = "type")]
    pub kind: String,
    /// Its mesh; empty for types of global scope.
    pub mesh: String,
    /// Its name there.
    pub name: String,
    pub reason: String,
}

/// Maximum number of rejections kept.
const REFUSED_MAX: usize = 100;
/// And none after so many bytes of text, because the list is stored again with each message.
const REFUSED_LEN_MAX: usize = 32 << 10;
/// At most this many bytes of a name, or of a reason, are remembered: the other side may have sent anything.
const TEXT_LEN_MAX: usize = 1000;

pub(super) static WARNINGS: LogLimit = LogLimit::for_refusals();

impl RefusedResource {
    pub(super) fn new(id: &proto::ResourceId, reason: &dyn std::fmt::Display) -> Self {
        let proto::ResourceId { r#type, mesh, name } = id;
        let text = |text: &str| shortened(text).to_owned();
        Self { kind: text(r#type), mesh: text(mesh), name: text(name), reason: text(&reason.to_string()) }
    }

    /// Resources of a kind that were not taken, with one reason for all: KDS says no more.
    pub(crate) fn for_kind(kind: Kind, reason: &str) -> Self {
        Self { kind: kind.name.to_owned(), reason: shortened(reason).to_owned(), ..Self::default() }
    }

    /// What a zone did not take, with the name that it has at the global control plane, whose state this is. The zone
    /// chooses the resource and anonymous clients can ask for the result, so no spec is read for it.
    #[must_use]
    pub fn at_global(self, state: &State, zone: &str) -> Self {
        let (peer, kind) = (ZonePeer::new(zone), registry::by_name(&self.kind));
        let has_this_copy = |name: &Cow<'_, str>| {
            let sent = kind.and_then(|kind| state.get(&Key::new(kind, &self.mesh, name)));
            sent.and_then(|sent| name_in_zone(sent, &peer)).is_some_and(|(name, _)| name == self.name)
        };
        let name = names_before_copy(&self.name).find(has_this_copy).map(Cow::into_owned);
        Self { name: name.unwrap_or(self.name), ..self }
    }

    /// The resources of the global control plane that a zone gets in part or not at all, because it cannot check requests.
    pub fn list_unsupported(state: &State, zone: &str) -> Vec<Self> {
        let kinds = [
            registry::MESH_EXTERNAL_AUTHORIZATION,
            registry::MESH_REQUEST_AUTHENTICATION,
            registry::MESH_ROLLOUT,
            registry::MESH_TRAFFIC_PERMISSION,
        ];
        let own = kinds.into_iter().flat_map(|kind| state.list_kind(kind)).filter(|it| is_of_global(it));
        own.filter_map(|it| Some(Self::new(&super::message::id(&it.key), &explain_unsupported(it, zone)?))).collect()
    }

    /// Adds it to a list, unless that is full.
    pub(super) fn add_to(self, list: &mut Vec<Self>) {
        let len = |one: &Self| one.kind.len() + one.mesh.len() + one.name.len() + one.reason.len();
        if list.len() < REFUSED_MAX && list.iter().map(len).sum::<usize>() < REFUSED_LEN_MAX {
            list.push(self);
        }
    }

    pub(crate) fn is(&self, id: &proto::ResourceId) -> bool {
        self.kind == shortened(&id.r#type) && self.mesh == shortened(&id.mesh) && self.name == shortened(&id.name)
    }

    /// Reads what the other side did not take, and logs what is new: it says everything each time. `by` is its name,
    /// `known` what it said before.
    pub(crate) fn read_all(said: &[proto::Refusal], by: &str, known: &[Self]) -> Vec<Self> {
        let mut refused = Vec::new();
        said.iter().take(REFUSED_MAX).for_each(|one| Self::from(one).add_to(&mut refused));
        for Self { kind, mesh, name, reason } in refused.iter().filter(|one| !known.contains(one) && WARNINGS.allows())
        {
            tracing::warn!(by, kind, mesh, name, reason, "the other control plane did not take a resource");
        }
        refused
    }
}

fn shortened(text: &str) -> &str {
    &text[..text.floor_char_boundary(TEXT_LEN_MAX)]
}

impl From<&proto::Refusal> for RefusedResource {
    fn from(refusal: &proto::Refusal) -> Self {
        Self::new(&refusal.id.clone().unwrap_or_default(), &refusal.reason)
    }
}

impl From<&RefusedResource> for proto::Refusal {
    fn from(refused: &RefusedResource) -> Self {
        let RefusedResource { kind, mesh, name, reason } = refused.clone();
        Self { id: Some(proto::ResourceId { r#type: kind, mesh, name }), reason }
    }
}
