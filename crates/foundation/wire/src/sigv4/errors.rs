//! AWS's errors for a missing or invalid SigV4 signature. Each function builds one, with its code, HTTP status and message.

use http::StatusCode;
use jiff::tz::Offset;

use crate::error::ApiRequestRejection;

/// Seconds by which a client's clock may be off, either way.
pub(crate) const SKEW_SECONDS_MAX: i64 = 5 * 60;

/// A request's date as signatures spell it, `20150830T123600Z`, with whole seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SignatureTimestamp(pub(crate) i64);

impl SignatureTimestamp {
    /// The instant `seconds` after the Unix epoch.
    #[must_use]
    pub fn from_unix_seconds(seconds: i64) -> SignatureTimestamp {
        SignatureTimestamp(seconds)
    }

    /// Reads the basic form of ISO 8601 (`YYYYMMDD'T'HHMMSS'Z'`); none when it is anything else.
    #[must_use]
    pub fn from_basic(text: &str) -> Option<SignatureTimestamp> {
        let bytes = text.as_bytes();
        if bytes.len() != 16 || bytes[8] != b'T' || bytes[15] != b'Z' {
            return None;
        }
        let number = |range: std::ops::Range<usize>| -> Option<i16> {
            let digits = &bytes[range];
            let all = digits.iter().all(u8::is_ascii_digit);
            all.then(|| digits.iter().fold(0, |n, d| n * 10 + i16::from(d - b'0')))
        };
        let small = |range| number(range).and_then(|n| i8::try_from(n).ok());
        let civil = jiff::civil::DateTime::new(
            number(0..4)?,
            small(4..6)?,
            small(6..8)?,
            small(9..11)?,
            small(11..13)?,
            small(13..15)?,
            0,
        );
        let timestamp = Offset::UTC.to_timestamp(civil.ok()?).ok()?;
        Some(SignatureTimestamp(timestamp.as_second()))
    }

    /// Reads the value of a `Date` header: the basic form, or that of HTTP.
    #[must_use]
    pub(crate) fn from_date_header(text: &str) -> Option<SignatureTimestamp> {
        SignatureTimestamp::from_basic(text).or_else(|| {
            let zoned = jiff::fmt::rfc2822::parse(text).ok()?;
            Some(SignatureTimestamp(zoned.timestamp().as_second()))
        })
    }

    /// The basic form of ISO 8601.
    #[must_use]
    pub fn to_basic(self) -> String {
        // Each request needs this text twice, and `strftime` takes thousands of instructions.
        let at = Offset::UTC.to_datetime(jiff::Timestamp::from_second(self.0).unwrap_or_default());
        let mut text = String::with_capacity(16);
        let mut push = |pairs: &[i16], then: char| {
            for digit in pairs.iter().flat_map(|pair| [pair / 10, pair % 10]) {
                text.push(char::from(b'0' + digit.unsigned_abs().to_le_bytes()[0]));
            }
            text.push(then);
        };
        push(
            &[
                at.year() / 100,
                at.year() % 100,
                at.month().into(),
                at.day().into(),
            ],
            'T',
        );
        push(
            &[at.hour().into(), at.minute().into(), at.second().into()],
            'Z',
        );
        text
    }

    /// `YYYYMMDD`, the date of a credential scope.
    #[must_use]
    pub(crate) fn day(self) -> String {
        let mut basic = self.to_basic();
        basic.truncate(8);
        basic
    }

    pub(crate) fn plus(self, seconds: i64) -> SignatureTimestamp {
        SignatureTimestamp(self.0.saturating_add(seconds))
    }
}

fn refusal(status: StatusCode, code: &'static str, message: String) -> ApiRequestRejection {
    ApiRequestRejection {
        status,
        code,
        message,
    }
}

/// The request carries no signature.
pub(crate) fn missing_token() -> ApiRequestRejection {
    let message = String::from("Request is missing Authentication Token");
    refusal(StatusCode::FORBIDDEN, "MissingAuthenticationToken", message)
}

