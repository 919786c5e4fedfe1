//! Rotates and deletes keys when their time has come.

use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{
    CatalogError, Controller, NodeRoster, PlannedCatalogChange, StoredRecord, View,
};

use crate::key::{KeyMaterial, KeyState, KmsKey, RotationSchedule};
use crate::key_identifiers::Alias;
use crate::unusable_keys::write_key;

const POLL_EVERY: Duration = Duration::from_secs(60);

/// The controller that rotates and deletes KMS keys when due.
pub struct KeyController;

impl Controller for KeyController {
    fn plans(
        &mut self,
        view: &View,
        _: NodeRoster,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
        let now = UnixMillis::now();
        let due = view.select(|key: &KmsKey| match key.state {
            KeyState::Enabled => key.rotation.is_some_and(|rotation| rotation.due() <= now),
            KeyState::Disabled => false,
            KeyState::PendingDeletion(at) => at <= now,
        })?;
        let plan = |key: &StoredRecord<KmsKey>| match key.record.state {
            KeyState::PendingDeletion(_) => plan_deletion(view, key, now),
            _ => plan_rotation(view, key, now),
        };
        due.iter().map(plan).collect()
    }

    fn rest(&self) -> Duration {
        POLL_EVERY
    }
}

fn plan_rotation(
    view: &View,
    stored: &StoredRecord<KmsKey>,
    now: UnixMillis,
) -> Result<PlannedCatalogChange, CatalogError> {
    let mut key = stored.record.clone();
    key.materials.push(KeyMaterial::random(now));
    key.rotation = key.rotation.map(|rotation| RotationSchedule {
        since: now,
        ..rotation
    });
    Ok(PlannedCatalogChange {
        txn: write_key(view, stored, Some(&key), now)?,
        what: format!("key {}: rotated", stored.id),
    })
}

fn plan_deletion(
    view: &View,
    stored: &StoredRecord<KmsKey>,
    now: UnixMillis,
) -> Result<PlannedCatalogChange, CatalogError> {
    let mut txn = write_key(view, stored, None, now)?;
    for alias in view.select(|alias: &Alias| alias.target == stored.id)? {
        txn = txn.remove(&alias);
    }
    Ok(PlannedCatalogChange {
        txn,
        what: format!("key {}: deleted", stored.id),
    })
}
