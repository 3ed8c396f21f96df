//! Asks all replicas what is not in effect.

use std::time::Duration;

use futures::future::join_all;

use super::list::UnappliedList;
use crate::replicas::replica_admin::ReplicaReply;
use crate::replicas::replica_question::ReplicaQuestion;
use crate::response::silent::Silent;
use crate::settings::ApiState;

/// How long another replica may take to answer.
pub(crate) const REPLICA_TIMEOUT: Duration = Duration::from_secs(2);

impl UnappliedList {
    /// What all replicas know.
    pub async fn of_all_replicas(api: &ApiState) -> Self {
        let replies = join_all(ReplicaQuestion::Unapplied.ask::<Self>(api, REPLICA_TIMEOUT)).await;
        let mut list = Self::of_this_replica(api);
        for ReplicaReply { id, address, answer } in replies {
            match answer {
                Ok(mut other) => {
                    other.replicas.iter_mut().for_each(|replica| replica.peer = Some((id, address.clone())));
                    list.append(other);
                }
                Err(why) => list.unknown.push(Silent::Replica { zone: String::new(), id, address, why }),
            }
        }
        // Every replica reports the stored resources.
        for items in [&mut list.items, &mut list.warnings] {
            items.sort();
            items.dedup();
        }
        Self { total: list.items.len(), ..list }
    }
}
