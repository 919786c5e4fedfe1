//! Answers that the gateway gives itself.

use bytes::Bytes;
use http::header::{CONNECTION, CONTENT_TYPE, HeaderValue};
use http::{Response, StatusCode};
use quorate_wire::error::ApiRequestRejection;

/// Builds a complete, unstreamed response with the given content type.
pub(crate) fn whole(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<Bytes>,
) -> Response<Bytes> {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// An error in the form of AWS's Query protocol, for requests of which no service is known.
pub(crate) fn generic_error(request_id: &str, error: &ApiRequestRejection) -> Response<Bytes> {
    let side = if error.status.is_server_error() {
        "Receiver"
    } else {
        "Sender"
    };
    let body = format!(
        "<ErrorResponse>\n  <Error>\n    <Type>{side}</Type>\n    <Code>{}</Code>\n    \
         <Message>{}</Message>\n  </Error>\n  <RequestId>{request_id}</RequestId>\n\
         </ErrorResponse>\n",
        error.code,
        escape(&error.message),
    );
    whole(error.status, "text/xml", body)
}

/// Tells the client that this connection ends with this answer.
pub(crate) fn closing(mut response: Response<Bytes>) -> Response<Bytes> {
    let headers = response.headers_mut();
    headers.insert(CONNECTION, HeaderValue::from_static("close"));
    response
}

/// Text as XML content: markup escaped, characters that XML cannot carry replaced.
fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => out += "&amp;",
            '<' => out += "&lt;",
            '>' => out += "&gt;",
            '"' => out += "&quot;",
            '\'' => out += "&apos;",
            '\n' | '\t' => out.push(c),
            c if c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}') => out.push('\u{fffd}'),
            c => out.push(c),
        }
    }
    out
}

/// 413 for a request body above the size limit.
pub(crate) fn too_large(bytes_max: u32) -> ApiRequestRejection {
    ApiRequestRejection {
        status: StatusCode::PAYLOAD_TOO_LARGE,
        code: "RequestEntityTooLarge",
        message: format!("The request body is larger than {bytes_max} bytes."),
    }
}

/// 408 for a request whose headers or body did not arrive in time.
pub(crate) fn too_slow(what: &str) -> ApiRequestRejection {
    ApiRequestRejection {
        status: StatusCode::REQUEST_TIMEOUT,
        code: "RequestTimeout",
        message: format!("The request's {what} did not arrive in time."),
    }
}

/// 400 for a body that broke off.
pub(crate) fn broken_body() -> ApiRequestRejection {
    ApiRequestRejection {
        status: StatusCode::BAD_REQUEST,
        code: "IncompleteBody",
        message: String::from("The request body could not be read to its end."),
    }
}

/// 503 when the memory budget for request bodies is exhausted.
pub(crate) fn overloaded() -> ApiRequestRejection {
    ApiRequestRejection {
        status: StatusCode::SERVICE_UNAVAILABLE,
        code: "ServiceUnavailable",
        message: String::from("Too many requests are being read; try again."),
    }
}

/// 503 for a connection above the connection limit.
pub(crate) fn too_many_connections() -> ApiRequestRejection {
    ApiRequestRejection {
        status: StatusCode::SERVICE_UNAVAILABLE,
        code: "ServiceUnavailable",
        message: String::from("Too many connections have requests in progress; try again."),
    }
}

/// 503 for a service that took too long. The request may still take effect.
pub(crate) fn no_answer() -> ApiRequestRejection {
    ApiRequestRejection {
        status: StatusCode::SERVICE_UNAVAILABLE,
        code: "ServiceUnavailable",
        message: String::from("The service did not answer in time."),
    }
}

/// 500 for a service that stopped in the middle of a call.
pub(crate) fn internal_failure() -> ApiRequestRejection {
    ApiRequestRejection {
        status: StatusCode::INTERNAL_SERVER_ERROR,
        code: "InternalFailure",
        message: String::from(
            "The request processing has failed because of an unknown error, exception or failure.",
        ),
    }
}

/// 503 while the region starts or is reset.
pub(crate) fn not_ready() -> ApiRequestRejection {
    ApiRequestRejection {
        status: StatusCode::SERVICE_UNAVAILABLE,
        code: "ServiceUnavailable",
        message: String::from("The region is starting or being reset; try again."),
    }
}

/// 403 for a reset request outside test mode.
pub(crate) fn no_reset() -> ApiRequestRejection {
    ApiRequestRejection {
        status: StatusCode::FORBIDDEN,
        code: "AccessDenied",
        message: String::from("Only a region of `quorate up --test` can be reset."),
    }
}

/// 403 for a signature whose credential scope has an invalid region name.
pub(crate) fn unknown_region(region: &str) -> ApiRequestRejection {
    ApiRequestRejection {
        status: StatusCode::FORBIDDEN,
        code: "SignatureDoesNotMatch",
        message: format!(
            "Credential should be scoped to a valid region, not '{region}'. `quorate env` prints the region's name, and `quorate up --test` accepts any."
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::escape;

    #[test]
    fn text_from_outside_cannot_break_the_xml() {
        assert_eq!(
            escape("<a & \"b'>\u{0}é"),
            "&lt;a &amp; &quot;b&apos;&gt;\u{fffd}é"
        );
    }
}
