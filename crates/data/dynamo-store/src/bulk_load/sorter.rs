//! Sorts more rows than fit into memory: sorted runs go to a file without a name, and are merged as they are read.

use std::cmp::Reverse;
use std::collections::binary_heap::{BinaryHeap, PeekMut};
use std::io::{self, BufRead, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use quorate_cipher::{ScratchFile, ScratchReader};

const RUN_BYTES: usize = 32 << 20;
/// The memory overhead of one buffered row, in addition to its key and value.
const ROW_OVERHEAD: usize = 80;
const BUFFER_BYTES: usize = 64 << 10;

pub(super) type BulkLoadRow = (Vec<u8>, Vec<u8>);

pub(super) struct ExternalSorter {
    folder: PathBuf,
    file: ScratchFile,
    /// The sorted runs of the external merge sort. They share one open file, so the file descriptor limit does not bound their
    /// number.
    runs: Vec<ScratchReader>,
    rows: Vec<BulkLoadRow>,
    bytes: usize,
}

impl ExternalSorter {
    pub(super) fn new(folder: &Path) -> io::Result<ExternalSorter> {
        Ok(ExternalSorter {
            folder: folder.to_owned(),
            file: ScratchFile::new_in(folder)?,
            runs: Vec::new(),
            rows: Vec::new(),
            bytes: 0,
        })
    }

    /// Adds a row to the external sort. It replaces any earlier row with the same key.
    pub(super) fn add(&mut self, key: Vec<u8>, value: Vec<u8>) -> io::Result<()> {
        self.bytes += key.capacity() + value.capacity() + ROW_OVERHEAD;
        self.rows.push((key, value));
        if self.bytes >= RUN_BYTES {
            super::check_space(&self.folder)?;
            self.end_run()?;
        }
        Ok(())
    }

    fn end_run(&mut self) -> io::Result<()> {
        // Stable, so that rows with one key stay in their order.
        self.rows.sort_by(|a, b| a.0.cmp(&b.0));
        let start = self.file.end();
        let mut to = BufWriter::with_capacity(BUFFER_BYTES, &mut self.file);
        for part in self.rows.drain(..).flat_map(<[_; 2]>::from) {
            let length = u32::try_from(part.len()).map_err(io::Error::other)?;
            to.write_all(&length.to_le_bytes())?;
            to.write_all(&part)?;
        }
        self.runs.push(to.into_inner()?.reader_from(start));
        self.bytes = 0;
        Ok(())
    }

    pub(super) fn sorted(mut self) -> io::Result<BulkLoadRunMerger> {
        self.end_run()?;
        let mut sorted = BulkLoadRunMerger::default();
        for (number, run) in self.runs.into_iter().enumerate() {
            sorted.runs.push(run);
            sorted.refill(number)?;
        }
        Ok(sorted)
    }
}

/// The next row of one sorted run in an external merge sort. For equal keys, the earlier run's row comes first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SortedRunHead {
    key: Vec<u8>,
    run: usize,
    value: Vec<u8>,
}

#[derive(Default)]
pub(super) struct BulkLoadRunMerger {
    runs: Vec<ScratchReader>,
    firsts: BinaryHeap<Reverse<SortedRunHead>>,
}

impl BulkLoadRunMerger {
    pub(super) fn is_empty(&self) -> bool {
        self.firsts.is_empty()
    }

    /// Pops the next sorted row, if its key satisfies the predicate.
    pub(super) fn next_if(
        &mut self,
        wanted: impl Fn(&[u8]) -> bool,
    ) -> io::Result<Option<BulkLoadRow>> {
        let Some(mut row) = self.pop_if(wanted)? else {
            return Ok(None);
        };
        while let Some(later) = self.pop_if(|key| key == row.0)? {
            row = later;
        }
        Ok(Some(row))
    }

    fn pop_if(&mut self, wanted: impl Fn(&[u8]) -> bool) -> io::Result<Option<BulkLoadRow>> {
        let first = self.firsts.peek_mut().filter(|first| wanted(&first.0.key));
        let Some(Reverse(first)) = first.map(PeekMut::pop) else {
            return Ok(None);
        };
        self.refill(first.run)?;
        Ok(Some((first.key, first.value)))
    }

    fn refill(&mut self, run: usize) -> io::Result<()> {
        let from = &mut self.runs[run];
        if !from.fill_buf()?.is_empty() {
            let key = read_part(from)?;
            let value = read_part(from)?;
            self.firsts.push(Reverse(SortedRunHead { key, run, value }));
        }
        Ok(())
    }
}

fn read_part(from: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    let mut part = vec![0; u32::from_le_bytes(length) as usize];
    from.read_exact(&mut part)?;
    Ok(part)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn rows_come_back_in_order_and_the_last_of_each_key_wins() {
        for run_rows in [1, 7, 300, 5_000] {
            let mut sorter = ExternalSorter::new(&std::env::temp_dir()).unwrap();
            let mut expected = BTreeMap::new();
            for n in 1..=1_000_usize {
                let key = (n * n % 211).to_string().into_bytes();
                let value = (n * 7 % 1_000).to_string().repeat(n % 200).into_bytes();
                expected.insert(key.clone(), value.clone());
                sorter.add(key, value).unwrap();
                if n % run_rows == 0 {
                    sorter.end_run().unwrap();
                }
            }
            let mut sorted = sorter.sorted().unwrap();
            assert_eq!(sorted.next_if(|_| false).unwrap(), None);
            let rows = std::iter::from_fn(|| sorted.next_if(|_| true).unwrap());
            assert!(rows.eq(expected), "runs of {run_rows}");
        }
    }
}
