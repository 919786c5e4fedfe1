//! Reads a stream on a thread of its own, so that its writer goes on while its reader computes.

use std::io::{self, Cursor, Read};
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread;

const BLOCK_BYTES: usize = 1 << 20;
/// Maximum blocks read ahead: the size of two snapshot chunks. A pipe alone buffers only a quarter of a chunk.
const BLOCKS_MAX: usize = 8;

/// A stream with its next blocks in memory. The thread ends with the stream, or at its next block once this is dropped.
#[derive(Debug)]
pub struct BackgroundStreamReader {
    /// The blocks that the background thread has read. An empty block marks the end of the stream.
    blocks: Receiver<io::Result<Vec<u8>>>,
    block: Cursor<Vec<u8>>,
    has_ended: bool,
}

impl BackgroundStreamReader {
    /// Starts reading the stream on a background thread.
    ///
    /// # Errors
    /// When no thread can be started.
    pub fn new(mut from: impl Read + Send + 'static) -> io::Result<BackgroundStreamReader> {
        let (sender, blocks) = sync_channel(BLOCKS_MAX);
        thread::Builder::new()
            .name(String::from("read-ahead"))
            .spawn(move || {
                loop {
                    let mut block = Vec::with_capacity(BLOCK_BYTES);
                    let read = from
                        .by_ref()
                        .take(BLOCK_BYTES as u64)
                        .read_to_end(&mut block);
                    let is_last = !matches!(read, Ok(1..));
                    if sender.send(read.map(|_| block)).is_err() || is_last {
                        return;
                    }
                }
            })?;
        Ok(BackgroundStreamReader {
            blocks,
            block: Cursor::default(),
            has_ended: false,
        })
    }
}

impl Read for BackgroundStreamReader {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.block.position() == self.block.get_ref().len() as u64 && !self.has_ended {
            let block = self.blocks.recv().map_err(io::Error::other)??;
            self.has_ended = block.is_empty();
            self.block = Cursor::new(block);
        }
        self.block.read(into)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_comes_whole_and_a_failure_is_no_end() {
        struct FailingReader;
        impl Read for FailingReader {
            fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
                Err(io::ErrorKind::BrokenPipe.into())
            }
        }
        let bytes: Vec<u8> = (0..=250).cycle().take(2 * BLOCK_BYTES + 7).collect();
        let mut read = Vec::new();
        let mut whole = BackgroundStreamReader::new(Cursor::new(bytes.clone())).unwrap();
        whole.read_to_end(&mut read).unwrap();
        assert!(read == bytes && whole.read(&mut [0]).unwrap() == 0);
        let mut broken =
            BackgroundStreamReader::new(Cursor::new(bytes).chain(FailingReader)).unwrap();
        assert_eq!(
            broken.read_to_end(&mut read).unwrap_err().kind(),
            io::ErrorKind::BrokenPipe
        );
        assert!(broken.read(&mut [0]).is_err());
    }
}
