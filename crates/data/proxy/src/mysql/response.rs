//! Finds the end of a command's response, packet by packet.

use mysql_common::constants::StatusFlags;

use super::packet::{EOF, ERR, End, LOCAL_INFILE, OK, com, is_eof};
use crate::failure::Result;
use crate::fields::Fields;

/// The status flag, in the low byte, by which `module/session_reports.h` of `data/mysql` says that stored code has left state.
const HAS_SESSION_STATE: u8 = 0x04;

/// The kind of packet expected next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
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

pub(super) struct Response {
    pub(super) next: Next,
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

impl Response {
    pub(super) fn to(command: u8) -> Response {
        let next = match command {
            com::PREPARE => Next::Prepared,
            com::FETCH | com::FIELD_LIST => Next::Row,
            com::STATISTICS => Next::Packets(1),
            com::LONG_DATA => Next::Nothing,
            _ => Next::Result,
        };
        Response {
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
        let mut fields = Fields(packet);
        self.next = match (self.next, fields.byte()?) {
            (_, ERR) => {
                (self.has_failed, self.status, self.row_count) = (true, None, -1);
                Next::Nothing
            }
            (Next::Result | Next::File, OK | EOF) => self.end(packet)?,
            (Next::Result | Next::File, LOCAL_INFILE) => Next::File,
            (Next::Result | Next::File, _) => Next::Column,
            // If the server opened a cursor, the response ends after the columns: further commands fetch the rows.
            (Next::Column, _)
                if is_eof(packet)
                    && End::parse(packet)?
                        .status
                        .contains(StatusFlags::SERVER_STATUS_CURSOR_EXISTS) =>
            {
                self.end(packet)?
            }
            (Next::Column, _) if is_eof(packet) => Next::Row,
            (Next::Row, _) if is_eof(packet) => self.end(packet)?,
            (Next::Prepared, _) => {
                let _id = fields.u32_le()?;
                let columns = fields.u16_le()?;
                let parameters = fields.u16_le()?;
                let with_eof = |count: u16| usize::from(count) + usize::from(count > 0);
                packets(with_eof(columns) + with_eof(parameters))
            }
            (Next::Packets(left), _) => packets(left - 1),
            (same, _) => same,
        };
        Ok(())
    }

    fn end(&mut self, packet: &mut [u8]) -> Result<Next> {
        let end = End::parse(packet)?;
        (self.status, self.has_succeeded) = (Some(end.status), true);
        self.has_session_state |= packet[end.status_at] & HAS_SESSION_STATE != 0;
        packet[end.status_at] &= !HAS_SESSION_STATE;
        self.row_count = end.row_count;
        self.has_warnings |= end.has_warnings;
        self.has_insert_id |= end.has_insert_id;
        Ok(
            if end.status.contains(StatusFlags::SERVER_MORE_RESULTS_EXISTS) {
                Next::Result
            } else {
                Next::Nothing
            },
        )
    }
}

fn packets(count: usize) -> Next {
    if count == 0 {
        Next::Nothing
    } else {
        Next::Packets(count)
    }
}
