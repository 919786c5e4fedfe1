//! Pages for browsers, which do their own authentication and may answer with a stream.

use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::request::Parts;
use http::{Method, Response};
use hyper::body::{Body, Frame, SizeHint};
use quorate_base::BoxedFuture;
use tokio::sync::mpsc;

/// Answers requests that carry no signature.
pub trait BrowserPages: Send + Sync {
    /// Whether a request without a signature is for one of these pages.
    fn has(&self, method: &Method, target: &str) -> bool;

    /// Answers a browser's request. The API listener has already buffered its body.
    fn answer(
        &self,
        peer: SocketAddr,
        request: Parts,
        body: Bytes,
    ) -> BoxedFuture<'_, Response<BrowserResponseBody>>;
}

/// The body of an answer.
pub enum BrowserResponseBody {
    /// The complete body; empty once it has been sent.
    Whole(Bytes),
    /// Chunks that are sent as they come, until the sender is dropped.
    Stream(mpsc::Receiver<Bytes>),
}

impl Body for BrowserResponseBody {
    type Data = Bytes;
    type Error = !;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, !>>> {
        let piece = match self.get_mut() {
            BrowserResponseBody::Whole(bytes) => {
                Poll::Ready(Some(std::mem::take(bytes)).filter(|bytes| !bytes.is_empty()))
            }
            BrowserResponseBody::Stream(pieces) => pieces.poll_recv(context),
        };
        piece.map(|piece| piece.map(|bytes| Ok(Frame::data(bytes))))
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, BrowserResponseBody::Whole(bytes) if bytes.is_empty())
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            BrowserResponseBody::Whole(bytes) => SizeHint::with_exact(bytes.len() as u64),
            BrowserResponseBody::Stream(_) => SizeHint::default(),
        }
    }
}
