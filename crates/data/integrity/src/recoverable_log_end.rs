//! The result of a log's scan, for any engine.

/// How far crash recovery would get in a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecoverableLogEnd {
    /// The position, in bytes of the engine's log, at which the intact records end.
    pub end: u64,
    /// Whether intact records follow a bad one. That is damage, or a write that a power cut has torn.
    pub has_hole: bool,
}

/// A big-endian integer of up to eight bytes.
pub(crate) fn big_endian(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// Whether a block ends with the big-endian CRC-32C of its other bytes, as InnoDB's do.
pub(crate) fn ends_with_checksum(block: &[u8]) -> bool {
    block
        .split_last_chunk()
        .is_some_and(|(body, sum)| crc32c::crc32c(body) == u32::from_be_bytes(*sum))
}
