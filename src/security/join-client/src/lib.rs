//! How machines and zones join a control plane, renew their tokens and leave: the join token, the messages and the client.
//! The control plane's side, which decides who may join, is the crate `join-server`.
//!
//! 1. The client stores a [`MemberSecret`]. With it, an interrupted join can be repeated.
//! 2. It fetches the CAs over a connection that it cannot verify yet, and keeps those that the [`JoinToken`] pins.
//! 3. It sends the join token to a server that these CAs vouch for, and gets a [`Membership`].
//! 4. It renews the token of the membership with [`keep_renewed`].
//!
//! `token` has the join token, `messages` the JSON bodies, `client` the requests, `renewal` the loop of step 4, and `error`
//! the failures with their remedies.

mod client;
mod error;
pub mod messages;
mod renewal;
mod token;

pub use client::{Membership, join_machine, join_zone};
pub use error::{JoinError, JoinRefusal, NOT_ROUTED_REMEDY};
pub use identity::token::JoinGrant;
pub use renewal::keep_renewed;
pub use token::{JoinToken, MemberSecret, TrustAnchors};
