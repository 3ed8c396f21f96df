//! The objects that wait to be reconciled.

use server::limits::{FairQueue, QueueItem};

use crate::objects::ObjectId;

pub(super) type SubjectQueue = FairQueue<Subject>;

/// Routes and Gateways have the names by which their resources are found, also when they are gone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    /// The value of its owner label.
    Route(String),
    /// The name of its MeshGateway. It includes its ListenerSets.
    Gateway(String),
    Class(String),
    TlsPolicy(ObjectId),
}

impl QueueItem for Subject {
    fn queue_key(&self) -> &str {
        match self {
            Self::Route(owner) => owner.split_once('_').map_or(owner, |(namespace, _)| namespace),
            Self::Gateway(name) => name.rsplit_once('.').map_or("", |(_, namespace)| namespace),
            Self::Class(_) => "",
            Self::TlsPolicy((namespace, _)) => namespace,
        }
    }
}
