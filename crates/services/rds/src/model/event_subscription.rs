//! The events that are published to an SNS topic.

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::Record;

use crate::model::Tag;

/// One subscription. Id in the catalog: its name, in lower case.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventSubscription {
    /// When the event subscription was created.
    pub created_at: UnixMillis,
    /// `SnsTopicArn`.
    pub topic: String,
    /// `Enabled`.
    pub is_enabled: bool,
    /// `SourceType`; none for all.
    pub source_type: Option<String>,
    /// `SourceIds`; empty for all.
    pub source_ids: Vec<String>,
    /// `EventCategories`; empty for all.
    pub categories: Vec<String>,
    /// Tags.
    pub tags: Vec<Tag>,
}

impl Record for EventSubscription {
    const TABLE: &'static str = "rds/event-subscription";
    const VERSION: u32 = 1;
}
