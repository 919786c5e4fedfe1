//! Where each row is in the store's one keyspace.
//!
//! ```text
//! 00 [partition 8] 00                        what the partition is
//! 00 [partition 8] 01                        its head: mark, counters, status
//! 00 [partition 8] 02 [sequence 8]           outbox
//! 00 [partition 8] 03 [source partition 8]   what came from a source
//! 00 [partition 8] 04 [transaction 16]       a prepared transaction
//! 00 [partition 8] 05                        its taps and shards (format 2)
//! 00 [partition 8] 06                        its peers in other regions (format 3)
//! 01 [table 8] 00 [position 8] [hash] [range]                   an item
//! 01 [table 8] 01 [position 8] [hash] [range]                   a lock
//! 01 [table 8] 02 [position 8] [hash]                           an item collection's bytes
//! 01 [table 8] 03 [expiry 8] [position 8] [hash] [range]        an item that expires
//! 01 [table 8] 04 [index 2] [position 8] [hash] [index range] [range]   a local index's row
//! 01 [table 8] 05 [position 8] [hash] [range]                   an item's stamp (format 3)
//! 01 [table 8] 06 [position 8] [hash] [range]                   a mark (format 3)
//! 01 [table 8] 07 [position 8] [hash] [range]                   a vote (format 3)
//! 02 [partition 8] [sequence 8]              a change (format 2)
//! 03 [partition 8] [sequence 8]              a write that waits for other regions (format 3)
//! ```
//!
//! Items are keyed by table and position, not by partition: a split moves none. All is in one keyspace because the database
//! flushes each keyspace by itself: an applied log position in a second one could outlive the rows that it covers.

use quorate_dynamo_lang::key_codec::after_prefix;

use crate::changes::ChangeSequence;
use crate::partition_spec::{HashRange, PartitionId, StoredTableId, TxnId};

const PARTITIONS: u8 = 0;
const ROWS: u8 = 1;
const CHANGES: u8 = 2;
const QUEUE: u8 = 3;
const SPEC: u8 = 0;
const HEAD: u8 = 1;
const OUTBOX: u8 = 2;
const SOURCES: u8 = 3;
const TRANSACTIONS: u8 = 4;
const CHANGE_LOG: u8 = 5;
const SHARING: u8 = 6;

/// The kinds of rows that a table has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TableRowKind {
    Items,
    Locks,
    Collections,
    Expiry,
    Local(u16),
    Stamps,
    Marks,
    Votes,
}

impl TableRowKind {
    /// The kinds of rows that every table may have, and whose storage keys begin with the hash of the partition key.
    pub(crate) const BY_POSITION: [TableRowKind; 6] = [
        TableRowKind::Items,
        TableRowKind::Locks,
        TableRowKind::Collections,
        TableRowKind::Stamps,
        TableRowKind::Marks,
        TableRowKind::Votes,
    ];

    fn write(self, out: &mut Vec<u8>) {
        match self {
            TableRowKind::Items => out.push(0),
            TableRowKind::Locks => out.push(1),
            TableRowKind::Collections => out.push(2),
            TableRowKind::Expiry => out.push(3),
            TableRowKind::Local(index) => {
                out.push(4);
                out.extend_from_slice(&index.to_be_bytes());
            }
            TableRowKind::Stamps => out.push(5),
            TableRowKind::Marks => out.push(6),
            TableRowKind::Votes => out.push(7),
        }
    }
}

/// The key prefix of a table's rows of one kind.
pub(crate) fn space(table: StoredTableId, space: TableRowKind) -> Vec<u8> {
    let mut out = Vec::with_capacity(64);
    out.push(ROWS);
    out.extend_from_slice(&table.0.to_be_bytes());
    space.write(&mut out);
    out
}

/// The storage key for `key` among a table's rows of one kind.
pub(crate) fn row(table: StoredTableId, kind: TableRowKind, key: &[u8]) -> Vec<u8> {
    let mut out = space(table, kind);
    out.extend_from_slice(key);
    out
}

