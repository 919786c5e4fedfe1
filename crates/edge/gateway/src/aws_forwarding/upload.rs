//! Streams a client's request body to the upstream endpoint.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming};

use quorate_wire::sigv4::PayloadVerifier;

pub(super) type UploadStreamError = Box<dyn std::error::Error + Send + Sync>;

pub(super) struct StreamedUpload {
    pub(super) body: Incoming,
    /// The verifier of the body's signed payload; none once the body has ended.
    pub(super) payload: Option<PayloadVerifier>,
}

impl Body for StreamedUpload {
    type Data = Bytes;
    type Error = UploadStreamError;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, UploadStreamError>>> {
        let StreamedUpload { body, payload } = self.get_mut();
        while let Some(checked) = payload {
            let passing = match ready!(Pin::new(&mut *body).poll_frame(context)) {
                Some(frame) => checked.push(frame?.into_data().unwrap_or_default())?,
                None => payload
                    .take()
                    .map_or(Ok(Bytes::new()), PayloadVerifier::finish)?,
            };
            if !passing.is_empty() {
                return Poll::Ready(Some(Ok(Frame::data(passing))));
            }
        }
        Poll::Ready(None)
    }
}