/// A part of the signature is missing or misspelt.
pub(crate) fn incomplete(message: impl Into<String>) -> ApiRequestRejection {
    refusal(
        StatusCode::BAD_REQUEST,
        "IncompleteSignature",
        message.into(),
    )
}

/// The query string cannot be decoded.
pub(crate) fn malformed_query() -> ApiRequestRejection {
    let message = String::from("The query string contains a syntax error.");
    refusal(StatusCode::NOT_FOUND, "MalformedQueryString", message)
}

/// The access key is not known.
pub(crate) fn unknown_key() -> ApiRequestRejection {
    let message = String::from("The security token included in the request is invalid.");
    refusal(StatusCode::FORBIDDEN, "InvalidClientTokenId", message)
}

/// The error for a request whose signature differs from the one that the gateway computed.
pub(crate) fn mismatch() -> ApiRequestRejection {
    does_not_match(
        "The request signature we calculated does not match the signature you provided. Check \
         your AWS Secret Access Key and signing method. Consult the service documentation for \
         details.",
    )
}

/// Builds a `SignatureDoesNotMatch` error with this message.
pub(crate) fn does_not_match(message: impl Into<String>) -> ApiRequestRejection {
    refusal(
        StatusCode::FORBIDDEN,
        "SignatureDoesNotMatch",
        message.into(),
    )
}

/// The error for a signature that is too old.
pub(crate) fn expired(signed: SignatureTimestamp, now: SignatureTimestamp) -> ApiRequestRejection {
    does_not_match(format!(
        "Signature expired: {} is now earlier than {} ({} - {} min.)",
        signed.to_basic(),
        now.plus(-SKEW_SECONDS_MAX).to_basic(),
        now.to_basic(),
        SKEW_SECONDS_MAX / 60,
    ))
}

/// The error for a signature dated in the future.
pub(crate) fn not_yet_current(
    signed: SignatureTimestamp,
    now: SignatureTimestamp,
) -> ApiRequestRejection {
    does_not_match(format!(
        "Signature not yet current: {} is still later than {} ({} + {} min.)",
        signed.to_basic(),
        now.plus(SKEW_SECONDS_MAX).to_basic(),
        now.to_basic(),
        SKEW_SECONDS_MAX / 60,
    ))
}

/// A presigned request past its `X-Amz-Expires`.
pub(crate) fn presigned_expired() -> ApiRequestRejection {
    let message = String::from("Request has expired.");
    refusal(StatusCode::BAD_REQUEST, "RequestExpired", message)
}

/// The error for an `x-amz-*` header that the signature does not cover, and that could have been added in transit.
pub(crate) fn header_not_signed(name: &str) -> ApiRequestRejection {
    let message =
        format!("There were headers present in the request which were not signed: {name}");
    refusal(StatusCode::FORBIDDEN, "AccessDenied", message)
}

/// The error for a body whose hash differs from `x-amz-content-sha256`.
pub(crate) fn body_hash_mismatch() -> ApiRequestRejection {
    let message = String::from(
        "The provided 'x-amz-content-sha256' header does not match what was computed.",
    );
    refusal(
        StatusCode::BAD_REQUEST,
        "XAmzContentSHA256Mismatch",
        message,
    )
}

/// The error for a chunked upload whose body does not match the chunks that its headers announce.
pub(crate) fn bad_chunks(why: &str) -> ApiRequestRejection {
    refusal(
        StatusCode::BAD_REQUEST,
        "IncompleteBody",
        format!("The chunks of the body cannot be read: {why}."),
    )
}

/// The error for a body that is signed chunk by chunk, which only S3 accepts.
pub(crate) fn streaming_payload() -> ApiRequestRejection {
    let message = String::from(
        "Chunk-signed payloads (x-amz-content-sha256: STREAMING-...) are not supported; sign the \
         SHA-256 of the whole body.",
    );
    refusal(StatusCode::BAD_REQUEST, "InvalidRequest", message)
}
