//! Raft snapshots of a partition: a consistent byte stream whose install replaces the existing state.
//!
//! ```text
//! "QDPS"  version 1 to 3   frames   0 (4 bytes)   XXH3 of all before (8 bytes)
//! frame:  length (4)  bytes
//! the first frame: what the partition is, and its head; the others: rows, each key and value behind its length (4)
//! ```
//!
//! Invariant: from the first row that is removed to the last that is written the status on disk says that the partition is being
//! loaded. An interrupted install leaves a partition without a state, which asks for another snapshot.

use std::io::{self, Read, Write};
use std::sync::Arc;

use xxhash_rust::xxh3::Xxh3Default;

use quorate_journal::encrypted::DatabaseReadSnapshot;

use crate::changes::ChangeLogMetadata;
use crate::error::StoreError;
use crate::global_table::GlobalReplicationState;
use crate::hash_range_rows;
use crate::key_layout::{self, TableRowKind};
use crate::partition::{
    Partition, PartitionApplyState, PartitionInner, PartitionLifecycleState,
    PartitionSchemaMetadata, VisiblePartitionState,
};
use crate::partition_spec::{PartitionSpec, position_of};
use crate::serde_byte_string::SerdeByteString;
use crate::value_encoding;

const MAGIC: [u8; 4] = *b"QDPS";
const VERSION: u8 = 1;
/// The snapshot format that includes change log rows.
const VERSION_TAPPED: u8 = 2;
/// The snapshot format that also includes a global table's rows.
const VERSION_SHARED: u8 = 3;
/// A snapshot frame is written out once it has this many bytes.
const FRAME_BYTES: usize = 256 * 1_024;
/// The size limit of a snapshot frame that is read. A frame may exceed its target size by one row, and an item has at most 400 KB.
const FRAME_BYTES_MAX: usize = 16 * 1_024 * 1_024;

impl Partition {
    /// Writes a consistent snapshot of the partition, and returns its applied log position. Blocks; writes continue meanwhile.
    ///
    /// # Errors
    /// When the store or the writer fails.
    pub fn write_snapshot(&self, to: &mut dyn Write) -> io::Result<Vec<u8>> {
        let inner = &self.inner;
        let (state, db_snapshot) = {
            let _one = inner.applying();
            (inner.serving()?, inner.shared.db.snapshot())
        };
        let mut out = SnapshotFrameWriter {
            to,
            sum: Xxh3Default::new(),
            frame: Vec::with_capacity(FRAME_BYTES),
        };
        out.write(&MAGIC)?;
        out.write(&[
            match (state.head.sharing.is_used(), state.head.log.is_used()) {
                (true, _) => VERSION_SHARED,
                (false, true) => VERSION_TAPPED,
                (false, false) => VERSION,
            },
        ])?;
        out.frame = value_encoding::encode(&(&*state.described, &state.head));
        out.end_frame()?;
        write_rows(inner, &state, &db_snapshot, &mut out)?;
        out.end_frame()?;
        out.write(&0_u32.to_be_bytes())?;
        let sum = out.sum.digest();
        out.to.write_all(&sum.to_be_bytes())?;
        Ok(state.head.mark.clone().unwrap_or_default().0)
    }

    /// Replaces the state with the snapshot's, records `mark`, and fsyncs. Blocks, and holds up `apply`.
    ///
    /// # Errors
    /// When it is damaged, or the store or the reader fails: the partition has no state then until another snapshot
    /// is read.
    pub fn read_snapshot(&self, from: &mut dyn Read, mark: &[u8]) -> io::Result<()> {
        let inner = &self.inner;
        let _one = inner.applying();
        inner.check_poison()?;
        let mut source = SnapshotFrameReader {
            from,
            sum: Xxh3Default::new(),
        };
        let (described, mut head) = source.begin()?;
        inner.check_no_overlap(&described.spec)?;
        let old = inner.state();
        inner.note(
            &described,
            &PartitionApplyState::empty(PartitionLifecycleState::Loading),
            true,
        )?;
        for spec in [old.spec(), &described.spec] {
            hash_range_rows::remove_range(&inner.shared, spec, spec.range)?;
        }
        hash_range_rows::remove_own(&inner.shared, inner.id)?;
        while let Some(frame) = source.frame()? {
            inner.load_rows(&described.spec, &frame)?;
        }
        source.end()?;
        head.log = ChangeLogMetadata::load(&inner.shared, inner.id)?;
        head.sharing = GlobalReplicationState::load(&inner.shared, inner.id)?;
        head.status = PartitionLifecycleState::Serving;
        head.mark = Some(SerdeByteString(mark.to_vec()));
        Ok(inner.note(&described, &head, true)?)
    }
}

fn write_rows(
    inner: &PartitionInner,
    state: &VisiblePartitionState,
    db_snapshot: &DatabaseReadSnapshot,
    out: &mut SnapshotFrameWriter<'_>,
) -> Result<(), StoreError> {
    for prefix in hash_range_rows::own_prefixes(inner.id) {
        for row in db_snapshot.prefix(&inner.shared.rows, prefix) {
            let (key, value) = row.into_inner()?;
            out.row(&key, &value)?;
        }
    }
    let spec = state.spec();
    hash_range_rows::for_each(
        &inner.shared,
        db_snapshot,
        spec,
        spec.range,
        |key, value| out.row(key, value),
    )
}

/// Writes frames and checksums all bytes.
struct SnapshotFrameWriter<'a> {
    to: &'a mut dyn Write,
    sum: Xxh3Default,
    frame: Vec<u8>,
}

