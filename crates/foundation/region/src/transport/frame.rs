//! The bytes on a connection: frames of requests and responses, of many calls in any order. Pure.
//!
//! ```text
//!  length: u32 LE | call: u64 LE | kind: u8 | body          length counts what follows it
//!                                  ask:     method's length: u8 | method | question
//!                                  answer:  answer
//!                                  refusal: why, in UTF-8
//!                                  given up: nothing
//! ```

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::MESSAGE_BYTES_MAX;

/// Bytes of a frame's header: the call id and the frame's kind.
const HEAD_BYTES: usize = 9;
/// Maximum frame length: the largest request, plus the header and a method name.
const LENGTH_MAX: usize = HEAD_BYTES + 256 + MESSAGE_BYTES_MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RpcFrameKind {
    /// A request from the client.
    Ask,
    /// A successful response.
    Answer,
    /// The server rejects the request.
    Refusal,
    /// From the client: the call is cancelled. From the server: no response will come.
    GivenUp,
}

impl RpcFrameKind {
    fn from_byte(byte: u8) -> Option<RpcFrameKind> {
        [
            RpcFrameKind::Ask,
            RpcFrameKind::Answer,
            RpcFrameKind::Refusal,
            RpcFrameKind::GivenUp,
        ]
        .into_iter()
        .find(|kind| kind.byte() == byte)
    }

    fn byte(self) -> u8 {
        match self {
            RpcFrameKind::Ask => 0,
            RpcFrameKind::Answer => 1,
            RpcFrameKind::Refusal => 2,
            RpcFrameKind::GivenUp => 3,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RpcFrame {
    /// The caller's number of the call.
    pub(super) call: u64,
    pub(super) kind: RpcFrameKind,
    pub(super) body: Bytes,
}

/// A framing error, after which the connection is unusable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum FrameError {
    #[error("a frame of {0} bytes")]
    Length(usize),
    #[error("a frame of the unknown kind {0}")]
    Kind(u8),
    #[error("a question without a method")]
    Method,
}

/// Adds a frame whose body are these parts.
pub(super) fn put(out: &mut BytesMut, call: u64, kind: RpcFrameKind, parts: &[&[u8]]) {
    let body: usize = parts.iter().map(|part| part.len()).sum();
    let length = HEAD_BYTES + body;
    assert!(
        length <= LENGTH_MAX,
        "messages are bounded by who makes them"
    );
    out.reserve(size_of::<u32>() + length);
    out.put_u32_le(u32::try_from(length).expect("the bound fits"));
    out.put_u64_le(call);
    out.put_u8(kind.byte());
    for part in parts {
        out.put_slice(part);
    }
}

/// Takes the next frame out of what has arrived; none when it is not whole yet.
pub(super) fn take(incoming: &mut BytesMut) -> Result<Option<RpcFrame>, FrameError> {
    let Some(length) = incoming.first_chunk() else {
        return Ok(None);
    };
    let length = u32::from_le_bytes(*length) as usize;
    if !(HEAD_BYTES..=LENGTH_MAX).contains(&length) {
        return Err(FrameError::Length(length));
    }
    let whole = size_of::<u32>() + length;
    if incoming.len() < whole {
        incoming.reserve(whole - incoming.len());
        return Ok(None);
    }
    let mut frame = incoming.split_to(whole).freeze();
    frame.advance(size_of::<u32>());
    let call = frame.get_u64_le();
    let kind = frame.get_u8();
    let kind = RpcFrameKind::from_byte(kind).ok_or(FrameError::Kind(kind))?;
    Ok(Some(RpcFrame {
        call,
        kind,
        body: frame,
    }))
}

/// Encodes a method name for a request frame: its length byte, and its bytes.
pub(super) fn method_head(method: &'static str) -> ([u8; 1], &'static [u8]) {
    let length = u8::try_from(method.len()).expect("method names are short");
    ([length], method.as_bytes())
}

/// Splits a request into its method name and payload.
pub(super) fn split_request(mut body: Bytes) -> Result<(Bytes, Bytes), FrameError> {
    let length = body.try_get_u8().map_err(|_| FrameError::Method)?;
    if body.len() < usize::from(length) {
        return Err(FrameError::Method);
    }
    let method = body.split_to(usize::from(length));
    Ok((method, body))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_come_out_as_they_went_in_however_they_arrive() {
        let mut sent = BytesMut::new();
        let (length, method) = method_head("double");
        put(&mut sent, 7, RpcFrameKind::Ask, &[&length, method, b"what"]);
        put(&mut sent, u64::MAX, RpcFrameKind::Answer, &[&[9; 5_000]]);
        put(&mut sent, 0, RpcFrameKind::GivenUp, &[]);
        for piece in [1, 3, 1_000, sent.len()] {
            let mut arrived = BytesMut::new();
            let mut frames = Vec::new();
            for bytes in sent.chunks(piece) {
                arrived.extend_from_slice(bytes);
                while let Some(frame) = take(&mut arrived).unwrap() {
                    frames.push(frame);
                }
            }
            assert!(arrived.is_empty());
            let [ask, answer, end] = &frames[..] else {
                panic!("{frames:?}");
            };
            assert_eq!((ask.call, ask.kind), (7, RpcFrameKind::Ask));
            let (method, question) = split_request(ask.body.clone()).unwrap();
            assert_eq!((&method[..], &question[..]), (&b"double"[..], &b"what"[..]));
            assert_eq!((answer.call, answer.body.len()), (u64::MAX, 5_000));
            assert_eq!((end.kind, end.body.len()), (RpcFrameKind::GivenUp, 0));
        }
    }

    #[test]
    fn rubbish_is_refused_before_space_is_made_for_it() {
        let of = |bytes: &[u8]| take(&mut BytesMut::from(bytes));
        assert_eq!(of(&[1, 2, 3]), Ok(None));
        assert_eq!(
            of(&u32::MAX.to_le_bytes()),
            Err(FrameError::Length(u32::MAX as usize))
        );
        assert_eq!(of(&[8, 0, 0, 0]), Err(FrameError::Length(8)));
        let mut unknown = vec![9, 0, 0, 0];
        unknown.extend_from_slice(&[0; 8]);
        unknown.push(77);
        assert_eq!(of(&unknown), Err(FrameError::Kind(77)));
        let short = Bytes::from_static(&[5, b'a']);
        assert_eq!(split_request(short), Err(FrameError::Method));
        assert_eq!(split_request(Bytes::new()), Err(FrameError::Method));
    }
}
