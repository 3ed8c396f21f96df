//! The record of a resource that one control plane sent and the other rejected.

use std::borrow::Cow;

use model::registry::peer_schema::PeerSchema;
use model::{Key, Kind, registry};
use serde::{Deserialize, Serialize};
use server::limits::LogLimit;
use store::State;
use wire::zone_link as proto;

use crate::flow::{ZonePeer, explain_unsupported, is_of_global, name_in_zone, names_before_copy};

/// A resource that the receiving control plane has rejected. The receiver keeps its previous copy, if it has one.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RefusedResource {
    /// The kind of the resource.
    #[serde(rename = "type")]
    pub kind: String,
    /// The mesh of the resource; empty for kinds with global scope.
    pub mesh: String,
    /// The name of the copy, as it was sent.
    pub name: String,
    pub reason: String,
}

/// Maximum number of rejections kept.
const REFUSED_MAX: usize = 100;
/// The size limit of the list of rejections, in bytes of text. The limit is needed because the whole list is written to the
/// store again for each received message.
const REFUSED_LEN_MAX: usize = 32 << 10;
/// Names and reasons are truncated to this many bytes, because the other control plane can send text of any length.
const TEXT_LEN_MAX: usize = 1000;

pub(super) static WARNINGS: LogLimit = LogLimit::for_refusals();

impl RefusedResource {
    pub(super) fn new(id: &proto::ResourceId, reason: &dyn std::fmt::Display) -> Self {
        let proto::ResourceId { r#type, mesh, name } = id;
        let text = |text: &str| shortened(text).to_owned();
        Self { kind: text(r#type), mesh: text(mesh), name: text(name), reason: text(&reason.to_string()) }
    }

    /// A rejection for a whole kind, with one reason for all its resources. KDS gives no more detail.
    pub(crate) fn for_kind(kind: Kind, reason: &str) -> Self {
        Self { kind: kind.name.to_owned(), reason: shortened(reason).to_owned(), ..Self::default() }
    }

    /// Translates the name in a zone's rejection back to the name of the original resource. `state` is the state of the global
    /// control plane.
    ///
    /// The lookup avoids reading specs, because its input and output are both exposed: the zone chooses the name to look up, and
    /// anonymous clients can request the result.
    #[must_use]
    pub fn at_global(self, state: &State, zone: &str) -> Self {
        let peer = ZonePeer::new(zone);
        let kind = registry::by_name(&self.kind);
        let has_this_copy = |name: &Cow<'_, str>| {
            let sent = kind.and_then(|kind| state.get(&Key::new(kind, &self.mesh, name)));
            sent.and_then(|sent| name_in_zone(sent, &peer)).is_some_and(|(name, _)| name == self.name)
        };
        let name = names_before_copy(&self.name).find(has_this_copy).map(Cow::into_owned);
        Self { name: name.unwrap_or(self.name), ..self }
    }

    /// Lists the global control plane's resources that a zone with this schema cannot fully apply. The zone receives these
    /// resources only partially or not at all.
    pub fn list_unsupported(state: &State, zone: &str, schema: PeerSchema) -> Vec<Self> {
        let own = schema.list_incomplete_kinds().flat_map(|kind| state.list_kind(kind)).filter(|it| is_of_global(it));
        own.filter_map(|it| Some(Self::new(&super::message::id(&it.key), &explain_unsupported(it, zone, schema)?)))
            .collect()
    }

    /// Adds this rejection to a list, unless the list is full.
    pub(super) fn add_to(self, list: &mut Vec<Self>) {
        let len = |one: &Self| one.kind.len() + one.mesh.len() + one.name.len() + one.reason.len();
        if list.len() < REFUSED_MAX && list.iter().map(len).sum::<usize>() < REFUSED_LEN_MAX {
            list.push(self);
        }
    }

    pub(crate) fn is(&self, id: &proto::ResourceId) -> bool {
        self.kind == shortened(&id.r#type) && self.mesh == shortened(&id.mesh) && self.name == shortened(&id.name)
    }

    /// Reads the rejections that the other control plane reports. Each report repeats the whole list, so only new rejections are
    /// logged. `by` is the name of the other control plane, and `known` is its previous report.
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
