//! Cancels a zone's gRPC call if the zone's token is revoked or expires before the response has started.

use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::{BoxFuture, FutureExt};
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::server::NamedService;
use tower::Service;

use super::admission::ZoneCredential;
use super::context::GlobalContext;

/// Wraps a gRPC service, and cancels its pending calls when their token stops being valid.
#[derive(Clone)]
pub(crate) struct UntilRevoked<S>(pub(crate) S, pub(crate) Arc<GlobalContext>);

impl<S: NamedService> NamedService for UntilRevoked<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> Service<Request<Body>> for UntilRevoked<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Future: Send + 'static>,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Response<Body>, S::Error>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let credential = request.extensions().get::<ZoneCredential>().cloned();
        let context = Arc::clone(&self.1);
        let answer = self.0.call(request);
        let Some(credential) = credential else { return answer.boxed() };
        Box::pin(async move {
            tokio::select! {
                biased;
                why = context.end(&credential) => Ok(why.into_http()),
                answer = answer => answer,
            }
        })
    }
}