/// The key of the TTL index row for the item of `key`.
pub(crate) fn ttl_row(table: StoredTableId, expiry_s: u64, key: &[u8]) -> Vec<u8> {
    let mut out = space(table, TableRowKind::Expiry);
    out.extend_from_slice(&expiry_s.to_be_bytes());
    out.extend_from_slice(key);
    out
}

/// The storage key bounds of a hash range: inclusive start and exclusive end.
pub(crate) fn positions(
    table: StoredTableId,
    kind: TableRowKind,
    range: HashRange,
) -> (Vec<u8>, Vec<u8>) {
    let from = row(table, kind, &range.first.to_be_bytes());
    let to = match range.last.checked_add(1) {
        Some(next) => row(table, kind, &next.to_be_bytes()),
        None => after(&space(table, kind)),
    };
    (from, to)
}

/// The exclusive upper bound of all row keys that start with `prefix`.
pub(crate) fn after(prefix: &[u8]) -> Vec<u8> {
    after_prefix(prefix).expect("no row starts with 255")
}

fn of_partition(id: PartitionId, kind: u8, rest: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(10 + rest.len());
    out.push(PARTITIONS);
    out.extend_from_slice(&id.0.to_be_bytes());
    out.push(kind);
    out.extend_from_slice(rest);
    out
}

pub(crate) fn spec_row(id: PartitionId) -> Vec<u8> {
    of_partition(id, SPEC, &[])
}

pub(crate) fn head_row(id: PartitionId) -> Vec<u8> {
    of_partition(id, HEAD, &[])
}

pub(crate) fn outbox(id: PartitionId) -> Vec<u8> {
    of_partition(id, OUTBOX, &[])
}

pub(crate) fn outbox_row(id: PartitionId, sequence: u64) -> Vec<u8> {
    of_partition(id, OUTBOX, &sequence.to_be_bytes())
}

pub(crate) fn sources(id: PartitionId) -> Vec<u8> {
    of_partition(id, SOURCES, &[])
}

pub(crate) fn source_row(id: PartitionId, source: PartitionId) -> Vec<u8> {
    of_partition(id, SOURCES, &source.0.to_be_bytes())
}

pub(crate) fn transactions(id: PartitionId) -> Vec<u8> {
    of_partition(id, TRANSACTIONS, &[])
}

pub(crate) fn transaction_row(id: PartitionId, txn: TxnId) -> Vec<u8> {
    of_partition(id, TRANSACTIONS, &txn.0.to_be_bytes())
}

pub(crate) fn change_log_row(id: PartitionId) -> Vec<u8> {
    of_partition(id, CHANGE_LOG, &[])
}

/// The key prefix of a partition's change log. It is separate from the partition metadata, which each startup scans.
pub(crate) fn changes(id: PartitionId) -> Vec<u8> {
    [&[CHANGES][..], &id.0.to_be_bytes()].concat()
}

pub(crate) fn change_row(id: PartitionId, sequence: ChangeSequence) -> Vec<u8> {
    [&changes(id)[..], &sequence.0.to_be_bytes()].concat()
}

pub(crate) fn sharing_row(id: PartitionId) -> Vec<u8> {
    of_partition(id, SHARING, &[])
}

pub(crate) fn queue(id: PartitionId) -> Vec<u8> {
    [&[QUEUE][..], &id.0.to_be_bytes()].concat()
}

pub(crate) fn queue_row(id: PartitionId, sequence: ChangeSequence) -> Vec<u8> {
    [&queue(id)[..], &sequence.0.to_be_bytes()].concat()
}

/// The key prefix of all partition metadata rows.
pub(crate) fn partitions() -> [u8; 1] {
    [PARTITIONS]
}

/// The partition's id, if this is the key of a partition's specification row.
pub(crate) fn is_spec_row(key: &[u8]) -> Option<PartitionId> {
    match key {
        [PARTITIONS, id @ .., SPEC] => Some(PartitionId(u64::from_be_bytes(id.try_into().ok()?))),
        _ => None,
    }
}
