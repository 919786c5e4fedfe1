//! The consumers of a table's changes, called taps: its streams and its backups.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_dynamo_store::{ChangeConsumer, ChangeConsumerId, ChangeConsumers};

/// AWS's `StreamViewType`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamImageSelection {
    /// Whether records have the item's old image.
    pub old: bool,
    /// Whether records have the item's new image.
    pub new: bool,
}

/// One stream of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableStream {
    /// The stream's id within its table, which also encodes its creation time.
    pub tap: ChangeConsumerId,
    /// The item images that the stream's records contain.
    pub view: StreamImageSelection,
    /// When the stream was disabled.
    pub ended_at: Option<UnixMillis>,
}

/// A Kinesis data stream that gets a table's changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KinesisDestination {
    pub(crate) arn: String,
    pub(crate) has_microseconds: bool,
    /// The internal stream that feeds the destination. Only Quorate's own sender can read it.
    pub(crate) stream: TableStream,
}

/// The consumers of a table's changes: its streams and backups. Each change to them increments a revision, by which partitions
/// detect a stale update.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableChangeConsumers {
    revision: u64,
    last: ChangeConsumerId,
    streams: Vec<TableStream>,
    backups: BTreeSet<ChangeConsumerId>,
    /// The id of the continuous (PITR) backup among the table's `backups`.
    recovery: Option<ChangeConsumerId>,
    /// The last Kinesis destination, also after it was disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kinesis: Option<KinesisDestination>,
}

impl TableChangeConsumers {
    pub(crate) fn is_unused(&self) -> bool {
        self.revision == 0
    }

    pub(crate) fn revision(&self) -> u64 {
        self.revision
    }

    /// The table's streams, oldest first.
    pub(crate) fn streams(&self) -> &[TableStream] {
        &self.streams
    }

    /// The table's own streams, and that of an enabled Kinesis destination.
    pub(crate) fn all_streams(&self) -> impl Iterator<Item = &TableStream> {
        self.streams
            .iter()
            .chain(self.open_kinesis().map(|kinesis| &kinesis.stream))
    }

    pub(crate) fn open_kinesis(&self) -> Option<&KinesisDestination> {
        self.kinesis
            .as_ref()
            .filter(|kinesis| kinesis.stream.ended_at.is_none())
    }

    pub(crate) fn begin_kinesis(&mut self, arn: &str, now: UnixMillis) {
        let stream = TableStream {
            tap: self.take_id(now),
            view: StreamImageSelection {
                old: true,
                new: true,
            },
            ended_at: None,
        };
        self.kinesis = Some(KinesisDestination {
            arn: arn.to_owned(),
            has_microseconds: false,
            stream,
        });
    }

    pub(crate) fn end_kinesis(&mut self, now: UnixMillis) {
        if let Some(kinesis) = &mut self.kinesis {
            self.revision += 1;
            kinesis.stream.ended_at.get_or_insert(now);
        }
    }

    pub(crate) fn open_stream(&self) -> Option<&TableStream> {
        self.streams
            .last()
            .filter(|stream| stream.ended_at.is_none())
    }

    pub(crate) fn recovery(&self) -> Option<ChangeConsumerId> {
        self.recovery
    }

    /// Whether a backup still needs the table's partitions.
    pub(crate) fn is_backed_up(&self) -> bool {
        !self.backups.is_empty()
    }

    fn take_id(&mut self, now: UnixMillis) -> ChangeConsumerId {
        self.revision += 1;
        self.last = ChangeConsumerId(now.0.max(self.last.0 + 1));
        self.last
    }

    pub(crate) fn begin_stream(&mut self, view: StreamImageSelection, now: UnixMillis) {
        let tap = self.take_id(now);
        self.streams.push(TableStream {
            tap,
            view,
            ended_at: None,
        });
    }

    pub(crate) fn end_stream(&mut self, now: UnixMillis) {
        self.revision += 1;
        for stream in &mut self.streams {
            stream.ended_at.get_or_insert(now);
        }
    }

    /// Forgets the streams that ended before a point in time. False when there were none.
    pub(crate) fn forget_streams(&mut self, before: UnixMillis) -> bool {
        let count = self.streams.len();
        self.streams
            .retain(|stream| stream.ended_at.is_none_or(|at| at >= before));
        let changed = self.streams.len() < count;
        self.revision += u64::from(changed);
        changed
    }

    pub(crate) fn begin_backup(
        &mut self,
        is_continuous: bool,
        now: UnixMillis,
    ) -> ChangeConsumerId {
        let tap = self.take_id(now);
        self.backups.insert(tap);
        if is_continuous {
            self.recovery = Some(tap);
        }
        tap
    }

    pub(crate) fn end_backup(&mut self, tap: ChangeConsumerId) {
        self.revision += u64::from(self.backups.remove(&tap));
        self.recovery.take_if(|own| *own == tap);
    }

    /// The table's streams and backups, in the form that is sent to its partitions.
    pub(crate) fn for_partitions(&self) -> ChangeConsumers {
        let streams = self.all_streams().map(|stream| ChangeConsumer {
            id: stream.tap,
            is_open: stream.ended_at.is_none(),
            old_images: stream.view.old,
            new_images: stream.view.new,
        });
        let backups = self.backups.iter().map(|id| ChangeConsumer {
            id: *id,
            is_open: true,
            old_images: true,
            new_images: true,
        });
        ChangeConsumers {
            revision: self.revision,
            list: streams.chain(backups).collect(),
        }
    }
}
