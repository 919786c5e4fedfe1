//! The HTTP handler that resets Quorate's state in test mode. It answers at Quorate's reset URL, and at those of moto and
//! LocalStack.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::request::Parts;
use http::{Method, StatusCode, Uri};
use quorate_wire::error::ApiRequestRejection;

use crate::aws_forwarding::{AwsCallForwarder, DEFAULT, UpstreamRequestBody};
use crate::front_door::responses;
use crate::front_door::swappable_services::{ApiBackendSwitch, ApiBackends};
use crate::front_door::test_mode::{RESET_PATH, refuse_foreign_pages};

/// Timeout of a test mode reset, which includes running the user's scripts.
const RESET_TIMEOUT: Duration = Duration::from_secs(600);
const EMULATORS_PATHS: [&str; 2] = ["/moto-api/reset", "/_localstack/state/reset"];

pub(crate) fn is_reset(request: &Parts) -> bool {
    let path = request.uri.path();
    request.method == Method::POST && (path == RESET_PATH || EMULATORS_PATHS.contains(&path))
}

pub(crate) async fn reset(
    switch: &ApiBackendSwitch,
    backends: Arc<ApiBackends>,
    request: &Parts,
) -> Result<(), ApiRequestRejection> {
    let mode = backends
        .test_mode
        .as_ref()
        .ok_or_else(responses::no_reset)?;
    refuse_foreign_pages(&request.headers)?;
    // Validate the query string: a mistyped one must not cause a full reset, which would delete other access keys' tables.
    if let Some(query) = request.uri.query() {
        let key = form_urlencoded::parse(query.as_bytes()).find(|(name, _)| name == "key");
        let (reset_key, (_, key)) = mode.reset_key.as_ref().zip(key).ok_or_else(|| {
            failed("A reset takes only `?key=ACCESS_KEY`, and that needs --tables-per-key.".into())
        })?;
        let done = mode.runtime.spawn(reset_key(key.into_owned())).await;
        return done.map_err(|_| responses::not_ready())?.map_err(failed);
    }
    if request.uri.path() != RESET_PATH && backends.forwarder.serves(DEFAULT) {
        reset_emulator(&backends.forwarder, request.clone()).await?;
    }
    drop(backends);
    tokio::time::timeout(RESET_TIMEOUT, switch.reset())
        .await
        .map_err(|_| responses::not_ready())
}

/// Resets the forwarded emulator. Tries each emulator's reset URL, since the client may have called the wrong one.
async fn reset_emulator(
    forwarder: &AwsCallForwarder,
    mut request: Parts,
) -> Result<(), ApiRequestRejection> {
    request.headers.clear();
    for path in EMULATORS_PATHS {
        request.uri = Uri::from_static(path);
        if forwarder
            .send(None, &request, UpstreamRequestBody::Whole(Bytes::new()))
            .await?
            .status()
            .is_success()
        {
            return Ok(());
        }
    }
    Err(failed(format!(
        "The forwarded endpoint cannot be reset. {RESET_PATH} resets Quorate alone."
    )))
}

fn failed(message: String) -> ApiRequestRejection {
    ApiRequestRejection {
        status: StatusCode::BAD_REQUEST,
        code: "ResetFailed",
        message,
    }
}
