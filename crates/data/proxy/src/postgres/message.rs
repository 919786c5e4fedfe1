//! Framing (PostgreSQL, "Message Formats").

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::buffered_connection::{BufferedConnection, LOGIN_BYTES_MAX};
use crate::field_cursor::{FieldCursor, text};
use crate::session_error::{Result, SessionError};

pub(super) const VERSION_3: u32 = 3 << 16;
pub(super) const CANCEL_REQUEST: u32 = 80_877_102;
pub(super) const SSL_REQUEST: u32 = 80_877_103;
pub(super) const GSS_REQUEST: u32 = 80_877_104;

/// The codes of the `Authentication` messages in PostgreSQL's wire protocol.
pub(super) mod auth {
    pub(crate) const OK: u32 = 0;
    pub(crate) const CLEARTEXT: u32 = 3;
    pub(crate) const MD5: u32 = 5;
    pub(crate) const SASL: u32 = 10;
    pub(crate) const SASL_CONTINUE: u32 = 11;
    pub(crate) const SASL_FINAL: u32 = 12;
}

#[derive(Clone, Copy)]
pub(super) struct PostgresMessage<'a> {
    pub(super) tag: u8,
    pub(super) body: &'a [u8],
    pub(super) whole: &'a [u8],
}

/// The first message of the input, once it is complete.
pub(super) fn peek(input: &[u8], bytes_max: usize) -> Result<Option<PostgresMessage<'_>>> {
    let Some(&[tag, ref length @ ..]) = input.first_chunk::<5>() else {
        return Ok(None);
    };
    let length = u32::from_be_bytes(*length) as usize;
    if !(4..=bytes_max).contains(&length) {
        return Err(SessionError::Protocol("its length is out of bounds"));
    }
    Ok(input.get(..=length).map(|whole| PostgresMessage {
        tag,
        body: &whole[5..],
        whole,
    }))
}

/// The next message of a login.
pub(super) async fn read(peer: &mut BufferedConnection) -> Result<(u8, Bytes)> {
    loop {
        if let Some(message) = peek(&peer.buffers.input, LOGIN_BYTES_MAX)? {
            let read = (message.tag, Bytes::copy_from_slice(message.body));
            peer.buffers.input.advance(message.whole.len());
            return Ok(read);
        }
        peer.fill().await?;
    }
}

pub(super) fn put(output: &mut BytesMut, tag: u8, parts: &[&[u8]]) {
    output.put_u8(tag);
    put_untagged(output, parts);
}

pub(super) fn put_untagged(output: &mut BytesMut, parts: &[&[u8]]) {
    output.put_u32(parts.iter().map(|part| part.len() as u32).sum::<u32>() + 4);
    parts.iter().for_each(|part| output.extend_from_slice(part));
}

pub(super) fn put_error(output: &mut BytesMut, severity: &str, failure: &SessionError) {
    let fields = format!(
        "S{severity}\0V{severity}\0C{}\0M{failure}\0\0",
        failure.codes().0
    );
    put(output, b'E', &[fields.as_bytes()]);
}

/// An ErrorResponse for a client that has sent nothing yet.
pub(crate) fn refusal(failure: &SessionError) -> BytesMut {
    let mut output = BytesMut::new();
    put_error(&mut output, "FATAL", failure);
    output
}

/// One field of an ErrorResponse.
pub(super) fn error_field(body: &[u8], code: u8) -> &[u8] {
    body.split(|byte| *byte == 0)
        .find_map(|field| field.strip_prefix(&[code]))
        .unwrap_or_default()
}

pub(super) fn server_error(body: &[u8]) -> SessionError {
    SessionError::Server {
        state: text(error_field(body, b'C')),
        number: 0,
        message: text(error_field(body, b'M')),
    }
}

/// The columns of a DataRow that has no NULL.
pub(super) fn columns<const N: usize>(body: &[u8]) -> Result<[&[u8]; N]> {
    let mut fields = FieldCursor(body);
    let mut columns = [&[][..]; N];
    fields.bytes(2)?;
    for column in &mut columns {
        let length = fields.u32_be()?;
        *column = fields.bytes(length as usize)?;
    }
    Ok(columns)
}
