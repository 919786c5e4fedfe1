//! The records of event source mappings, and the checkpoints of stream deliveries to Lambda and Kinesis.

use std::collections::BTreeMap;

use quorate_base::UnixMillis;
use quorate_control::{Record, View};
use serde::{Deserialize, Serialize};

/// The namespace of the metrics about events and logs.
pub(crate) const METRICS: &str = "Quorate/Delivery";

/// An event source mapping. Id in the catalog: its UUID.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct EventSourceMapping {
    pub(crate) stream_arn: String,
    pub(crate) function_arn: String,
    /// The access key that created the event source mapping. Test mode needs it when each key has its own tables.
    pub(crate) access_key: String,
    /// The mapping's starting position in the stream: its creation time for `LATEST`, and none for `TRIM_HORIZON`.
    pub(crate) since: Option<UnixMillis>,
    pub(crate) modified_at: UnixMillis,
    pub(crate) is_disabled: bool,
    pub(crate) batch_size: u64,
    pub(crate) window_s: u64,
    pub(crate) parallelism: u64,
    pub(crate) retries_max: Option<u64>,
    pub(crate) age_max_s: Option<u64>,
    pub(crate) bisects: bool,
    pub(crate) reports_item_failures: bool,
    pub(crate) filters: Vec<String>,
    pub(crate) on_failure: Option<String>,
    pub(crate) tags: BTreeMap<String, String>,
}

impl Record for EventSourceMapping {
    const TABLE: &'static str = "delivery/mapping";
    const VERSION: u32 = 1;
}

/// How much of a shard was delivered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ShardPosition {
    After(String),
    End,
}

impl ShardPosition {
    /// A key that orders the positions of one shard. Sequence numbers are decimal.
    fn rank(&self) -> (usize, &str) {
        match self {
            ShardPosition::After(number) => (number.len(), number),
            ShardPosition::End => (usize::MAX, ""),
        }
    }
}

/// How far each shard of a stream has been delivered. Id in the catalog: a mapping's UUID, or a Kinesis destination's source.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StreamCheckpoint {
    /// The position of each shard's slowest lane. A feed with another number of lanes starts there.
    pub(crate) shards: BTreeMap<String, ShardPosition>,
    pub(crate) failure: Option<String>,
    /// Each lane's position, for the shards in which they differ.
    #[serde(default)]
    pub(crate) lanes: BTreeMap<String, Vec<Option<ShardPosition>>>,
}

impl StreamCheckpoint {
    /// The position of the lane `index` of `count`. None if it has not begun this shard.
    pub(crate) fn position(
        &self,
        shard: &str,
        index: usize,
        count: usize,
    ) -> Option<ShardPosition> {
        match self.lanes.get(shard) {
            Some(lanes) if lanes.len() == count => lanes[index].clone(),
            _ => self.shards.get(shard).cloned(),
        }
    }

    /// Moves one lane, and returns whether that is a change.
    pub(crate) fn advance(
        &mut self,
        shard: &str,
        index: usize,
        count: usize,
        to: ShardPosition,
    ) -> bool {
        if self.position(shard, index, count).as_ref() == Some(&to) {
            return false;
        }
        // Positions from another number of lanes go for all shards at once. Otherwise a lane could repeat a parent's records,
        // and later skip the newer ones in its child.
        self.lanes.retain(|_, lanes| lanes.len() == count);
        let mut lanes = Vec::from_iter((0..count).map(|lane| self.position(shard, lane, count)));
        lanes[index] = Some(to);
        let slowest = lanes
            .iter()
            .min_by_key(|it| it.as_ref().map(ShardPosition::rank));
        if let Some(Some(slowest)) = slowest {
            self.shards.insert(shard.to_owned(), slowest.clone());
        }
        if lanes.iter().all(|it| *it == lanes[0]) {
            self.lanes.remove(shard);
        } else {
            self.lanes.insert(shard.to_owned(), lanes);
        }
        true
    }
}

impl Record for StreamCheckpoint {
    const TABLE: &'static str = "delivery/checkpoint";
    const VERSION: u32 = 1;
}

/// Why the last delivery to an event source mapping or Kinesis destination failed, if it did.
#[must_use]
pub fn last_failure(view: &View, feed: &str) -> Option<String> {
    view.read::<StreamCheckpoint>(feed).map_or_else(
        |error| Some(error.to_string()),
        |stored| stored?.record.failure,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(number: &str) -> ShardPosition {
        ShardPosition::After(number.into())
    }

    #[test]
    fn a_shard_is_as_far_as_its_slowest_lane() {
        let mut checkpoint = StreamCheckpoint::default();
        checkpoint.advance("s", 0, 2, after("10"));
        assert_eq!(checkpoint.position("s", 0, 2), Some(after("10")));
        assert_eq!(checkpoint.position("s", 1, 2), None);
        assert_eq!(checkpoint.position("s", 0, 3), None);
        checkpoint.advance("s", 1, 2, after("9"));
        checkpoint.advance("s", 0, 2, ShardPosition::End);
        assert_eq!(checkpoint.position("s", 0, 3), Some(after("9")));
        checkpoint.advance("s", 1, 2, ShardPosition::End);
        assert_eq!(checkpoint.shards["s"], ShardPosition::End);
        assert!(checkpoint.lanes.is_empty());
    }

    #[test]
    fn a_checkpoint_without_lanes_holds_for_each_lane() {
        let stored = r#"{"shards":{"s":{"After":"7"}},"failure":null}"#;
        let checkpoint: StreamCheckpoint = serde_json::from_str(stored).unwrap();
        assert_eq!(checkpoint.position("s", 3, 4), Some(after("7")));
    }
}
