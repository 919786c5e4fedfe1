//! The DynamoDB API: JSON 1.0 in, JSON 1.0 out.
//!
//! Owns the wire protocol: names, validation and its order, AWS's error messages. Must not know where items are.

mod constraints;
mod context;
mod counters;
mod dispatch;
mod encoding;
mod error;
mod figures;
mod hot_keys;
mod items;
mod key_lock;
mod levels;
mod model;
mod namespace;
mod partiql;
mod permissions;
mod region;
mod response;
mod service;
mod streams;
mod tables;
mod usage;

pub use counters::{BOUNDS_US, Counters, Counts};
pub use figures::{NoFigures, PartitionFigures, TableFigures};
pub use hot_keys::{HotKeys, KeyCounts};
pub use namespace::table_prefix;
pub use permissions::complete;
pub use region::DynamoDbRegion;
pub use service::DynamoDbService;
pub use tables::kinesis::{KinesisFeed, kinesis_feeds};
pub use usage::Usage;
