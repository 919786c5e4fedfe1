//! The record of a key.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use quorate_base::UnixMillis;
use quorate_control::Record;

use crate::policy_and_grants::KeyPolicyAndGrants;

/// The `KeySpec` and the encryption algorithm of every KMS key.
pub(crate) const SYMMETRIC: &str = "SYMMETRIC_DEFAULT";

/// A KMS key. Id in the catalog: its key id.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct KmsKey {
    pub(crate) arn: String,
    pub(crate) created_at: UnixMillis,
    pub(crate) description: String,
    pub(crate) state: KeyState,
    pub(crate) access: Arc<KeyPolicyAndGrants>,
    pub(crate) tags: BTreeMap<String, String>,
    /// The generations of the KMS key's secret material, oldest first. The newest one encrypts, and all can decrypt.
    pub(crate) materials: Vec<KeyMaterial>,
    pub(crate) rotation: Option<RotationSchedule>,
}

impl Record for KmsKey {
    const TABLE: &'static str = "kms/key";
    const VERSION: u32 = 1;
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum KeyState {
    #[default]
    Enabled,
    Disabled,
    /// The key is scheduled for deletion at this time.
    PendingDeletion(UnixMillis),
}

/// One generation of a key's secret.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct KeyMaterial {
    pub(crate) secret: quorate_cipher::EncryptionKey,
    pub(crate) created_at: UnixMillis,
    pub(crate) is_on_demand: bool,
}

impl KeyMaterial {
    pub(crate) fn random(created_at: UnixMillis) -> KeyMaterial {
        KeyMaterial {
            secret: quorate_cipher::EncryptionKey::random(),
            created_at,
            is_on_demand: false,
        }
    }
}

/// The schedule of a KMS key's automatic rotation.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct RotationSchedule {
    pub(crate) days: u64,
    /// When the current rotation period began.
    pub(crate) since: UnixMillis,
}

impl RotationSchedule {
    pub(crate) fn due(self) -> UnixMillis {
        days_after(self.since, self.days)
    }
}

pub(crate) fn days_after(start: UnixMillis, days: u64) -> UnixMillis {
    UnixMillis(start.0 + days * 86_400_000)
}
