//! Computes the size and checksum of a stream on a blocking thread.

use bytes::Bytes;
use ring::digest::{Context, SHA256};

use crate::folder_durability::blocking;
use crate::{ArchiveError, ObjectFingerprint, Sha256Sum};

/// The running size and SHA-256 checksum of the bytes of an archive object that were processed so far.
pub(crate) struct StreamChecksum {
    size_bytes: u64,
    sum: Context,
}

impl Default for StreamChecksum {
    fn default() -> StreamChecksum {
        StreamChecksum {
            size_bytes: 0,
            sum: Context::new(&SHA256),
        }
    }
}

impl StreamChecksum {
    pub(crate) async fn add(&mut self, part: &Bytes) -> Result<(), ArchiveError> {
        let mut sum = self.sum.clone();
        let bytes = part.clone();
        self.sum = blocking(
            String::from("computing the checksum of a part of an object"),
            move || {
                sum.update(&bytes);
                Ok(sum)
            },
        )
        .await?;
        self.size_bytes += part.len() as u64;
        Ok(())
    }

    pub(crate) fn size_bytes(&self) -> u64 {
        self.size_bytes
    }

    pub(crate) fn info(&self) -> ObjectFingerprint {
        let sum = <[u8; 32]>::try_from(self.sum.clone().finish().as_ref());
        ObjectFingerprint {
            size_bytes: self.size_bytes,
            sha256: Sha256Sum::from(sum.expect("SHA-256 has 32 bytes")),
        }
    }
}
