//! Fetches ahead of a process that reads a file in order, as a recovery reads its logs.
//!
//! The kernel reads at most 128 KiB ahead, and nothing with direct I/O. So engine and storage would work in turns.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex};

use crate::{FileSystem, Ino};

const STEP_BYTES: u64 = 1 << 20;
const STEPS_AHEAD: u64 = 4;
const STREAMS_MAX: usize = 8;
const QUEUE_MAX: usize = 16;

/// Reads ahead on a background thread, which ends when this is dropped.
pub(super) struct Prefetcher {
    streams: Mutex<SequentialReadStreams>,
    queue: SyncSender<(Ino, u64)>,
}

impl Prefetcher {
    pub(super) fn start(fs: &Arc<FileSystem>) -> Prefetcher {
        let (queue, steps) = sync_channel::<(Ino, u64)>(QUEUE_MAX);
        let fs = Arc::downgrade(fs);
        std::thread::spawn(move || {
            while let (Ok((ino, step)), Some(fs)) = (steps.recv(), fs.upgrade()) {
                if let Err(error) = fs.prefetch(ino, step * STEP_BYTES, STEP_BYTES as usize) {
                    tracing::debug!(%error, "pages were not prefetched");
                }
            }
        });
        Prefetcher {
            streams: Mutex::default(),
            queue,
        }
    }

    pub(super) fn note_read(&self, ino: Ino, offset: u64, bytes: u32) {
        let steps = self
            .streams
            .lock()
            .expect("no holder panics")
            .note(ino, offset..offset + u64::from(bytes));
        for step in steps {
            // With a full queue the storage is the bottleneck, and prefetching gains nothing.
            if self.queue.try_send((ino, step)).is_err() {
                break;
            }
        }
    }
}

/// Recent sequential read streams, the newest first.
#[derive(Default)]
struct SequentialReadStreams(VecDeque<SequentialReadStream>);

struct SequentialReadStream {
    ino: Ino,
    read: Range<u64>,
    next_step: u64,
}

impl SequentialReadStreams {
    /// Records a read of a file, and returns the chunks to prefetch if the file is being read sequentially.
    fn note(&mut self, ino: Ino, read: Range<u64>) -> Range<u64> {
        let known = self
            .0
            .iter()
            .position(|stream| stream.ino == ino && stream.read.end == read.start);
        let mut stream = known
            .and_then(|at| self.0.remove(at))
            .unwrap_or(SequentialReadStream {
                ino,
                read: read.clone(),
                next_step: 0,
            });
        stream.read.end = read.end;
        let mut steps = 0..0;
        if read.start - stream.read.start >= STEP_BYTES {
            let next = read.end.div_ceil(STEP_BYTES);
            steps = stream.next_step.max(next)..next + STEPS_AHEAD;
            stream.next_step = steps.end;
        }
        self.0.push_front(stream);
        self.0.truncate(STREAMS_MAX);
        steps
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steps_after(blocks: impl Iterator<Item = u64>) -> Vec<u64> {
        let mut streams = SequentialReadStreams::default();
        let bytes = STEP_BYTES / 4;
        blocks
            .flat_map(|block| streams.note(Ino::ROOT, block * bytes..(block + 1) * bytes))
            .collect()
    }

    #[test]
    fn only_a_long_run_of_reads_is_prefetched_and_each_step_once() {
        assert_eq!(steps_after(0..12), [2, 3, 4, 5, 6]);
        assert_eq!(
            steps_after((0..12).flat_map(|block| [block, 999 - block])),
            [2, 3, 4, 5, 6]
        );
        assert!(steps_after(0..4).is_empty());
        assert!(steps_after((0..100).step_by(2)).is_empty());
    }
}
