//! Admission decides who may open a stream. Before an actor is started, admission checks the token and the first request,
//! stores the inline Dataplane, and takes the proxy's connection slot. `admit.rs` runs these steps in order.

mod admit;
mod authenticate;
mod connection_slot;
mod departure;
mod header_token;
mod inline_dataplane;
mod register;
mod stream_counts;
mod stream_token;
mod token_check;
mod token_secrets;

pub(crate) use admit::{Admitted, admit, admit_local, admit_reporter, check_node};
pub(crate) use connection_slot::ConnectionSlot;
pub(crate) use departure::is_end_of_file;
pub(crate) use header_token::{HeaderToken, count_stream, require_token};
pub use inline_dataplane::check_inline_dataplane;
pub(crate) use stream_counts::StreamCounts;
pub(crate) use stream_token::StreamToken;
pub use token_check::TokenCheck;
pub(crate) use token_check::{check_name, check_token, record_refusal, record_unread_refusal};
pub(crate) use token_secrets::follow as follow_token_secrets;

#[cfg(test)]
mod tests;
