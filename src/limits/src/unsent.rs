//! A call counts as open until its answers are sent. Otherwise a client could end call after call, and leave their answers unread.

use bytes::Bytes;
use http_body::Body;
use http_body_util::BodyExt;

/// The same body. It and all its data keep `call` until they are dropped.
pub fn counted_body<B: Body<Data = Bytes>>(
    body: B,
    call: impl Clone + Send + 'static,
) -> impl Body<Data = Bytes, Error = B::Error> {
    body.map_frame(move |frame| frame.map_data(|data| counted_until_sent(data, call.clone())))
}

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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use http_body_util::Full;

    use super::*;
    use crate::OpenCalls;

    #[tokio::test]
    async fn a_call_is_open_until_its_answers_are_sent() {
        let calls = OpenCalls::at_most(1);
        let mut body = counted_body(Full::new(Bytes::from("answer")), calls.open("east").map(Arc::new));
        assert!(calls.open("east").is_none());
        let unsent = body.frame().await;
        drop(body);
        assert!(calls.open("east").is_none());
        drop(unsent);
        assert!(calls.open("east").is_some());
    }
}
