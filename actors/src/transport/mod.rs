//! The gRPC messages on the stream of a proxy: reads and decodes requests, and encodes and writes responses.

mod compress;
mod encode;
mod request;
mod request_reader;
mod response_body;

pub(crate) use compress::ResponseEncoding;
pub(crate) use encode::encode_message;
pub(crate) use request::{WireNode, WireRequest, delta_request};
pub(crate) use request_reader::RequestReader;
pub(crate) use response_body::{Outgoing, OutgoingBody, OutgoingSender, short_status, unauthenticated};
