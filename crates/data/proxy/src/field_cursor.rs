//! Checked reading of a message's fields.

use crate::session_error::{Result, SessionError};

/// A cursor over the unread fields of a protocol message.
pub(crate) struct FieldCursor<'a>(pub(crate) &'a [u8]);

const TRUNCATED: SessionError = SessionError::Protocol("it is too short");

impl<'a> FieldCursor<'a> {
    pub(crate) fn bytes(&mut self, count: usize) -> Result<&'a [u8]> {
        self.0.split_off(..count).ok_or(TRUNCATED)
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        self.bytes(N)?.try_into().map_err(|_| TRUNCATED)
    }

    pub(crate) fn byte(&mut self) -> Result<u8> {
        Ok(self.bytes(1)?[0])
    }

    pub(crate) fn u32_be(&mut self) -> Result<u32> {
        self.array().map(u32::from_be_bytes)
    }

    pub(crate) fn u16_le(&mut self) -> Result<u16> {
        self.array().map(u16::from_le_bytes)
    }

    pub(crate) fn u32_le(&mut self) -> Result<u32> {
        self.array().map(u32::from_le_bytes)
    }

    /// A NUL-terminated string.
    pub(crate) fn string(&mut self) -> Result<&'a [u8]> {
        let length = memchr::memchr(0, self.0).ok_or(TRUNCATED)?;
        Ok(&self.bytes(length + 1)?[..length])
    }

    /// MySQL's length-encoded integer.
    pub(crate) fn encoded_integer(&mut self) -> Result<u64> {
        let width = match self.byte()? {
            0xfc => 2,
            0xfd => 3,
            0xfe => 8,
            small => return Ok(small.into()),
        };
        Ok(self
            .bytes(width)?
            .iter()
            .rfold(0, |sum, byte| sum << 8 | u64::from(*byte)))
    }

    /// MySQL's length-encoded string.
    pub(crate) fn encoded_bytes(&mut self) -> Result<&'a [u8]> {
        let length = self.encoded_integer()?;
        self.bytes(length.try_into().map_err(|_| TRUNCATED)?)
    }
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
