//! The records of event source mappings, and the checkpoints of stream deliveries to Lambda and Kinesis.

use std::collections::BTreeMap;

use quorate_base::UnixMillis;
use quorate_control::{Record, View};
use serde::{Deserialize, Serialize};

/// The namespace of the metrics about events and logs.
pub(crate) const METRICS: &str = "Quorate/Delivery";

/// An event source mapping. Id in the catalog: its UUID.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Mapping {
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

impl Record for Mapping {
    const TABLE: &'static str = "delivery/mapping";
    const VERSION: u32 = 1;
}

/// How much of a shard was delivered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Position {
    After(String),
    End,
}

/// How far each shard of a stream has been delivered. Id in the catalog: a mapping's UUID, or a Kinesis destination's source.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Checkpoint {
    pub(crate) shards: BTreeMap<String, Position>,
    pub(crate) failure: Option<String>,
}

impl Record for Checkpoint {
    const TABLE: &'static str = "delivery/checkpoint";
    const VERSION: u32 = 1;
}

/// Why the last delivery to an event source mapping or Kinesis destination failed, if it did.
#[must_use]
pub fn last_failure(view: &View, feed: &str) -> Option<String> {
    view.read::<Checkpoint>(feed).map_or_else(
        |error| Some(error.to_string()),
        |stored| stored?.record.failure,
    )
}
