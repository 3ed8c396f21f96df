//! Decodes only messages with a limited number of fields. An empty item of a list has two bytes on the wire and up to
//! some hundred in memory, so a limit for the length of a message is not enough.

use std::marker::PhantomData;

use prost::Message;
use prost::bytes::Buf;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder};
use tonic_prost::ProstEncoder;

/// Maximum number of reads from a message. A field needs two or three: enough for the names and versions of 70,000
/// resources.
const READS_MAX: usize = 3 << 18;

/// The longest varint, in bytes.
const VARINT_LEN_MAX: usize = 10;

/// Why a message is not decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadMessage {
    /// It would need too much memory.
    #[error("the message has too many fields")]
    TooManyFields,
    /// It is not a message of its type.
    #[error(transparent)]
    Malformed(#[from] prost::DecodeError),
}

impl From<BadMessage> for Status {
    fn from(error: BadMessage) -> Self {
        match error {
            BadMessage::TooManyFields => Self::resource_exhausted(error.to_string()),
            BadMessage::Malformed(_) => Self::internal(error.to_string()),
        }
    }
}

/// Decodes into an empty message. The reads of the decoder itself are counted, because a second parser could be led to
/// see other fields than the first.
///
/// # Errors
/// [`BadMessage`].
pub fn decode_bounded<M: Message>(message: M, encoded: &[u8]) -> Result<M, BadMessage> {
    decode_within(message, encoded, READS_MAX)
}

/// The same with another limit. A field needs two or three reads.
///
/// # Errors
/// [`BadMessage`].
pub fn decode_within<M: Message>(mut message: M, encoded: &[u8], reads_max: usize) -> Result<M, BadMessage> {
    let mut counted = Counted { rest: encoded, reads: 0, reads_max };
    let merged = message.merge(&mut counted);
    if counted.reads > reads_max {
        return Err(BadMessage::TooManyFields);
    }
    Ok(merged.map(|()| message)?)
}

/// Bytes that end early after too many reads.
struct Counted<'a> {
    rest: &'a [u8],
    reads: usize,
    reads_max: usize,
}

impl Buf for Counted<'_> {
    fn remaining(&self) -> usize {
        self.rest.len()
    }

    fn chunk(&self) -> &[u8] {
        self.rest
    }

    fn advance(&mut self, count: usize) {
        self.rest.advance(count);
        self.reads += 1;
        // prost reads a varint at the very end byte by byte, and does not expect the end to move meanwhile.
        if self.reads > self.reads_max && self.rest.len() > VARINT_LEN_MAX {
            self.rest = &[];
        }
    }
}

/// Decodes the messages of a gRPC stream with [`decode_bounded`].
#[derive(Debug, Default)]
pub struct BoundedDecoder<M>(PhantomData<M>);

impl<M: Message + Default> Decoder for BoundedDecoder<M> {
    type Item = M;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<M>, Status> {
        // The buffer has the whole message in one piece.
        let decoded = decode_bounded(M::default(), buffer.chunk());
        buffer.advance(buffer.remaining());
        Ok(Some(decoded?))
    }
}

/// The codec of services, with a [`BoundedDecoder`].
#[derive(Debug, Default)]
pub struct BoundedCodec<Sent, Received>(PhantomData<(Sent, Received)>);

impl<Sent: Message + 'static, Received: Message + Default + 'static> Codec for BoundedCodec<Sent, Received> {
    type Encode = Sent;
    type Decode = Received;
    type Encoder = ProstEncoder<Sent>;
    type Decoder = BoundedDecoder<Received>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstEncoder::default()
    }

    fn decoder(&mut self) -> Self::Decoder {
        BoundedDecoder::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zone_link::{Changes, Resource};

    #[test]
    fn long_texts_are_taken_and_long_lists_are_not() {
        let puts = vec![Resource { spec: "a".repeat(3 << 20), ..Resource::default() }];
        let long = Changes { puts, ..Changes::default() };
        assert!(decode_bounded(Changes::default(), &long.encode_to_vec()) == Ok(long));
        // Empty resources, and unknown fields of each type. A start of three reads moves the limit within a field.
        for field in [&[10, 0][..], &[10, 3, 26, 1, 97], &[120, 128, 1], &[125, 0, 0, 0, 0], &[123, 124]] {
            for start in 0..3 {
                let encoded = [[122, 1, 0].repeat(start), field.repeat(READS_MAX / 2 + 20)].concat();
                assert_eq!(decode_bounded(Changes::default(), &encoded).err(), Some(BadMessage::TooManyFields));
            }
        }
    }
}
