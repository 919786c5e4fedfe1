//! Encrypted streams.
//!
//! ```text
//! frame  [length 4] [sealed bytes]
//! ```
//! A frame's offset is its associated data, so frames cannot be reordered. The content has to tell whether whole frames are
//! missing at the end.

use std::io::{self, BufRead, Read, Write};

use crate::cipher::{Cipher, TRAILER_BYTES};
use crate::key::EncryptionError;

const FRAME_BYTES_MAX: usize = 256 << 10;

/// Encrypts each write as one frame, so small writes want a buffer in front of it.
#[derive(Debug)]
pub struct EncryptingWriter<W> {
    pub(crate) to: W,
    cipher: Cipher,
    pub(crate) offset: u64,
}

impl<W> EncryptingWriter<W> {
    /// Creates a writer that encrypts a new stream into `to`.
    pub fn new(to: W, cipher: Cipher) -> EncryptingWriter<W> {
        EncryptingWriter {
            to,
            cipher,
            offset: 0,
        }
    }
}

impl<W: Write> Write for EncryptingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let bytes = &bytes[..bytes.len().min(FRAME_BYTES_MAX)];
        let mut frame = u32::try_from(bytes.len())
            .expect("frames are bounded")
            .to_le_bytes()
            .to_vec();
        self.cipher
            .encrypt_onto(&mut frame, &self.offset.to_le_bytes(), |out| {
                out.extend_from_slice(bytes)
            });
        self.to.write_all(&frame)?;
        self.offset += frame.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

/// Reads the stream of a [`EncryptingWriter`].
pub struct DecryptingReader<R> {
    from: R,
    cipher: Cipher,
    pub(crate) offset: u64,
    frame: io::Cursor<Vec<u8>>,
}

impl<R: Read> DecryptingReader<R> {
    /// Reads from the start.
    pub fn new(from: R, cipher: Cipher) -> DecryptingReader<R> {
        DecryptingReader {
            from,
            cipher,
            offset: 0,
            frame: io::Cursor::default(),
        }
    }

    fn next_frame(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut head = [0; 4 + TRAILER_BYTES];
        match self.from.read(&mut head)? {
            0 => return Ok(None),
            read => self.from.read_exact(&mut head[read..])?,
        }
        let [a, b, c, d, encrypt @ ..] = head;
        let length = u32::from_le_bytes([a, b, c, d]) as usize;
        if length > FRAME_BYTES_MAX {
            return Err(EncryptionError::DoesNotOpen.into());
        }
        let mut frame = vec![0; length];
        self.from.read_exact(&mut frame)?;
        self.cipher
            .decrypt_in_place(&self.offset.to_le_bytes(), &encrypt, &mut frame)?;
        self.offset += (head.len() + length) as u64;
        Ok(Some(frame))
    }
}

impl<R: Read> BufRead for DecryptingReader<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.frame.fill_buf()?.is_empty()
            && let Some(frame) = self.next_frame()?
        {
            self.frame = io::Cursor::new(frame);
        }
        self.frame.fill_buf()
    }

    fn consume(&mut self, amount: usize) {
        self.frame.consume(amount);
    }
}

impl<R: Read> Read for DecryptingReader<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.fill_buf()?;
        self.frame.read(into)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_come_back_only_whole_and_in_order() {
        let read =
            |bytes: &[u8]| io::read_to_string(DecryptingReader::new(bytes, Cipher::ephemeral()));
        let text = "ab".repeat(FRAME_BYTES_MAX);
        let mut bytes = Vec::new();
        EncryptingWriter::new(&mut bytes, Cipher::ephemeral())
            .write_all(text.as_bytes())
            .unwrap();
        assert_eq!(read(&bytes).unwrap(), text);
        let (first, second) = bytes.split_at(bytes.len() / 2);
        assert!(
            read(&[second, first].concat()).is_err()
                && read(&first[..99]).is_err()
                && read(&first[..9]).is_err()
        );
    }
}
