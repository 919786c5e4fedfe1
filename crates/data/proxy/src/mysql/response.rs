//! Finds the end of a command's response, packet by packet.

use mysql_common::constants::StatusFlags;

use super::packet::{EOF, ERR, LOCAL_INFILE, OK, OkOrEofPacket, com, is_eof};
use crate::field_cursor::FieldCursor;
use crate::session_error::Result;

/// The status flag, in the low byte, by which `module/session_reports.h` of `data/mysql` says that stored code has left state.
const HAS_SESSION_STATE: u8 = 0x04;

/// The kind of packet expected next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ExpectedPacket {
    Result,
    Column,
    Row,
    /// The first packet of the response to a PREPARE.
    Prepared,
    /// The MySQL response continues with this many packets of any kind.
    Packets(usize),
    /// The client sends its file for `LOAD DATA LOCAL` next, and the server then sends a result.
    File,
    Nothing,
}

pub(super) struct MysqlResponseTracker {
    pub(super) next: ExpectedPacket,
    /// The server's status flags from the response; none after an error packet, which has none.
    pub(super) status: Option<StatusFlags>,
    pub(super) has_failed: bool,
    /// Whether any statement has succeeded.
    pub(super) has_succeeded: bool,
    pub(super) has_warnings: bool,
    pub(super) has_insert_id: bool,
    pub(super) has_session_state: bool,
    pub(super) row_count: i64,
}

impl MysqlResponseTracker {
    pub(super) fn to(command: u8) -> MysqlResponseTracker {
        let next = match command {
            com::PREPARE => ExpectedPacket::Prepared,
            com::FETCH | com::FIELD_LIST => ExpectedPacket::Row,
            com::STATISTICS => ExpectedPacket::Packets(1),
            com::LONG_DATA => ExpectedPacket::Nothing,
            _ => ExpectedPacket::Result,
        };
        MysqlResponseTracker {
            next,
            status: None,
            has_failed: false,
            has_succeeded: false,
            has_warnings: false,
            has_insert_id: false,
            has_session_state: false,
            row_count: -1,
        }
    }

    /// Reads the next packet, and clears the flag in it that is meant for the proxy.
    pub(super) fn feed(&mut self, packet: &mut [u8]) -> Result<()> {
        let mut fields = FieldCursor(packet);
        self.next = match (self.next, fields.byte()?) {
            (_, ERR) => {
                (self.has_failed, self.status, self.row_count) = (true, None, -1);
                ExpectedPacket::Nothing
            }
            (ExpectedPacket::Result | ExpectedPacket::File, OK | EOF) => self.end(packet)?,
            (ExpectedPacket::Result | ExpectedPacket::File, LOCAL_INFILE) => ExpectedPacket::File,
            (ExpectedPacket::Result | ExpectedPacket::File, _) => ExpectedPacket::Column,
            // If the server opened a cursor, the response ends after the columns: further commands fetch the rows.
            (ExpectedPacket::Column, _)
                if is_eof(packet)
                    && OkOrEofPacket::parse(packet)?
                        .status
                        .contains(StatusFlags::SERVER_STATUS_CURSOR_EXISTS) =>
            {
                self.end(packet)?
            }
            (ExpectedPacket::Column, _) if is_eof(packet) => ExpectedPacket::Row,
            (ExpectedPacket::Row, _) if is_eof(packet) => self.end(packet)?,
            (ExpectedPacket::Prepared, _) => {
                let _id = fields.u32_le()?;
                let columns = fields.u16_le()?;
                let parameters = fields.u16_le()?;
                let with_eof = |count: u16| usize::from(count) + usize::from(count > 0);
                packets(with_eof(columns) + with_eof(parameters))
            }
            (ExpectedPacket::Packets(left), _) => packets(left - 1),
            (same, _) => same,
        };
        Ok(())
    }

    fn end(&mut self, packet: &mut [u8]) -> Result<ExpectedPacket> {
        let end = OkOrEofPacket::parse(packet)?;
        (self.status, self.has_succeeded) = (Some(end.status), true);
        self.has_session_state |= packet[end.status_at] & HAS_SESSION_STATE != 0;
        packet[end.status_at] &= !HAS_SESSION_STATE;
        self.row_count = end.row_count;
        self.has_warnings |= end.has_warnings;
        self.has_insert_id |= end.has_insert_id;
        Ok(
            if end.status.contains(StatusFlags::SERVER_MORE_RESULTS_EXISTS) {
                ExpectedPacket::Result
            } else {
                ExpectedPacket::Nothing
            },
        )
    }
}

fn packets(count: usize) -> ExpectedPacket {
    if count == 0 {
        ExpectedPacket::Nothing
    } else {
        ExpectedPacket::Packets(count)
    }
}
