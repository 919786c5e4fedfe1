//! The files of a binary log, read event by event: as much of their format as tells transactions apart.
//!
//! The layouts are those of the engines' manuals: "Binlog Event Header", `GTID_EVENT` and `GTID_LIST_EVENT` for MariaDB,
//! `Gtid_event` and `Previous_gtids_event` for MySQL. The client library knows MySQL's alone, and holds each event in memory.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::path::Path;

use crate::external_source::EventFieldCursor;
use crate::gtid_domains;
use crate::gtid_set::GtidSet;

pub(crate) const MAGIC: [u8; 4] = [0xfe, b'b', b'i', b'n'];
pub(crate) const HEADER_BYTES: usize = 19;
/// Offsets, in a binlog event's header, of the event's end position and of its flags.
const END_AT: usize = 13;
const FLAGS_AT: usize = 17;
/// The flag that is set in a binlog file's first event until the file is closed.
const IN_USE: u8 = 1;
/// Maximum bytes read of an event's body. It is far above the largest needed, the GTID list of all former primaries.
const BODY_BYTES_MAX: u64 = 16 << 20;

pub(crate) const QUERY: u8 = 2;
const STOP: u8 = 3;
const ROTATE: u8 = 4;
pub(crate) const FORMAT: u8 = 15;
pub(crate) const TABLE_MAP: u8 = 19;
pub(crate) const MYSQL_GTID: u8 = 33;
pub(crate) const MYSQL_PREVIOUS: u8 = 35;
const MYSQL_TAGGED_GTID: u8 = 42;
pub(crate) const MARIADB_CHECKPOINT: u8 = 161;
pub(crate) const MARIADB_GTID: u8 = 162;
pub(crate) const MARIADB_PREVIOUS: u8 = 163;

/// Whether an event of this type begins a transaction, or belongs to none.
pub(crate) fn is_between_transactions(kind: u8) -> bool {
    let begins = matches!(kind, MYSQL_GTID | MYSQL_TAGGED_GTID | MARIADB_GTID);
    let is_of_file = matches!(
        kind,
        STOP | ROTATE | FORMAT | MYSQL_PREVIOUS | MARIADB_CHECKPOINT | MARIADB_PREVIOUS
    );
    begins || is_of_file
}

/// The server name under which a [`GtidSet`] keeps the transactions of MariaDB's primaries, which share one sequence of numbers.
pub(crate) const ONE_SEQUENCE: &str = "";

/// The binlog files in a data folder, oldest first.
pub(crate) fn log_files(data: &Path) -> io::Result<Vec<String>> {
    listed(&data.join("binlog.index"))
}

/// The names of the files in the index of a binary log or a relay log.
pub(crate) fn listed(index: &Path) -> io::Result<Vec<String>> {
    let index = fs::read_to_string(index)?;
    let names = index.lines().filter_map(|line| line.rsplit('/').next());
    Ok(names.map(str::to_owned).collect())
}

/// The number in the name of a log's file. An error for any other name.
pub(crate) fn number_of(name: &str) -> io::Result<u64> {
    let number = name
        .strip_prefix("binlog.")
        .and_then(|digits| digits.parse().ok());
    number.ok_or_else(|| io::Error::other(format!("{name} is no file of a binary log")))
}

/// Clears the in-use flag in a binlog file's header.
pub(crate) fn mark_as_closed(head: &mut [u8]) {
    if let Some(flags) = head.get_mut(MAGIC.len() + FLAGS_AT) {
        *flags &= !IN_USE;
    }
}

/// Builds the rotate event with which a source begins a binlog stream. It names the file that follows.
///
/// Each file needs a higher number than the last. A parallel applier that restarts compares its workers' positions by name and
/// offset, and fails with error 1201 if one of an earlier file seems to lie ahead.
pub(crate) fn start_of_stream(file_number: usize) -> Vec<u8> {
    const ARTIFICIAL: u8 = 0x20;
    let body = format!("\x04\0\0\0\0\0\0\0binlog.{file_number:06}");
    let bytes = HEADER_BYTES + body.len() + 4;
    let mut event = vec![0; HEADER_BYTES];
    // Set the header's event type, a server id that differs from the applier's, and the event length.
    (event[4], event[5], event[9]) = (ROTATE, 1, bytes.to_le_bytes()[0]);
    event[FLAGS_AT] = ARTIFICIAL;
    event.extend(body.as_bytes());
    event.extend(crc32fast::hash(&event).to_le_bytes());
    event
}

/// The GTIDs that were logged before a binlog file.
pub(crate) fn previous(path: &Path) -> io::Result<GtidSet> {
    let mut log = BinlogReader::open(path)?;
    while let Some(event) = log.next_event()? {
        if let BinlogEventKind::Previous(before) = event {
            return Ok(before);
        }
    }
    let why = format!("{} does not say what was logged before it", path.display());
    Err(io::Error::other(why))
}

