//! A call counts as open until its answers are sent. Otherwise a client could end call after call, and leave their answers unread.

use bytes::Bytes;

/// The same data, which keeps `call` until it is dropped. A connection can keep the end of an answer long after it has
/// dropped the body.
pub fn counted_until_sent(data: Bytes, call: impl Send + 'static) -> Bytes {
    Bytes::from_owner(Unsent { data, _call: call })
}

struct Unsent<T> {
    data: Bytes,
    _call: T,
}

impl<T> AsRef<[u8]> for Unsent<T> {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}
