//! Formats and parses the identifiers of streams, shards and positions in them.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_dynamo_store::{ChangeConsumerId, ChangeSequence, PartitionId, ShardId};

use crate::api::context::RequestContext;
use crate::api::error::ApiError;
use crate::model::{StreamImageSelection, TableStream, name_of};

/// The stream view types, in the order of AWS's model. In the array index, bit 0 means new images, and bit 1 old images.
pub(crate) const VIEW_TYPES: [&str; 4] =
    ["KEYS_ONLY", "NEW_IMAGE", "OLD_IMAGE", "NEW_AND_OLD_IMAGES"];
const ITERATOR_TTL_MS: u64 = 15 * 60 * 1_000;

pub(crate) fn view_name(view: StreamImageSelection) -> &'static str {
    VIEW_TYPES[usize::from(view.old) * 2 + usize::from(view.new)]
}

/// Parses one of `VIEW_TYPES`.
pub(crate) fn view_of(name: &str) -> StreamImageSelection {
    StreamImageSelection {
        old: name.contains("OLD"),
        new: name.contains("NEW"),
    }
}

pub(crate) fn label(stream: &TableStream) -> String {
    label_of(stream.tap)
}

pub(crate) fn label_of(tap: ChangeConsumerId) -> String {
    UnixMillis(tap.0).to_iso8601().replace('Z', "")
}

pub(crate) fn stream_arn(
    context: &RequestContext<'_>,
    table: &str,
    stream: &TableStream,
) -> String {
    format!("{}/stream/{}", context.table_arn(table), label(stream))
}

/// The ARN of the stream that a shard iterator reads.
pub(crate) fn iterated_stream(
    context: &RequestContext<'_>,
    iterator: &str,
) -> Result<String, ApiError> {
    let ShardIterator { table, tap, .. } = ShardIterator::read(iterator, UnixMillis::now())?;
    Ok(format!(
        "{}/stream/{}",
        context.table_arn(name_of(&table)),
        label_of(tap)
    ))
}

/// Formats a shard id. The Kinesis adapter reads the second part as a time.
pub(super) fn shard_name(id: ShardId) -> String {
    format!(
        "shardId-{:020}-{:08x}{:04x}",
        id.opened_ms, id.partition.0, id.generation
    )
}

pub(super) fn shard_of(name: &str) -> Option<ShardId> {
    let (opened, rest) = name.strip_prefix("shardId-")?.split_once('-')?;
    let (partition, generation) = rest.split_at_checked(rest.len().checked_sub(4)?)?;
    Some(ShardId {
        opened_ms: opened.parse().ok()?,
        partition: PartitionId(u64::from_str_radix(partition, 16).ok()?),
        generation: u32::from_str_radix(generation, 16).ok()?,
    })
}

/// Formats a sequence number. All have one length and no leading zero, so they sort alike as text and as numbers. Each includes
/// its partition, because both halves of a split continue from the same position.
pub(super) fn sequence_name(shard: ShardId, at: ChangeSequence) -> String {
    format!("1{:016}{:09}", at.0, shard.partition.0)
}

pub(super) fn sequence_of(shard: ShardId, name: &str) -> Option<ChangeSequence> {
    let at = ChangeSequence(name.get(1..17)?.parse().ok()?);
    (sequence_name(shard, at) == name).then_some(at)
}

/// A position in a shard. Gateways are stateless, so any of them accepts it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ShardIterator {
    pub(super) table: String,
    pub(super) tap: ChangeConsumerId,
    pub(super) shard: ShardId,
    pub(super) next: ChangeSequence,
}

impl ShardIterator {
    pub(super) fn write(&self, now: UnixMillis) -> String {
        let mut bytes = postcard::to_vec(&(self, now)).expect("plain data");
        bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
        // The prefix keeps an iterator from starting with a dash, which the aws command line would parse as an option.
        format!("1|{}", URL_SAFE_NO_PAD.encode(bytes))
    }

    pub(super) fn read(text: &str, now: UnixMillis) -> Result<ShardIterator, ApiError> {
        let parse = || -> Option<(ShardIterator, UnixMillis)> {
            let bytes = URL_SAFE_NO_PAD.decode(text.strip_prefix("1|")?).ok()?;
            let (body, sum) = bytes.split_last_chunk()?;
            postcard::from_bytes(body)
                .ok()
                .filter(|_| crc32fast::hash(body).to_le_bytes() == *sum)
        };
        let (iterator, made) =
            parse().ok_or_else(|| ApiError::validation("Invalid ShardIterator"))?;
        if now.millis_since(made) > ITERATOR_TTL_MS {
            let why = format!(
                "Iterator expired. The iterator was created at time {made} while right now it is {now} which is further in \
                 the future than the tolerated delay of {ITERATOR_TTL_MS} milliseconds."
            );
            return Err(ApiError::dynamodb("ExpiredIteratorException", why));
        }
        Ok(iterator)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_iterator_lives_for_fifteen_minutes_and_only_as_it_was_written() {
        let shard = shard_of("shardId-00000001798000000000-0000000a0002").unwrap();
        let iterator = ShardIterator {
            table: String::from("orders"),
            tap: ChangeConsumerId(3),
            shard,
            next: ChangeSequence(7),
        };
        let text = iterator.write(UnixMillis(1_000));
        let read = |text: &str, now| {
            ShardIterator::read(text, UnixMillis(now)).map_err(|error| error.code)
        };
        assert_eq!(read(&text, 901_000), Ok(iterator));
        assert_eq!(read(&text, 901_001), Err("ExpiredIteratorException"));
        for end in 0..text.len() {
            assert_eq!(read(&text[..end], 1_000), Err("ValidationException"));
        }
    }
}
