//! Reads whole bodies from peers that are not trusted.
//!
//! Use this instead of `collect`, `to_bytes` and the extractor `Bytes`. They keep each frame, and a frame of one byte can keep
//! the whole buffer into which it was read.

use std::future::poll_fn;
use std::pin::pin;

use axum::BoxError;
use axum::body::{Bytes, HttpBody};

/// Why a body was not read.
#[derive(Debug, thiserror::Error)]
pub enum BodyFault {
    /// It has more bytes than these.
    #[error("the body is longer than {0} bytes")]
    TooLong(usize),
    /// Its connection has failed.
    #[error("the body is incomplete: {0}")]
    Broken(BoxError),
}

/// Reads a body of at most `len_max` bytes.
///
/// # Errors
/// [`BodyFault`].
pub async fn read_body<B>(body: B, len_max: usize) -> Result<Bytes, BodyFault>
where
    B: HttpBody<Data = Bytes>,
    B::Error: Into<BoxError>,
{
    let (mut body, mut all) = (pin!(body), Vec::new());
    while let Some(frame) = poll_fn(|cx| body.as_mut().poll_frame(cx).map_err(|e| BodyFault::Broken(e.into()))).await {
        let Ok(data) = frame?.into_data() else { continue };
        if all.len() + data.len() > len_max {
            return Err(BodyFault::TooLong(len_max));
        }
        all.extend_from_slice(&data);
    }
    all.shrink_to_fit();
    Ok(all.into())
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::pin::Pin;
    use std::task::{Context, Poll};

    use hyper::body::Frame;

    use super::*;

    /// Gives single bytes of a buffer, and checks that nobody keeps the former ones.
    struct SingleBytes(Bytes, usize);

    impl HttpBody for SingleBytes {
        type Data = Bytes;
        type Error = Infallible;

        fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
            assert!(self.0.is_unique());
            self.1 += 1;
            Poll::Ready((self.1 <= self.0.len()).then(|| Ok(Frame::data(self.0.slice(self.1 - 1..self.1)))))
        }
    }

    #[tokio::test]
    async fn a_body_keeps_no_buffers_of_its_connection() {
        let body = || SingleBytes(b"abc".to_vec().into(), 0);
        assert_eq!(read_body(body(), 3).await.unwrap(), "abc");
        assert!(matches!(read_body(body(), 2).await, Err(BodyFault::TooLong(2))));
    }
}
