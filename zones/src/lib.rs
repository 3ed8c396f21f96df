//! Synchronizes resources between a global control plane and its zones.
//!
//! A *zone* is a control plane that serves the proxies of one cluster or site. The *global control plane* serves no proxies: it
//! distributes meshes and policies to all zones, and collects their resources. The leader of each zone connects to one replica
//! (here also called an *instance*) of the global control plane. Connections are never opened in the other direction.
//!
//! # What is exchanged
//!
//! | direction | content |
//! |---|---|
//! | global to zone | Meshes, policies and other resources that users write on global, and the Secrets that the zone needs |
//! | zone to global | the zone's own resources, such as Dataplanes, their insights, MeshServices and policies |
//! | zone to other zones, through global | MeshServices, MeshZoneAddresses, and policies that a service's owner wrote for its clients |
//! | queries from global to a zone | Envoy's admin pages, a proxy's configuration, which proxies run a revision, faults and more |
//!
//! The receiver stores a *copy* of each resource. The name of most copies includes a hash of their origin, so that resources from
//! different zones do not collide. The sender owns (*governs*) its copies: only the sender may replace or delete them. The
//! receiver validates each copy. If the receiver rejects a copy, it keeps that copy's previous version, stores the other copies,
//! and reports a [`link::RefusedResource`]. [`flow`] implements these rules as pure functions.
//!
//! # The two protocols
//!
//! A zone first tries this project's own protocol, the *link*, and falls back to KDS if the server does not implement the link.
//! A global control plane serves both protocols on one port. Both use the rules in [`flow`], and commit through the same
//! [`link::Inbox`].
//!
//! | | [`link`] | [`kds`] (Kuma Discovery Service) |
//! |---|---|---|
//! | used when | both sides run this project | one side runs Kuma |
//! | gRPC streams | one for everything | one for each direction, and three for Envoy's admin pages |
//! | unit of transfer | a transaction of the sender's store | the changes of one kind, as delta xDS |
//! | after a reconnect | resumes at the stored [`link::Position`] | sends all resources again |
//! | damaged copies | found by a periodic digest, and repaired | repaired at the next reconnect |
//! | queries | all | only Envoy's admin pages |
//!
//! A *full sync* sends all copies, and the receiver deletes any of the sender's copies that the sync omits. The link needs a
//! full sync when it cannot resume, for example on the first connection or after a store was restored from a backup. A zone
//! takes nothing from a global control plane with another cluster ID until an administrator calls [`link::confirm_global`].
//!
//! # The zone actor
//!
//! The global control plane starts one `ZoneActor` (`global/zone_actor.rs`) for each link, after it has authenticated the zone
//! and both sides have exchanged hello messages. The actor runs on the same threads as the actors of meshes and proxies. Zones
//! that run Kuma have no actor: each of their streams is a task (see `global/kds_zone.rs`). The client that runs in the zone
//! is also a plain task.
//!
//! ## State
//!
//! | field | purpose |
//! |---|---|
//! | `slot` | the zone's entry in [`global::ConnectedZones`], where others read its [`global::ZoneStatus`] and send it queries |
//! | `inbox` | validates and commits the zone's changes |
//! | `outgoing` | the bounded queues of acknowledgments and queries to the zone |
//! | `unanswered` | the changes that the zone has not acknowledged yet |
//! | `questions` | the queries that the zone has not answered yet |
//! | `subscription` | the record of this connection, which is written to the ZoneInsight |
//!
//! A companion task reads the store's changes through a [`link::Outbox`] and sends them to the zone. It also watches for
//! reasons to close the link. The task keeps doing both while the actor waits for a commit.
//!
//! ## Messages
//!
//! | message | from | the actor |
//! |---|---|---|
//! | `Changes` | the zone | commits them and acknowledges them; it handles nothing else meanwhile |
//! | `Received` | the zone | records which revision the zone has stored, and which resources it has rejected |
//! | `Answer` | the zone | collects the pieces of an answer, and passes it to the caller |
//! | `ZoneReport` | the zone | records the number of replicas and proxies, and the revision that the proxies run |
//! | `AskedQuestion` | [`global::ConnectedZones::ask`] | forwards the query to the zone |
//! | `Shipped` | the companion task | records that a revision was sent |
//! | `EndLink` | the companion task | sends the reason to the zone, and stops |
//!
//! One timer writes the ZoneInsight, and another increments the connection's heartbeat counter.
//!
//! ## Supervision
//!
//! The actor lives as long as its connection, and is never restarted. It stops when the stream ends or a commit fails, when the
//! zone's token expires or is revoked, when another connection of the zone takes over, and when the control plane shuts down.
//! The actor also stops when the zone's quota has room again for rejected resources, so that the zone reconnects and resends them.
//!
//! Recovery is the zone's job: [`zone::run`] reconnects with exponential backoff, and a new actor resumes from the store. No
//! change is lost, because the resume position is committed in the same transaction as the changes. Pending queries fail, and
//! the zone keeps serving its proxies from its own store. If a whole instance crashes, [`global::GoneInstances`] marks that
//! instance's zones as disconnected.
//!
//! # Directories
//!
//! | directory | what it contains |
//! |---|---|
//! | `flow` | pure functions that decide which resources are sent where, build their copies, and validate received copies |
//! | `link` | this project's protocol: the outbox that sends changes, the inbox that commits them, positions, digests and quotas |
//! | `kds` | Kuma's protocol: the encoding of resources, and the sending and receiving side of a stream |
//! | `global` | the server on the global control plane: gRPC services, the zone actor, and the registry of connected zones |
//! | `global/admission` | authenticates zones, and detects when their tokens expire or are revoked |
//! | `global/insight` | records connections in ZoneInsights, and finds out which instance holds a zone's connection |
//! | `zone` | the client in a zone: connects and reconnects, keeps its credentials current, and answers queries |
//! | `sim` | a test that runs a global control plane and three zones under random edits and faults, and compares them with a model |
//! | `tests` | tests that connect both sides over gRPC |
//!
//! `global` and `zone` do not import each other. Both build on `kds` and `link`; `kds` builds on `link`, and all of them on
//! `flow`.

pub mod flow;
pub mod global;
pub mod kds;
pub mod link;
mod token_expiry;
pub mod zone;

#[cfg(test)]
mod sim;
#[cfg(test)]
mod tests;