/// The position in a server's binary log where a set of its transactions ends.
pub(crate) fn end_of(data: &Path, set: &GtidSet) -> io::Result<(String, u64)> {
    for name in log_files(data)?.into_iter().rev() {
        let file = data.join(&name);
        if set.covers(&previous(&file)?) {
            let mut log = BinlogReader::open(&file)?;
            log.seek_beyond(set)?;
            return Ok((name, log.position()));
        }
    }
    Err(io::Error::other(
        "the binary log begins after the transactions that are looked for",
    ))
}

/// The oldest binlog file that MariaDB's crash recovery reads, by the checkpoint event at the start of `path`. MySQL reads only
/// the last file.
pub(crate) fn first_for_recovery(path: &Path) -> io::Result<Option<String>> {
    let mut log = BinlogReader::open(path)?;
    while let Some(
        BinlogEventKind::Format { .. } | BinlogEventKind::Previous(_) | BinlogEventKind::Note,
    ) = log.next_event()?
    {
        if log.read[4] == MARIADB_CHECKPOINT {
            let mut body = log.body()?;
            let name = body.number(4).and_then(|bytes| body.bytes(bytes));
            return Ok(name.map(|name| String::from_utf8_lossy(name).into_owned()));
        }
    }
    Ok(None)
}

#[derive(Debug)]
pub(crate) enum BinlogEventKind {
    /// The format description event that starts each file.
    Format {
        /// Whether the binlog file's in-use flag is set, which means that the server has not closed the file.
        in_use: bool,
    },
    /// The GTIDs that were logged before this binlog file.
    Previous(GtidSet),
    /// The first event of a transaction.
    Begin(BinlogTransactionHeader),
    /// A binlog event of a transaction, other than its first.
    Change,
    /// A control event, such as a rotation, stop or checkpoint.
    Note,
}

/// A transaction's GTID and time.
#[derive(Debug)]
pub(crate) struct BinlogTransactionHeader {
    /// The server that assigned the GTID, named as in a [`GtidSet`].
    pub(crate) server: String,
    pub(crate) number: u64,
    /// The transaction's time, in microseconds since 1970. MySQL logs the commit time, and MariaDB the whole second in which the
    /// last statement began.
    pub(crate) time_us: u64,
}

/// A statement that is logged as text.
pub(crate) struct BinlogStatement<'a> {
    /// The default database of the session that ran the statement.
    pub(crate) database: &'a [u8],
    pub(crate) text: &'a [u8],
    /// The `sql_mode` bits of the session that ran the statement.
    pub(crate) sql_mode: Option<u64>,
}

/// A reader of one binlog file. Only events that carry GTIDs are held in memory.
pub(crate) struct BinlogReader {
    file: BufReader<File>,
    length: u64,
    /// The file offset of the current binlog event. The next field is its end.
    at: u64,
    end: u64,
    /// The bytes of the current event read so far, and the number still unread.
    read: Vec<u8>,
    unread: u64,
}

impl BinlogReader {
    pub(crate) fn open(path: &Path) -> io::Result<BinlogReader> {
        let file = File::open(path)?;
        let length = file.metadata()?.len();
        let mut file = BufReader::with_capacity(1 << 20, file);
        let mut magic = [0; MAGIC.len()];
        file.read_exact(&mut magic)?;
        if magic != MAGIC {
            return Err(io::Error::other("it is not a binary log"));
        }
        Ok(BinlogReader {
            file,
            length,
            at: 0,
            end: MAGIC.len() as u64,
            read: Vec::new(),
            unread: 0,
        })
    }

    /// Seeks to the event at `position`, or to the first event if the position is before it.
    pub(crate) fn go_to(&mut self, position: u64) -> io::Result<()> {
        self.end = position.max(MAGIC.len() as u64);
        self.unread = 0;
        self.file.seek(SeekFrom::Start(self.end)).map(drop)
    }

