//! Keys and values of the shared log.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::host::openraft_type_config::GroupId;

/// Version of every value's encoding: postcard of openraft 0.9's types, and of `EntryCommands`.
const FORMAT: u8 = 1;

/// The kinds of metadata rows that a Raft group has in the shared log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MetadataRowKind {
    Vote = 1,
    Purged = 2,
    Flushed = 3,
}

/// The key of an entry: entries of a group stand together, in the order of their indexes.
pub(crate) fn entry_key(group: GroupId, index: u64) -> [u8; 16] {
    let mut key = [0; 16];
    key[..8].copy_from_slice(&group.0.to_be_bytes());
    key[8..].copy_from_slice(&index.to_be_bytes());
    key
}

/// The key of one of a group's metadata rows.
pub(crate) fn meta_key(group: GroupId, kind: MetadataRowKind) -> [u8; 9] {
    let mut key = [0; 9];
    key[..8].copy_from_slice(&group.0.to_be_bytes());
    key[8] = kind as u8;
    key
}

/// Serializes a value for the log or the network.
pub(crate) fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = vec![FORMAT];
    postcard::to_extend(value, &mut bytes).expect("Raft's types are plain data");
    bytes
}

/// Why a value stored in the shared Raft log cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogValueDecodeError {
    #[error("this build cannot read format {0:?}")]
    Format(Option<u8>),
    #[error("damaged value: {0}")]
    Damaged(#[from] postcard::DeserializerError<postcard::UnexpectedEnd, !>),
}

/// Deserializes a stored value.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, LogValueDecodeError> {
    match bytes.split_first() {
        Some((&FORMAT, rest)) => Ok(postcard::from_bytes(rest)?),
        other => Err(LogValueDecodeError::Format(other.map(|(first, _)| *first))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::openraft_type_config::{EntryCommands, LeaderId, LogId, OpenraftLogEntry};
    use openraft::EntryPayload;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn keys_sort_by_group_then_index(a: (u64, u64), b: (u64, u64)) {
            let key = |(group, index)| entry_key(GroupId(group), index);
            prop_assert_eq!(key(a).cmp(&key(b)), a.cmp(&b));
        }

        #[test]
        fn an_entry_comes_back_as_it_was(term: u64, voter: u64, index: u64, commands: Vec<Vec<u8>>) {
            let entry = OpenraftLogEntry {
                log_id: LogId::new(LeaderId::new(term, voter), index),
                payload: EntryPayload::Normal(EntryCommands::of(&commands)),
            };
            let read: OpenraftLogEntry = decode(&encode(&entry)).unwrap();
            prop_assert_eq!(read.log_id, entry.log_id);
            let EntryPayload::Normal(payload) = read.payload else { panic!("another kind") };
            prop_assert_eq!(payload.commands().unwrap(), commands.iter().map(Vec::as_slice).collect::<Vec<_>>());
        }
    }

    #[test]
    fn a_value_of_another_format_is_refused() {
        let mut bytes = encode(&7_u64);
        bytes[0] = 9;
        assert!(matches!(
            decode::<u64>(&bytes),
            Err(LogValueDecodeError::Format(Some(9)))
        ));
        assert!(matches!(
            decode::<u64>(&[]),
            Err(LogValueDecodeError::Format(None))
        ));
    }

    /// The expected bytes are written by hand from the format's description, so that any change of the format fails this test.
    #[test]
    fn the_bytes_of_an_entry_are_those_of_format_1() {
        let entry = OpenraftLogEntry {
            log_id: LogId::new(LeaderId::new(3, 2), 300),
            payload: EntryPayload::Normal(EntryCommands::of(&[b"ab"])),
        };
        let expected = [1, 3, 2, 0xac, 0x02, 1, 6, 2, 0, 0, 0, b'a', b'b'];
        assert_eq!(encode(&entry), expected);
    }
}
