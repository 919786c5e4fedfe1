//! Local pages that need no signature: health and metrics.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, header};

use crate::front_door::responses::whole;

use crate::front_door::ApiBackendSwitch;

/// The source of the `/metrics` page.
pub trait MetricsPage: Send + Sync {
    /// The page, in Prometheus's text format.
    fn render(&self) -> String;
}

/// The local page that a request asks for; none when it is a request to a service.
pub(crate) fn local(
    method: &Method,
    target: &str,
    headers: &HeaderMap,
    metrics: Option<&dyn MetricsPage>,
) -> Option<Response<Bytes>> {
    if method == Method::OPTIONS && headers.contains_key(header::ORIGIN) {
        return Some(preflight(headers));
    }
    if !is_unsigned_read(method, headers) {
        return None;
    }
    (target == "/metrics").then(|| {
        let page = metrics.map(MetricsPage::render).unwrap_or_default();
        whole(
            StatusCode::OK,
            "text/plain; version=0.0.4; charset=utf-8",
            page,
        )
    })
}

/// Whether the request is a `GET` or `HEAD` without an `Authorization` header.
pub(crate) fn is_unsigned_read(method: &Method, headers: &HeaderMap) -> bool {
    (method == Method::GET || method == Method::HEAD)
        && !headers.contains_key(header::AUTHORIZATION)
}

/// The health response for this path, if it is our health URL or one of LocalStack's.
pub(crate) fn health_at(path: &str, switch: &ApiBackendSwitch) -> Option<Response<Bytes>> {
    let is_ready = switch.is_ready();
    let page = match path {
        "/health" if switch.is_cut_off() => {
            return Some(status_page(StatusCode::SERVICE_UNAVAILABLE, "cut off"));
        }
        "/health" => return Some(health(is_ready)),
        "/_localstack/health" => {
            let state = if is_ready { "running" } else { "starting" };
            let names = [
                "cloudformation",
                "cloudwatch",
                "dynamodb",
                "dynamodbstreams",
                "elasticache",
                "iam",
                "kms",
                "rds",
                "secretsmanager",
                "sts",
            ];
            let services = names
                .map(|name| format!(r#""{name}": "{state}""#))
                .join(", ");
            // Keep LocalStack's exact JSON spacing, because users' scripts grep for it.
            format!(r#"{{"services": {{{services}}}, "edition": "quorate"}}"#)
        }
        "/_localstack/init/ready" => format!(r#"{{"completed": {is_ready}, "scripts": []}}"#),
        _ => return None,
    };
    Some(health(is_ready).map(|_| page.into()))
}

/// The answer to `/health`.
pub(crate) fn health(is_ready: bool) -> Response<Bytes> {
    if is_ready {
        status_page(StatusCode::OK, "ok")
    } else {
        status_page(StatusCode::SERVICE_UNAVAILABLE, "starting")
    }
}

fn status_page(status: StatusCode, word: &str) -> Response<Bytes> {
    whole(
        status,
        "application/json",
        format!("{{\"status\":\"{word}\"}}\n"),
    )
}

/// Seconds for which a browser may remember a preflight's answer, as at AWS.
const PREFLIGHT_SECONDS: &str = "172800";

/// The response to a CORS preflight. Any origin is allowed, because the actual request must be signed.
fn preflight(request: &HeaderMap) -> Response<Bytes> {
    let mut response = whole(StatusCode::OK, "text/plain", "");
    allow_origin(response.headers_mut());
    let headers = response.headers_mut();
    for (from, to) in [
        (
            header::ACCESS_CONTROL_REQUEST_HEADERS,
            header::ACCESS_CONTROL_ALLOW_HEADERS,
        ),
        (
            header::ACCESS_CONTROL_REQUEST_METHOD,
            header::ACCESS_CONTROL_ALLOW_METHODS,
        ),
    ] {
        if let Some(value) = request.get(from) {
            headers.insert(to, value.clone());
        }
    }
    headers.insert(
        header::ACCESS_CONTROL_MAX_AGE,
        HeaderValue::from_static(PREFLIGHT_SECONDS),
    );
    response
}

/// Lets a page of any origin read the answer.
pub(crate) fn allow_origin(headers: &mut HeaderMap) {
    headers.insert(
        header::ACCESS_CONTROL_ALLOW_ORIGIN,
        HeaderValue::from_static("*"),
    );
    headers.insert(
        header::ACCESS_CONTROL_EXPOSE_HEADERS,
        HeaderValue::from_static("x-amzn-requestid,x-amz-crc32,x-amzn-errortype,date"),
    );
}
