//! The control plane's side of joining: it issues join tokens, admits machines and zones as members, renews their tokens, and
//! revokes them.
//!
//! The other side is the crate `join-client`: the client that runs on a machine or zone, and the messages that both sides exchange.
//! This crate uses the store and decides who may join. It contains no HTTP code: the crate `api` serves its functions.
//!
//! | module | what it contains |
//! |---|---|
//! | `service` | [`JoinService`], and what it needs to know about the port at which members join |
//! | `records` | the stored records of join tokens and members; [`delete_expired`], the leader's loop |
//! | `new_token` | creates a join token |
//! | `addresses` | the addresses of the control plane that tokens and members get |
//! | `redeem` | decides whether a machine or zone may join |
//! | `platform` | joins with the token of a machine's platform |
//! | `name_reuse` | when a new machine may take the name of another one |
//! | `ledger` | counts members, to distinguish revoked members from those that were lost in a restore |
//! | `readmit` | stores the record of a lost member again |
//! | `refusals` | the refused joins, for `kumactl check` |
//! | `listing` | lists join tokens and members |
//! | `membership` | the requests of members: join, renew and leave |
//! | `signing` | the stored keys that sign and verify tokens |
//! | `issued` | the records of user, dataplane and zone tokens, and of revoked users |
//! | `revoke` | revokes a member, a join token, any other token, or the tokens of a user |

mod addresses;
pub mod issued;
mod ledger;
mod listing;
mod membership;
mod name_reuse;
mod new_token;
mod platform;
mod readmit;
mod records;
mod redeem;
mod refusals;
mod revoke;
mod service;
mod signing;

pub use addresses::JoinAddressError;
pub use ledger::MemberLedger;
pub use listing::list_members;
pub use new_token::{JoinTokenDraft, JoinTokenError, NewJoinToken};
pub use records::{belongs_to_joining, delete_expired, gateway_members, ingress_members, is_join_token_key, members};
pub use refusals::RefusedJoins;
pub use revoke::user::{list_known_users, plan_user_revocation};
pub use revoke::{RevokeError, plan_revocation};
pub use service::{ExposedAddresses, ExposureError, JoinCluster, JoinServer, JoinService};
pub use signing::{find_signing_key, key_ring};

#[cfg(test)]
mod tests;
