//! The body of a request to S3, checked while it passes. Source: "Signature calculations" in S3's API reference.
//!
//! Invariant: a body that differs from the signed one never comes out complete.

use bytes::{Bytes, BytesMut};
use http::HeaderMap;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use crate::error::ApiRequestRejection;
use crate::sigv4::errors;
use crate::sigv4::signing_key::SigningKey;

/// The header that says how a body is signed.
pub const CONTENT_SHA256: &str = "x-amz-content-sha256";
/// The value of `x-amz-content-sha256` for an unsigned body.
pub const UNSIGNED_PAYLOAD: &str = "UNSIGNED-PAYLOAD";
/// Maximum size of a signed chunk. SDKs send 64 to 128 KiB.
const CHUNK_BYTES_MAX: usize = 16 << 20;
const LINE_BYTES_MAX: usize = 128;

/// A streamed request body whose signature is being verified.
pub struct PayloadVerifier(PayloadVerificationState);

enum PayloadVerificationState {
    Not,
    /// A request body that is signed by one hash. Its last bytes are held back until that hash is verified.
    Whole {
        claimed: Vec<u8>,
        hash: Sha256,
        held: Bytes,
    },
    InChunks(ChunkedBodyDecoder),
}

struct ChunkedBodyDecoder {
    unread: BytesMut,
    signatures: Option<ChunkSignatures>,
    has_ended: bool,
}

/// The state for verifying a chunked upload, in which each chunk's signature covers the previous signature.
pub(crate) struct ChunkSignatures {
    pub(crate) key: SigningKey,
    pub(crate) prefix: String,
    pub(crate) previous: String,
}

impl PayloadVerifier {
    pub(crate) fn of(headers: &HeaderMap, signatures: Option<ChunkSignatures>) -> PayloadVerifier {
        let claim = headers
            .get(CONTENT_SHA256)
            .map_or(UNSIGNED_PAYLOAD.as_bytes(), |value| value.as_bytes());
        PayloadVerifier(match hex::decode(claim) {
            Ok(claimed) => PayloadVerificationState::Whole {
                claimed,
                hash: Sha256::new(),
                held: Bytes::new(),
            },
            Err(_) if claim.starts_with(b"STREAMING-AWS4-") => {
                PayloadVerificationState::InChunks(ChunkedBodyDecoder {
                    unread: BytesMut::new(),
                    signatures,
                    has_ended: false,
                })
            }
            Err(_) => PayloadVerificationState::Not,
        })
    }

    /// Whether verification strips the body's chunk signatures and trailer, so that only the chunks' contents are forwarded.
    #[must_use]
    pub fn is_decoded(&self) -> bool {
        matches!(self.0, PayloadVerificationState::InChunks(_))
    }

    /// Verifies the next bytes of the streamed body, and returns those that may be forwarded.
    ///
    /// # Errors
    /// When a chunk is malformed, or its signature is wrong.
    pub fn push(&mut self, piece: Bytes) -> Result<Bytes, ApiRequestRejection> {
        match &mut self.0 {
            PayloadVerificationState::Whole { hash, held, .. } if !piece.is_empty() => {
                hash.update(&piece);
                Ok(std::mem::replace(held, piece))
            }
            PayloadVerificationState::InChunks(chunks) => chunks.push(&piece),
            _ => Ok(piece),
        }
    }

    /// Completes the body's verification, and returns the bytes that were held back.
    ///
    /// # Errors
    /// When the body is not the one that was signed.
    pub fn finish(self) -> Result<Bytes, ApiRequestRejection> {
        match self.0 {
            PayloadVerificationState::Whole {
                claimed,
                hash,
                held,
            } => (hash.finalize()[..] == claimed)
                .then_some(held)
                .ok_or_else(errors::body_hash_mismatch),
            PayloadVerificationState::InChunks(chunks) if !chunks.has_ended => {
                Err(errors::bad_chunks("the last one is missing"))
            }
            _ => Ok(Bytes::new()),
        }
    }
}

impl ChunkedBodyDecoder {
    fn push(&mut self, piece: &[u8]) -> Result<Bytes, ApiRequestRejection> {
        let mut contents = BytesMut::new();
        if !self.has_ended {
            self.unread.extend_from_slice(piece);
        }
        while !self.has_ended
            && let Some(content) = self.next()?
        {
            self.has_ended = content.is_empty();
            contents.extend_from_slice(&content);
        }
        Ok(contents.freeze())
    }

    /// The next chunk, once all of it has come: `SIZE;chunk-signature=HEX`, then its bytes, each with CRLF.
    fn next(&mut self) -> Result<Option<Bytes>, ApiRequestRejection> {
        let malformed = || errors::bad_chunks("one has no signature, or no size of at most 16 MiB");
        let Some(end) = self
            .unread
            .iter()
            .take(LINE_BYTES_MAX)
            .position(|byte| *byte == b'\n')
        else {
            return (self.unread.len() < LINE_BYTES_MAX)
                .then_some(None)
                .ok_or_else(malformed);
        };
        let line = String::from_utf8_lossy(&self.unread[..end]).into_owned();
        let (size, signature) = line
            .trim_end()
            .split_once(";chunk-signature=")
            .ok_or_else(malformed)?;
        let size = usize::from_str_radix(size, 16)
            .ok()
            .filter(|size| *size <= CHUNK_BYTES_MAX);
        let content = end + 1..end + 1 + size.ok_or_else(malformed)?;
        if self.unread.len() < content.end + 2 {
            return Ok(None);
        }
        let content = self
            .unread
            .split_to(content.end + 2)
            .freeze()
            .slice(content);
        if let Some(signatures) = &mut self.signatures
            && !bool::from(
                signatures
                    .next(&content)
                    .as_bytes()
                    .ct_eq(signature.as_bytes()),
            )
        {
            return Err(errors::mismatch());
        }
        Ok(Some(content))
    }
}

impl ChunkSignatures {
    fn next(&mut self, content: &[u8]) -> &str {
        let [empty, own] = [&[][..], content].map(|bytes| hex::encode(Sha256::digest(bytes)));
        let to_sign = format!("{}\n{}\n{empty}\n{own}", self.prefix, self.previous);
        self.previous = self.key.sign(to_sign.as_bytes()).as_str().to_owned();
        &self.previous
    }
}
