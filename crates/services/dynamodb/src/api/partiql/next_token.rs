//! `NextToken`: where the next page of a SELECT begins.
//!
//! It is opaque, and only good for the statement that it came from: it begins with a digest of the statement, its
//! parameters and the rest of the token. That finds mistakes; a caller who forges one gets no further than a start key
//! of his own choice, which is checked like any other.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use quorate_dynamo_lang::json::{AttributeValueAsJson, WireItem};
use quorate_dynamo_lang::{AttributeValue, Item};

use crate::api::error::ApiError;

/// Bytes of the digest that a token begins with.
const DIGEST_BYTES: usize = 16;

/// The position at which a page of a SELECT's results ended.
#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct SelectPagePosition {
    /// How many of the SELECT's key lookups or queries are finished.
    pub(super) done: usize,
    /// The key at which the SELECT's first unfinished query or scan stopped.
    pub(super) last: Option<Item>,
}

#[derive(Serialize, Deserialize)]
struct NextTokenPayload {
    done: usize,
    last: Option<WireItem>,
}

/// Encodes and verifies one statement's pagination tokens.
#[derive(Debug, Clone)]
pub(super) struct NextTokenCodec {
    digest: Sha256,
}

impl NextTokenCodec {
    /// Creates the pagination token codec for this statement and its parameters.
    pub(super) fn of(statement: &str, parameters: &[AttributeValue]) -> NextTokenCodec {
        let mut digest = Sha256::new();
        digest.update(statement.len().to_be_bytes());
        digest.update(statement);
        for value in parameters {
            let text = serde_json::to_vec(&AttributeValueAsJson(value)).unwrap_or_default();
            digest.update(text);
        }
        NextTokenCodec { digest }
    }

    /// Encodes a page position as a pagination token.
    pub(super) fn write(&self, place: SelectPagePosition) -> String {
        let written = NextTokenPayload {
            done: place.done,
            last: place.last.map(WireItem),
        };
        let body = serde_json::to_vec(&written).expect("a place is plain data with string keys");
        let mut token = self.digest(&body);
        token.extend(body);
        STANDARD.encode(token)
    }

    /// Decodes and verifies a pagination token of this statement.
    ///
    /// # Errors
    /// `ValidationException` for an invalid token.
    pub(super) fn read(&self, token: &str) -> Result<SelectPagePosition, ApiError> {
        let invalid = || ApiError::validation("The NextToken was not returned by a statement");
        let bytes = STANDARD.decode(token).map_err(|_| invalid())?;
        let (digest, body) = bytes.split_at_checked(DIGEST_BYTES).ok_or_else(invalid)?;
        let written: NextTokenPayload = serde_json::from_slice(body).map_err(|_| invalid())?;
        if self.digest(body) != digest {
            return Err(ApiError::validation(
                "The NextToken was returned for another request",
            ));
        }
        Ok(SelectPagePosition {
            done: written.done,
            last: written.last.map(|WireItem(item)| item),
        })
    }

    fn digest(&self, body: &[u8]) -> Vec<u8> {
        let whole = self.digest.clone().chain_update(body).finalize();
        whole[..DIGEST_BYTES].to_vec()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_good_for_its_statement_alone() {
        let value = |text: &str| AttributeValue::S(text.to_owned());
        let tokens = NextTokenCodec::of("SELECT * FROM t WHERE a = ?", &[value("x")]);
        let place = SelectPagePosition {
            done: 3,
            last: Some(Item::from([(String::from("pk"), value("p"))])),
        };
        let token = tokens.write(place.clone());
        assert_eq!(tokens.read(&token), Ok(place));
        let other = NextTokenCodec::of("SELECT * FROM t WHERE a = ?", &[value("y")]);
        assert!(other.read(&token).is_err());
        let mut bytes = STANDARD.decode(&token).unwrap();
        let last = bytes.len() - 5;
        bytes[last] ^= 1;
        assert!(tokens.read(&STANDARD.encode(bytes)).is_err());
        for broken in ["", "x", "AAAA", &token[..token.len() - 4]] {
            assert_eq!(tokens.read(broken).unwrap_err().code, "ValidationException");
        }
    }
}
