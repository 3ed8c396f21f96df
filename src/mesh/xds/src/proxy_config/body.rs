//! The bytes of an encoded resource. With access logs or tracing each proxy has its own listeners. Their routes can have megabytes,
//! and are still shared.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

/// Bytes whose middle can be shared with others.
#[derive(Clone, Default, Eq)]
pub struct Body {
    start: Bytes,
    rest: Option<Arc<Rest>>,
}

#[derive(PartialEq, Eq)]
struct Rest {
    shared: Arc<Bytes>,
    end: Bytes,
}

impl Body {
    /// A copy of `bytes`. `share` returns the same bytes as it gets, which are those in `range`.
    pub(crate) fn sharing(bytes: &[u8], range: Range<usize>, share: impl FnOnce(&[u8]) -> Arc<Bytes>) -> Self {
        let [start, end] = [&bytes[..range.start], &bytes[range.end..]].map(Bytes::copy_from_slice);
        Self { start, rest: Some(Arc::new(Rest { shared: share(&bytes[range]), end })) }
    }

    /// All bytes in their order, without a copy.
    pub fn pieces(&self) -> impl Iterator<Item = &Bytes> {
        std::iter::once(&self.start).chain(self.rest.iter().flat_map(|rest| [&*rest.shared, &rest.end]))
    }

    /// All bytes. They are copied if some are shared.
    pub fn bytes(&self) -> Cow<'_, [u8]> {
        match &self.rest {
            None => Cow::Borrowed(&self.start),
            Some(rest) => Cow::Owned([&self.start[..], &rest.shared, &rest.end].concat()),
        }
    }

    pub fn len(&self) -> usize {
        self.start.len() + self.rest.as_ref().map_or(0, |rest| rest.shared.len() + rest.end.len())
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl<T: Into<Bytes>> From<T> for Body {
    fn from(bytes: T) -> Self {
        Self { start: bytes.into(), rest: None }
    }
}

/// It does not matter which bytes are shared.
impl PartialEq for Body {
    fn eq(&self, other: &Self) -> bool {
        (&self.start, &self.rest) == (&other.start, &other.rest)
            || self.len() == other.len() && self.bytes() == other.bytes()
    }
}
