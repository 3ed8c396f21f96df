//! Bounds the memory of bodies that are exchanged with untrusted peers.
//!
//! Use [`read_body`] instead of `collect`, `to_bytes` and the extractor `Bytes`. They keep each frame, and a frame of one byte can keep
//! the whole buffer into which it was read.

use std::future::poll_fn;
use std::pin::pin;

use axum::BoxError;
use axum::body::{Body, Bytes, HttpBody, to_bytes};
use axum::response::{IntoResponse, Response};
use http::StatusCode;

use crate::limits::{Client, Reservation};

/// Why a body was not read.
#[derive(Debug, thiserror::Error)]
pub enum ReadBodyError {
    /// It exceeds this size in bytes.
    #[error("the body is longer than {0} bytes")]
    TooLong(usize),
    /// Its connection has failed.
    #[error("the body is incomplete: {0}")]
    Broken(BoxError),
}

/// Reads a body of at most `len_max` bytes.
///
/// # Errors
/// [`ReadBodyError`].
pub async fn read_body<B>(body: B, len_max: usize) -> Result<Bytes, ReadBodyError>
where
    B: HttpBody<Data = Bytes>,
    B::Error: Into<BoxError>,
{
    read(body, len_max, |_| {}).await
}

/// Like [`read_body`], and counts the body as a buffer of the client until it is dropped. See [`Client::reserve`].
///
/// # Errors
/// [`ReadBodyError`].
pub async fn read_counted_body(client: &Client, body: Body, len_max: usize) -> Result<Bytes, ReadBodyError> {
    let mut reservation = None;
    let count = |len| {
        drop(reservation.take());
        reservation = client.reserve(len);
    };
    let data = read(body, len_max, count).await?;
    Ok(Bytes::from_owner(Counted { data, _reservation: reservation }))
}

/// Counts a response as a buffer of the client until it is sent. Streamed responses are not counted.
pub async fn count_response(client: &Client, response: Response) -> Response {
    let len = response.body().size_hint().exact().and_then(|len| usize::try_from(len).ok());
    let Some(reservation) = len.and_then(|len| client.reserve(len)) else { return response };
    let (parts, body) = response.into_parts();
    let Ok(data) = to_bytes(body, usize::MAX).await else { return StatusCode::INTERNAL_SERVER_ERROR.into_response() };
    Response::from_parts(parts, Bytes::from_owner(Counted { data, _reservation: Some(reservation) }).into())
}

struct Counted {
    data: Bytes,
    _reservation: Option<Reservation>,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

async fn read<B>(body: B, len_max: usize, mut on_growth: impl FnMut(usize)) -> Result<Bytes, ReadBodyError>
where
    B: HttpBody<Data = Bytes>,
    B::Error: Into<BoxError>,
{
    let mut body = pin!(body);
    let mut all = Vec::new();
    while let Some(frame) =
        poll_fn(|cx| body.as_mut().poll_frame(cx).map_err(|e| ReadBodyError::Broken(e.into()))).await
    {
        let Ok(data) = frame?.into_data() else { continue };
        if all.len() + data.len() > len_max {
            return Err(ReadBodyError::TooLong(len_max));
        }
        all.extend_from_slice(&data);
        on_growth(all.len());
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

    #[tokio::test(start_paused = true)]
    async fn bodies_of_anonymous_clients_count_until_they_are_dropped() {
        for is_sent in [true, false] {
            let limits = crate::limits::GateLimits { buffered_bytes: 1 << 20, ..Default::default() };
            let gate = crate::limits::Gate::new("test", limits);
            let body = || Body::from(vec![0; 600 << 10]);
            let [reader, writer] = [1, 2].map(|last| gate.admit((), [10, 0, 0, last].into()).unwrap());
            let _unsent = Some(count_response(reader.client(), Response::new(body())).await).filter(|_| !is_sent);
            read_counted_body(writer.client(), body(), usize::MAX).await.unwrap();
            let evicted = tokio::time::timeout(std::time::Duration::ZERO, reader.client().clone().closed()).await;
            assert_eq!(evicted.is_err(), is_sent);
        }
    }

    #[tokio::test]
    async fn a_body_keeps_no_buffers_of_its_connection() {
        let body = || SingleBytes(b"abc".to_vec().into(), 0);
        assert_eq!(read_body(body(), 3).await.unwrap(), "abc");
        assert!(matches!(read_body(body(), 2).await, Err(ReadBodyError::TooLong(2))));
    }
}