impl SnapshotFrameWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.sum.update(bytes);
        self.to.write_all(bytes)
    }

    fn row(&mut self, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        for part in [key, value] {
            let length = u32::try_from(part.len()).map_err(|_| StoreError::Damaged("row"))?;
            self.frame.extend_from_slice(&length.to_be_bytes());
            self.frame.extend_from_slice(part);
        }
        if self.frame.len() >= FRAME_BYTES {
            self.end_frame()?;
        }
        Ok(())
    }

    fn end_frame(&mut self) -> io::Result<()> {
        if self.frame.is_empty() {
            return Ok(());
        }
        let frame = std::mem::take(&mut self.frame);
        let length = u32::try_from(frame.len()).map_err(io::Error::other)?;
        self.write(&length.to_be_bytes())?;
        self.write(&frame)?;
        self.frame = frame;
        self.frame.clear();
        Ok(())
    }
}

/// Reads frames and checksums all bytes.
struct SnapshotFrameReader<'a> {
    from: &'a mut dyn Read,
    sum: Xxh3Default,
}

impl SnapshotFrameReader<'_> {
    fn read(&mut self, length: usize) -> Result<Vec<u8>, StoreError> {
        let mut bytes = vec![0; length];
        self.from.read_exact(&mut bytes)?;
        self.sum.update(&bytes);
        Ok(bytes)
    }

    fn begin(&mut self) -> Result<(PartitionSchemaMetadata, PartitionApplyState), StoreError> {
        if !matches!(
            self.read(5)?.strip_prefix(&MAGIC),
            Some([VERSION..=VERSION_SHARED])
        ) {
            return Err(StoreError::Damaged("snapshot's beginning"));
        }
        let first = self.frame()?;
        value_encoding::decode(&first.unwrap_or_default(), "snapshot's first frame")
    }

    fn frame(&mut self) -> Result<Option<Vec<u8>>, StoreError> {
        let length = self.read(4)?;
        let length = length.first_chunk().map(|bytes| u32::from_be_bytes(*bytes));
        match length.map(|length| length as usize) {
            Some(0) => Ok(None),
            Some(length) if length <= FRAME_BYTES_MAX => self.read(length).map(Some),
            _ => Err(StoreError::Damaged("snapshot's frame")),
        }
    }

    fn end(&mut self) -> Result<(), StoreError> {
        let expected = self.sum.digest();
        let mut sum = [0; 8];
        self.from.read_exact(&mut sum)?;
        if u64::from_be_bytes(sum) == expected {
            Ok(())
        } else {
            Err(StoreError::Damaged("snapshot's checksum"))
        }
    }
}

/// Splits a length-prefixed field off the front.
fn part<'a>(frame: &mut &'a [u8]) -> Result<&'a [u8], StoreError> {
    let damaged = StoreError::Damaged("snapshot's row");
    let Some((length, rest)) = frame.split_first_chunk() else {
        return Err(damaged);
    };
    let length = u32::from_be_bytes(*length) as usize;
    let (part, rest) = rest.split_at_checked(length).ok_or(damaged)?;
    *frame = rest;
    Ok(part)
}

impl PartitionInner {
    /// Stores the partition's metadata, and publishes it to readers.
    pub(crate) fn note(
        &self,
        described: &PartitionSchemaMetadata,
        head: &PartitionApplyState,
        synced: bool,
    ) -> Result<(), StoreError> {
        let mut batch = self.shared.db.batch();
        let rows = &self.shared.rows;
        batch.insert(
            rows,
            key_layout::spec_row(self.id),
            value_encoding::encode(described),
        );
        batch.insert(
            rows,
            key_layout::head_row(self.id),
            value_encoding::encode(head),
        );
        let written = batch.commit().and_then(|()| match synced {
            true => self.shared.db.sync(),
            false => Ok(()),
        });
        self.poison_on_error(written.map_err(StoreError::from))?;
        self.set_state(Arc::new(described.clone()), head.clone());
        Ok(())
    }

    /// Checks that the snapshot's range overlaps no other partition.
    fn check_no_overlap(&self, spec: &PartitionSpec) -> Result<(), StoreError> {
        let Some(registry) = self.registry.upgrade() else {
            return Ok(());
        };
        let overlaps = registry.partitions().values().any(|other| {
            let other_spec = other.spec();
            other.id() != self.id
                && other_spec.table == spec.table
                && other_spec.range.overlaps(&spec.range)
        });
        if overlaps {
            return Err(StoreError::Overlap);
        }
        Ok(())
    }

    fn load_rows(&self, spec: &PartitionSpec, mut frame: &[u8]) -> Result<(), StoreError> {
        let mut batch = self.shared.db.batch();
        while !frame.is_empty() {
            let key = part(&mut frame)?;
            let value = part(&mut frame)?;
            if !self.belongs(spec, key) {
                return Err(StoreError::Damaged("snapshot's row"));
            }
            batch.insert(&self.shared.rows, key, value);
        }
        self.poison_on_error(batch.commit().map_err(StoreError::from))
    }

    /// Whether the row is one of this partition's: a damaged snapshot must not write anything else.
    fn belongs(&self, spec: &PartitionSpec, row: &[u8]) -> bool {
        if hash_range_rows::own_prefixes(self.id)
            .iter()
            .any(|prefix| row.starts_with(prefix))
        {
            return true;
        }
        let local = spec.local_indexes.iter().map(|i| TableRowKind::Local(i.id));
        let spaces = TableRowKind::BY_POSITION;
        let plain = spaces.into_iter().chain(local).map(|space| (space, 0));
        plain
            .chain([(TableRowKind::Expiry, 8)])
            .any(|(space, skip)| {
                row.strip_prefix(key_layout::space(spec.table, space).as_slice())
                    .and_then(|key| position_of(key.get(skip..)?))
                    .is_some_and(|position| spec.range.contains(position))
            })
    }
}
