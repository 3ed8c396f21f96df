//! Decodes only messages with a limited number of fields. An empty item of a list has two bytes on the wire and up to
//! some hundred in memory, so a limit for the length of a message is not enough.

use std::marker::PhantomData;

use prost::Message;
use prost::bytes::Buf;
use prost::encoding::{WireType, decode_key, decode_varint};
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder};
use tonic_prost::ProstEncoder;

/// Maximum number of texts and messages in a message: enough for the names and versions of 65,000 resources.
const FIELDS_MAX: usize = 1 << 18;

/// prost decodes no deeper messages.
const DEPTH_MAX: usize = 100;

/// A message with too many fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the message has more than {FIELDS_MAX} fields")]
pub struct TooManyFields;

/// Counts the fields of an encoded message, without its schema. A text that looks like a message counts as one.
///
/// # Errors
/// When there are too many.
pub fn check_fields(message: &[u8]) -> Result<(), TooManyFields> {
    // A field has at least two bytes.
    if message.len() > 2 * FIELDS_MAX && count_fields(message, 0) > FIELDS_MAX { Err(TooManyFields) } else { Ok(()) }
}

fn count_fields(mut rest: &[u8], depth: usize) -> usize {
    let mut count = 0;
    while count <= FIELDS_MAX
        && depth <= DEPTH_MAX
        && let Some(content) = next_delimited(&mut rest)
    {
        count += 1 + count_fields(content, depth + 1);
    }
    count
}

/// The content of the next field that has a length; `None` at the end, and where it is no message.
fn next_delimited<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    while !rest.is_empty() {
        match decode_key(rest).ok()?.1 {
            WireType::LengthDelimited => {
                let len = usize::try_from(decode_varint(rest).ok()?).ok()?;
                return rest.split_off(..len);
            }
            WireType::Varint => _ = decode_varint(rest).ok()?,
            WireType::SixtyFourBit => *rest = rest.get(8..)?,
            WireType::ThirtyTwoBit => *rest = rest.get(4..)?,
            WireType::StartGroup | WireType::EndGroup => {}
        }
    }
    None
}

/// Decodes messages that pass [`check_fields`].
#[derive(Debug, Default)]
pub struct BoundedDecoder<M>(PhantomData<M>);

impl<M: Message + Default> Decoder for BoundedDecoder<M> {
    type Item = M;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<M>, Status> {
        // The buffer has the whole message in one piece.
        check_fields(buffer.chunk()).map_err(|error| Status::resource_exhausted(error.to_string()))?;
        M::decode(buffer).map(Some).map_err(|error| Status::internal(error.to_string()))
    }
}

/// The codec of generated services, with a [`BoundedDecoder`].
#[derive(Debug, Default)]
pub(crate) struct BoundedCodec<Sent, Received>(PhantomData<(Sent, Received)>);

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
    use crate::zone_link::{Changes, Resource, ZoneMessage, zone_message};

    #[test]
    fn long_texts_are_taken_and_long_lists_are_not() {
        let checked = |puts| {
            let changes = zone_message::Message::Changes(Changes { puts, ..Changes::default() });
            check_fields(&ZoneMessage { message: Some(changes) }.encode_to_vec())
        };
        let spec = r#"{"address":"10.0.0.1","port":80}"#.repeat(100_000);
        assert_eq!(checked(vec![Resource { spec, ..Resource::default() }]), Ok(()));
        assert_eq!(checked(vec![Resource::default(); FIELDS_MAX]), Err(TooManyFields));
    }
}
