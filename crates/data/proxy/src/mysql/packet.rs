//! Framing, and the packets that end a response.

use bytes::{Buf, BufMut, BytesMut};
use mysql_common::constants::StatusFlags;

use crate::buffered_connection::BufferedConnection;
use crate::field_cursor::{FieldCursor, text};
use crate::session_error::{Result, SessionError};

pub(super) const OK: u8 = 0x00;
pub(super) const NULL: u8 = 0xfb;
pub(super) const LOCAL_INFILE: u8 = 0xfb;
pub(super) const EOF: u8 = 0xfe;
pub(super) const ERR: u8 = 0xff;
/// A frame of this length is continued by the next one.
const FRAME_BYTES_MAX: usize = 0xff_ffff;

/// The command codes of MySQL's protocol: the first byte of a command packet.
pub(super) mod com {
    pub(crate) const QUIT: u8 = 0x01;
    pub(crate) const INIT_DB: u8 = 0x02;
    pub(crate) const QUERY: u8 = 0x03;
    pub(crate) const FIELD_LIST: u8 = 0x04;
    pub(crate) const STATISTICS: u8 = 0x09;
    pub(crate) const PING: u8 = 0x0e;
    pub(crate) const CHANGE_USER: u8 = 0x11;
    pub(crate) const PREPARE: u8 = 0x16;
    pub(crate) const EXECUTE: u8 = 0x17;
    pub(crate) const LONG_DATA: u8 = 0x18;
    pub(crate) const CLOSE: u8 = 0x19;
    pub(crate) const RESET: u8 = 0x1a;
    pub(crate) const SET_OPTION: u8 = 0x1b;
    pub(crate) const FETCH: u8 = 0x1c;
    pub(crate) const RESET_CONNECTION: u8 = 0x1f;
}

/// Takes the first MySQL packet from the input buffer, once all its frames have arrived.
pub(super) fn take(peer: &mut BufferedConnection, bytes_max: usize) -> Result<Option<BytesMut>> {
    let input = &mut peer.buffers.input;
    let mut end = 0;
    loop {
        let Some(&[low, middle, high, sequence]) = input.get(end..end + 4) else {
            return Ok(None);
        };
        let length = u32::from_le_bytes([low, middle, high, 0]) as usize;
        (end, peer.sequence) = (end + 4 + length, sequence.wrapping_add(1));
        if end > bytes_max {
            return Err(SessionError::Protocol("its length is out of bounds"));
        }
        if length < FRAME_BYTES_MAX {
            break;
        }
    }
    if input.len() < end {
        return Ok(None);
    }
    let mut frames = input.split_to(end);
    let mut packet = BytesMut::new();
    while !frames.is_empty() {
        frames.advance(4);
        packet.unsplit(frames.split_to(frames.len().min(FRAME_BYTES_MAX)));
    }
    Ok(Some(packet))
}

/// Reads the next complete packet. Cancel safe.
pub(super) async fn read(peer: &mut BufferedConnection, bytes_max: usize) -> Result<BytesMut> {
    loop {
        if let Some(packet) = take(peer, bytes_max)? {
            return Ok(packet);
        }
        peer.fill().await?;
    }
}

pub(super) fn put(peer: &mut BufferedConnection, packet: &[u8]) {
    let last = packet
        .len()
        .is_multiple_of(FRAME_BYTES_MAX)
        .then_some(&[][..]);
    for frame in packet.chunks(FRAME_BYTES_MAX).chain(last) {
        let output = &mut peer.buffers.output;
        output.put_uint_le(frame.len() as u64, 3);
        output.put_u8(peer.sequence);
        output.extend_from_slice(frame);
        peer.sequence = peer.sequence.wrapping_add(1);
    }
}

pub(super) fn put_command(peer: &mut BufferedConnection, command: u8, argument: &[u8]) {
    peer.sequence = 0;
    put(peer, &[&[command], argument].concat());
}

pub(super) fn put_ok(peer: &mut BufferedConnection, status: StatusFlags) {
    let [low, high] = status.bits().to_le_bytes();
    put(peer, &[OK, 0, 0, low, high, 0, 0]);
}

pub(super) fn put_error(peer: &mut BufferedConnection, failure: &SessionError) {
    let (state, number) = failure.codes();
    let state = if number == 1045 { "28000" } else { state };
    put(
        peer,
        &[
            &[ERR][..],
            &number.to_le_bytes(),
            format!("#{state}{failure}").as_bytes(),
        ]
        .concat(),
    );
}

/// An ERR packet in place of the handshake. It has no SQLSTATE, since no capability has been negotiated.
pub(crate) fn refusal(failure: &SessionError) -> BytesMut {
    let (_, number) = failure.codes();
    let packet = [
        &[ERR][..],
        &number.to_le_bytes(),
        failure.to_string().as_bytes(),
    ]
    .concat();
    let mut output = BytesMut::new();
    output.put_uint_le(packet.len() as u64, 3);
    output.put_u8(0);
    output.extend_from_slice(&packet);
    output
}

pub(super) fn is_eof(packet: &[u8]) -> bool {
    packet.first() == Some(&EOF) && packet.len() < 9
}

/// The error of an ERR packet; none for any other.
pub(super) fn error_in(packet: &[u8]) -> Option<SessionError> {
    let [ERR, low, high, rest @ ..] = packet else {
        return None;
    };
    let (state, message) = rest
        .strip_prefix(b"#")
        .and_then(|rest| rest.split_at_checked(5))
        .unwrap_or((b"HY000", rest));
    Some(SessionError::Server {
        state: text(state),
        number: u16::from_le_bytes([*low, *high]),
        message: text(message),
    })
}

pub(super) struct OkOrEofPacket {
    /// The value of `ROW_COUNT()` after the statement.
    pub(super) row_count: i64,
    /// The offset of the status flags in the packet.
    pub(super) status_at: usize,
    pub(super) status: StatusFlags,
    pub(super) has_warnings: bool,
    pub(super) has_insert_id: bool,
}

impl OkOrEofPacket {
    pub(super) fn parse(packet: &[u8]) -> Result<OkOrEofPacket> {
        let mut fields = FieldCursor(packet);
        let (row_count, insert_id, warnings) = if fields.byte()? == EOF {
            (-1, 0, Some(fields.u16_le()?))
        } else {
            (
                fields.encoded_integer()?.cast_signed(),
                fields.encoded_integer()?,
                None,
            )
        };
        let status_at = packet.len() - fields.0.len();
        let status = fields.u16_le()?;
        let warnings = warnings.map_or_else(|| fields.u16_le(), Ok)?;
        Ok(OkOrEofPacket {
            row_count,
            status_at,
            status: StatusFlags::from_bits_retain(status),
            has_warnings: warnings > 0,
            has_insert_id: insert_id > 0,
        })
    }
}
