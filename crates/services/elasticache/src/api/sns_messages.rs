//! The messages that ElastiCache publishes to SNS.

use quorate_wire::parameter_tables::ParameterBackedRecord;
use serde_json::{Value, json};

use crate::model::{CacheSettings, Event};

/// The prefixes of event messages, each with its name in AWS's "Event Notifications and Amazon SNS".
const NAMES: [(&str, &str); 11] = [
    ("Failover from", "FailoverComplete"),
    ("Cache cluster created", "CacheClusterProvisioningComplete"),
    (
        "Replication group created",
        "CreateReplicationGroupComplete",
    ),
    ("Cache node restarted", "CacheNodesRebooted"),
    ("The node of member", "CacheNodeReplaceStarted"),
    ("Finished recovery for", "CacheNodeReplaceComplete"),
    ("Added cache node", "AddCacheNodeComplete"),
    ("Removed cache node", "RemoveCacheNodeComplete"),
    ("Snapshot succeeded", "SnapshotComplete"),
    ("Snapshot failed", "SnapshotFailed"),
    ("Deleted", "DeleteCacheClusterComplete"),
];

impl CacheSettings {
    /// The ARN of the SNS topic that gets the cache's events; none if there is none, or it is inactive.
    pub fn active_topic(&self) -> Option<&str> {
        self.notification_topic_arn.as_deref().filter(|arn| {
            !arn.is_empty()
                && self
                    .member("NotificationTopicStatus")
                    .iter()
                    .all(|it| it != "inactive")
        })
    }
}

impl Event {
    /// The SNS message of this event: an object with one key, as at AWS. An event that AWS lacks includes its text.
    pub fn notification(&self) -> Value {
        match NAMES
            .iter()
            .find(|(start, _)| self.message.starts_with(start))
        {
            Some((_, name)) => json!({ format!("ElastiCache:{name}"): self.source_id }),
            None => {
                json!({ "ElastiCache:Notification": format!("{}: {}", self.source_id, self.message) })
            }
        }
    }
}
