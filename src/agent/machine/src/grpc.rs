//! The frames in which gRPC sends its messages over HTTP/2.

use bytes::{BufMut, Bytes, BytesMut};

/// Bytes of the head of a frame: compression, length.
const HEAD_LEN: usize = 5;

/// Why a body has no readable message.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    #[error("expected one frame with one message")]
    Malformed,
    #[error("compressed messages are not supported")]
    Compressed,
}

/// A message as a frame.
pub fn frame(message: &[u8]) -> Bytes {
    let mut framed = BytesMut::with_capacity(HEAD_LEN + message.len());
    framed.put_u8(0);
    framed.put_u32(u32::try_from(message.len()).unwrap_or(u32::MAX));
    framed.put_slice(message);
    framed.freeze()
}

/// The message in the only frame of a body.
///
/// # Errors
/// If the body is anything but one uncompressed frame.
pub fn unframe(body: &Bytes) -> Result<Bytes, FrameError> {
    let head = body.get(..HEAD_LEN).ok_or(FrameError::Malformed)?;
    if head[0] != 0 {
        return Err(FrameError::Compressed);
    }
    let len = u32::from_be_bytes([head[1], head[2], head[3], head[4]]) as usize;
    if body.len() != HEAD_LEN + len {
        return Err(FrameError::Malformed);
    }
    Ok(body.slice(HEAD_LEN..))
}
