//! Follows the frames that an HTTP/2 client sends (RFC 9113, section 4.1), because each can take much more memory than its length.
//!
//! In HTTP/1.1 it finds nearly none: text reads as a frame of a megabyte or more.

/// The bytes before the first frame, and before the payload of each.
const PREFACE_LEN: usize = 24;
const HEADER_LEN: usize = 9;
/// The type of a frame that begins a request or its trailers.
const HEADERS: u8 = 1;

/// The memory for a frame that waits to be handled, without its payload.
const FRAME_BYTES: usize = 256;
/// The memory for a block of headers: hundreds of fields that have one byte each on the wire, or a request and its short answer.
const HEADER_BLOCK_BYTES: usize = 48 << 10;
/// So many blocks do not count. A proxy opens one stream for its configuration, and one for health checks.
const FREE_HEADER_BLOCKS: usize = 2;

/// The frames of one connection.
pub(crate) struct FrameCounter {
    /// Bytes until the next frame begins.
    to_skip: usize,
    /// The header of that frame, and how much of it has arrived.
    header: [u8; HEADER_LEN],
    header_len: usize,
    header_blocks: usize,
    /// The connection cannot keep more at once, so further ones do not count.
    header_blocks_max: usize,
}

impl FrameCounter {
    pub(crate) fn new(streams_max: u32) -> Self {
        // The request and the trailers of each stream, and one block that is not finished.
        let header_blocks_max = 2 * streams_max as usize + 1;
        Self { to_skip: PREFACE_LEN, header: [0; HEADER_LEN], header_len: 0, header_blocks: 0, header_blocks_max }
    }

    /// The most memory that the next bytes of the connection can take.
    pub(crate) fn memory_of(&mut self, mut read: &[u8]) -> usize {
        let mut bytes = read.len();
        while let Some([next, rest @ ..]) = read.get(self.to_skip..) {
            self.header[self.header_len] = *next;
            (self.to_skip, self.header_len, read) = (0, self.header_len + 1, rest);
            if self.header_len == HEADER_LEN {
                bytes += self.begin_payload();
            }
        }
        self.to_skip -= read.len();
        bytes
    }

    /// The memory for the frame whose header has arrived.
    fn begin_payload(&mut self) -> usize {
        let [high, middle, low, kind, ..] = self.header;
        (self.to_skip, self.header_len) = (u32::from_be_bytes([0, high, middle, low]) as usize, 0);
        if kind != HEADERS || self.header_blocks == self.header_blocks_max {
            return FRAME_BYTES;
        }
        self.header_blocks += 1;
        if self.header_blocks > FREE_HEADER_BLOCKS { HEADER_BLOCK_BYTES } else { FRAME_BYTES }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_blocks_count_as_memory_however_they_are_split() {
        let frame = |kind, len: u8| [vec![0, 0, len, kind, 0, 0, 0, 0, 1], vec![HEADERS; len.into()]].concat();
        for (blocks, counted) in [(2, 0), (3, 1), (33, 31), (100, 31)] {
            let sent = [vec![HEADERS; PREFACE_LEN], [frame(HEADERS, 40), frame(0, 0)].concat().repeat(blocks)].concat();
            for read_len in [1, 7, 9, 1 << 20] {
                let mut frames = FrameCounter::new(16);
                let bytes: usize = sent.chunks(read_len).map(|read| frames.memory_of(read)).sum();
                assert_eq!(bytes, sent.len() + counted * HEADER_BLOCK_BYTES + (2 * blocks - counted) * FRAME_BYTES);
            }
        }
    }
}
