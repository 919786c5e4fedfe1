//! Marks a DB instance or cluster as stopped because its KMS key is not enabled.

use serde::{Deserialize, Serialize};

/// Marks an instance or cluster as stopped because its KMS key is not enabled. The stored status keeps a value that older releases
/// can read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KmsKeyLock {
    /// Whether the resource starts again when its KMS key is re-enabled. One that its user had stopped does not.
    pub resumes: bool,
    /// Whether the resource's KMS key is permanently deleted.
    pub is_final: bool,
}

impl KmsKeyLock {
    /// AWS's status while the KMS key can still be re-enabled.
    pub const RECOVERABLE: &str = "inaccessible-encryption-credentials-recoverable";
    /// AWS's status once the KMS key is deleted.
    pub const FINAL: &str = "inaccessible-encryption-credentials";

    /// The status that the API reports for an instance or cluster. If it is stopped because of its KMS key, AWS's status for that
    /// replaces `stored`.
    #[must_use]
    pub fn status(lock: Option<KmsKeyLock>, stored: &'static str) -> &'static str {
        match lock.filter(|_| stored == super::InstanceStatus::Stopped.as_str()) {
            Some(lock) if lock.is_final => KmsKeyLock::FINAL,
            Some(_) => KmsKeyLock::RECOVERABLE,
            None => stored,
        }
    }

    /// Whether deletion protection applies. It does not while the KMS key is unusable: the resource accepts no modification, so it
    /// could never be deleted.
    pub fn keeps_protection(lock: Option<KmsKeyLock>) -> bool {
        lock.is_none_or(|lock| !lock.is_final)
    }
}
