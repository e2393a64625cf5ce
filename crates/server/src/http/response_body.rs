//! Response bodies for hyper. A request counts as running until hyper has consumed the whole response body.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use hyper::body::{Body, Frame, SizeHint};

use super::connection::RequestGuard;

/// A response body that keeps its connection from counting as idle.
pub(super) struct ResponseBody<B> {
    body: B,
    /// A guard that marks the request as finished when released, which happens when the body ends or is dropped.
    running: Option<RequestGuard>,
}

impl<B> ResponseBody<B> {
    pub(super) const fn new(body: B, running: RequestGuard) -> ResponseBody<B> {
        ResponseBody { body, running: Some(running) }
    }
}

impl<B: Body + Unpin> Body for ResponseBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        let next = ready!(Pin::new(&mut self.body).poll_frame(cx));
        if next.is_none() || self.is_end_stream() {
            self.running = None;
        }
        Poll::Ready(next)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use bytes::Bytes;
    use futures_util::stream;
    use http_body_util::{BodyExt as _, Full, StreamBody};

    use super::*;
    use crate::http::connection::IdleTracker;

    fn running<B>(body: B) -> (ResponseBody<B>, Arc<IdleTracker>) {
        let idle = Arc::new(IdleTracker::new());
        (ResponseBody::new(body, idle.begin(Duration::from_secs(1))), idle)
    }

    #[tokio::test]
    async fn a_request_runs_until_its_whole_body_is_taken() {
        let (mut body, idle) = running(Full::new(Bytes::from_static(b"pool")));
        assert_eq!((body.size_hint().exact(), idle.running()), (Some(4), 1));
        let frame = body.frame().await.expect("there is one").expect("that is whole");
        assert_eq!(frame.into_data().ok(), Some(Bytes::from_static(b"pool")));
        assert!(body.is_end_stream());
        assert_eq!(idle.running(), 0);
    }

    #[tokio::test]
    async fn a_streamed_request_runs_until_the_stream_ends() {
        let chunks = stream::iter([Ok(Frame::data(Bytes::from_static(b"a"))), Err("cut")]);
        let (mut body, idle) = running(StreamBody::new(chunks));
        assert!(body.frame().await.is_some_and(|frame| frame.is_ok()));
        assert!(body.frame().await.is_some_and(|frame| frame.is_err()));
        assert_eq!(idle.running(), 1);
        assert!(body.frame().await.is_none());
        assert_eq!(idle.running(), 0);
    }
}
