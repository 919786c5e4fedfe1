//! Reads a request's body, subject to a size limit, a memory budget for all bodies, and a timeout.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use quorate_wire::error::ApiRequestRejection;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

use crate::front_door::config::FrontDoorConfig;
use crate::front_door::responses;

/// A request body with its share of the memory budget for all bodies. Dropping it releases the share.
pub(crate) struct BufferedBody {
    pub(crate) bytes: Bytes,
    pub(crate) _space: Option<OwnedSemaphorePermit>,
}

/// Reads the whole body.
///
/// # Errors
/// 413 when it is too large, 408 when it is too slow, 503 when the memory budget is exhausted, 400 when it breaks off.
pub(crate) async fn read(
    mut body: Incoming,
    bytes_max: u32,
    config: &FrontDoorConfig,
    space: &Arc<Semaphore>,
) -> Result<BufferedBody, ApiRequestRejection> {
    if body.is_end_stream() {
        return Ok(BufferedBody {
            bytes: Bytes::new(),
            _space: None,
        });
    }
    let deadline = Instant::now() + config.body_timeout();
    // A chunked body announces no length, so assume the maximum.
    let announced = body.size_hint().upper();
    let length = u32::try_from(announced.unwrap_or(u64::from(bytes_max)))
        .ok()
        .filter(|length| *length <= bytes_max)
        .ok_or_else(|| responses::too_large(bytes_max))?;
    let mut held: Option<OwnedSemaphorePermit> = None;
    let mut bytes = BytesMut::new();
    loop {
        let frame = timeout_at(deadline, body.frame());
        match frame.await.map_err(|_| responses::too_slow("body"))? {
            None => break,
            Some(Err(_)) => return Err(responses::broken_body()),
            Some(Ok(frame)) => {
                if let Ok(data) = frame.into_data() {
                    if bytes.len() + data.len() > length as usize {
                        return Err(responses::too_large(bytes_max));
                    }
                    // Charge the budget for received bytes, not announced ones: announcing costs a client nothing.
                    let came = u32::try_from(bytes.len() + data.len()).expect("it has a bound");
                    let has = held.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
                    let needed = came.saturating_sub(config.body_bytes_free) - has as u32;
                    if needed > 0 {
                        let more = Arc::clone(space).acquire_many_owned(needed);
                        let more = timeout_at(deadline, more).await.ok().and_then(Result::ok);
                        let more = more.ok_or_else(responses::overloaded)?;
                        match &mut held {
                            Some(held) => held.merge(more),
                            None => held = Some(more),
                        }
                    }
                    bytes.extend_from_slice(&data);
                }
            }
        }
    }
    Ok(BufferedBody {
        bytes: bytes.freeze(),
        _space: held,
    })
}