    /// Parses the current event as an SQL statement. None for other kinds of event.
    pub(crate) fn statement(&mut self) -> io::Result<Option<BinlogStatement<'_>>> {
        if self.read.get(4) != Some(&QUERY) {
            return Ok(None);
        }
        Ok(statement(self.body()?))
    }

    /// For a relay log event that rotates the source's binlog: whether it rotates to the file `name`. None for other events.
    pub(crate) fn rotates_to(&mut self, name: &str) -> io::Result<Option<bool>> {
        if self.read.get(4) != Some(&ROTATE) {
            return Ok(None);
        }
        // A rotate event has a position before the file name, and may have a checksum after it. Rotations between relay logs have
        // the same form.
        let named = self.body()?.0.get(8..).unwrap_or_default();
        let is_of_source = named.starts_with(b"binlog.");
        Ok(is_of_source.then(|| named.starts_with(name.as_bytes())))
    }

    /// The database and table of the current event, if it is a table map event.
    pub(crate) fn mapped_table(&mut self) -> io::Result<Option<(String, String)>> {
        if self.read.get(4) != Some(&TABLE_MAP) {
            return Ok(None);
        }
        Ok(mapped_table(self.body()?))
    }

    /// The file offset at which the current binlog event begins.
    pub(crate) fn position(&self) -> u64 {
        self.at
    }

    pub(crate) fn event_bytes(&self) -> u64 {
        self.end - self.at
    }

    /// Whether the current relay log event began at this position of the source's binlog. None if the event has no position: since
    /// MariaDB 11.4 only a transaction's first and last events do.
    pub(crate) fn was_logged_at(&self, position: u64) -> Option<bool> {
        let end = EventFieldCursor(&self.read[END_AT..])
            .number(4)
            .filter(|end| *end != 0)?;
        Some((position + self.event_bytes()) % (1 << 32) == end)
    }

    /// Advances to the next binlog event. None at the end of the file, and at an event that a crash has truncated.
    pub(crate) fn next_event(&mut self) -> io::Result<Option<BinlogEventKind>> {
        let skipped = i64::try_from(std::mem::take(&mut self.unread)).map_err(io::Error::other)?;
        self.file.seek_relative(skipped)?;
        self.at = self.end;
        if self.at + HEADER_BYTES as u64 > self.length {
            return Ok(None);
        }
        self.read.resize(HEADER_BYTES, 0);
        self.file.read_exact(&mut self.read)?;
        let number = |at: usize| {
            EventFieldCursor(&self.read[at..])
                .number(4)
                .unwrap_or_default()
        };
        let second = number(0);
        let kind = self.read[4];
        let bytes = number(9);
        if bytes < HEADER_BYTES as u64 || self.at + bytes > self.length {
            return Ok(None);
        }
        (self.end, self.unread) = (self.at + bytes, bytes - HEADER_BYTES as u64);
        let event = match kind {
            FORMAT => {
                let in_use = self.read[FLAGS_AT] & IN_USE != 0;
                // Clear the in-use flag: the event's checksum was computed without it.
                self.read[FLAGS_AT] &= !IN_USE;
                Some(BinlogEventKind::Format { in_use })
            }
            MYSQL_GTID => mysql_transaction(self.body()?).map(BinlogEventKind::Begin),
            MARIADB_GTID => mariadb_transaction(self.body()?, second).map(BinlogEventKind::Begin),
            MYSQL_PREVIOUS => mysql_previous(self.body()?).map(BinlogEventKind::Previous),
            MARIADB_PREVIOUS => mariadb_previous(self.body()?).map(BinlogEventKind::Previous),
            // Tagged GTIDs are not supported. Users lack the privilege to create them.
            MYSQL_TAGGED_GTID => None,
            STOP | ROTATE | MARIADB_CHECKPOINT => Some(BinlogEventKind::Note),
            _ => Some(BinlogEventKind::Change),
        };
        let unread = || io::Error::other(format!("its event at {} cannot be read", self.at));
        event.map(Some).ok_or_else(unread)
    }

    /// Advances to the binlog's first transaction that is not in the GTID set. False if the complete events end before one.
    pub(crate) fn seek_beyond(&mut self, set: &GtidSet) -> io::Result<bool> {
        while let Some(event) = self.next_event()? {
            if matches!(event, BinlogEventKind::Begin(begun) if !set.contains(&begun.server, begun.number))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Calls `note` for each SQL statement in the binlog file, up to the position `end`. If reading begins at the file's start, the
    /// first `known` transactions of the whole binlog are skipped.
    pub(crate) fn each_statement(
        &mut self,
        end: u64,
        known: u64,
        mut note: impl FnMut(&BinlogStatement<'_>),
    ) -> io::Result<()> {
        let mut count = None;
        let mut is_new = true;
        while let Some(event) = self.next_event()? {
            match event {
                _ if self.position() >= end => break,
                BinlogEventKind::Previous(before) => count = Some(before.count()),
                BinlogEventKind::Begin(begun) => {
                    // MariaDB numbers all transactions in one sequence, so the GTID gives the count. MySQL numbers each server's
                    // separately.
                    count = if begun.server == ONE_SEQUENCE {
                        Some(begun.number)
                    } else {
                        count.map(|count| count + 1)
                    };
                    is_new = count.is_none_or(|count| count > known);
                }
                BinlogEventKind::Change if is_new => self.statement()?.iter().for_each(&mut note),
                _ => {}
            }
        }
        Ok(())
    }

    /// Copies the whole current binlog event to `to`.
    pub(crate) fn copy_event(&mut self, to: &mut impl Write) -> io::Result<()> {
        to.write_all(&self.read)?;
        let unread = std::mem::take(&mut self.unread);
        // Copy by hand: for each event, `io::copy_strategy` would flush the writer and query the kernel about both files.
        let mut rest = (&mut self.file).take(unread);
        while rest.limit() > 0 {
            let part = rest.fill_buf()?;
            if part.is_empty() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            to.write_all(part)?;
            let bytes = part.len();
            rest.consume(bytes);
        }
        Ok(())
    }

    fn body(&mut self) -> io::Result<EventFieldCursor<'_>> {
        let bytes = self.unread.min(BODY_BYTES_MAX);
        self.unread -= bytes;
        (&mut self.file).take(bytes).read_to_end(&mut self.read)?;
        Ok(EventFieldCursor(&self.read[HEADER_BYTES..]))
    }
}

fn statement(mut body: EventFieldCursor<'_>) -> Option<BinlogStatement<'_>> {
    let _thread_and_seconds = body.bytes(8)?;
    let database_bytes = body.number(1)?;
    let _error = body.number(2)?;
    let settings_bytes = body.number(2)?;
    // In a query event's status variables, both engines write the session flags first (key 0), then `sql_mode` (key 1).
    let sql_mode = match body.bytes(settings_bytes)? {
        [0, _, _, _, _, 1, mode @ ..] => EventFieldCursor(mode).number(8),
        _ => None,
    };
    let database = body.bytes(database_bytes)?;
    let (_, text) = body.0.split_first()?;
    // Strip the 4-byte checksum, which Quorate's servers always write, as the engines do by default.
    let text = text.get(..text.len().checked_sub(4)?)?;
    Some(BinlogStatement {
        database,
        text,
        sql_mode,
    })
}

fn mapped_table(mut body: EventFieldCursor<'_>) -> Option<(String, String)> {
    let _id_and_flags = body.bytes(8)?;
    let mut name = || {
        let bytes = body.number(1)?;
        let name = String::from_utf8_lossy(body.bytes(bytes)?).into_owned();
        body.bytes(1).map(|_terminator| name)
    };
    Some((name()?, name()?))
}

fn mysql_transaction(mut body: EventFieldCursor<'_>) -> Option<BinlogTransactionHeader> {
    /// A flag bit in the immediate commit timestamp: the original server's commit timestamp follows.
    const HAS_ORIGINAL: u64 = 1 << 55;
    let _flags = body.bytes(1)?;
    let server = hex::encode(body.bytes(16)?);
    let number = body.number(8)?;
    let _logical_clock = body.bytes(17)?;
    let time_us = match body.number(7)? {
        own if own & HAS_ORIGINAL == 0 => own,
        _ => body.number(7)?,
    };
    Some(BinlogTransactionHeader {
        server,
        number,
        time_us,
    })
}

fn mariadb_transaction(
    mut body: EventFieldCursor<'_>,
    second: u64,
) -> Option<BinlogTransactionHeader> {
    Some(BinlogTransactionHeader {
        number: body.number(8)?,
        server: gtid_domains::name_of(body.number(4).unwrap_or_default()),
        time_us: second * 1_000_000,
    })
}

fn mysql_previous(mut body: EventFieldCursor<'_>) -> Option<GtidSet> {
    let mut set = GtidSet::default();
    for _ in 0..body.number(8)? {
        let server = hex::encode(body.bytes(16)?);
        for _ in 0..body.number(8)? {
            let first = body.number(8)?;
            let after_last = body.number(8)?;
            set.add(&server, (first, after_last.checked_sub(1)?));
        }
    }
    Some(set)
}

fn mariadb_previous(mut body: EventFieldCursor<'_>) -> Option<GtidSet> {
    /// Mask for the entry count of a GTID list event. The higher bits are flags.
    const COUNT: u64 = (1 << 28) - 1;
    let mut set = GtidSet::default();
    for _ in 0..body.number(4)? & COUNT {
        let (domain, _server) = (body.number(4)?, body.number(4)?);
        set.add(&gtid_domains::name_of(domain), (1, body.number(8)?));
    }
    Some(set)
}

/// Builds a binlog event, for tests.
#[cfg(test)]
pub(crate) fn event(kind: u8, second: u32, flags: u8, body: &[u8]) -> Vec<u8> {
    let mut event = vec![0; HEADER_BYTES];
    event[..4].copy_from_slice(&second.to_le_bytes());
    event[4] = kind;
    let bytes = u32::try_from(HEADER_BYTES + body.len()).unwrap();
    event[9..13].copy_from_slice(&bytes.to_le_bytes());
    event[FLAGS_AT] = flags;
    event.extend_from_slice(body);
    event
}
