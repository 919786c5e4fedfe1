//! Rotation of a key's material, by schedule and on demand.

use quorate_wire::framework::{ApiHandlerError, OperationResult, date};
use serde_json::json;

use quorate_base::UnixMillis;
use quorate_control::StoredRecord;

use super::errors::quota;
use super::request::KmsRequest;
use crate::key::{KeyMaterial, KeyState, KmsKey, RotationSchedule};

const ON_DEMAND_MAX: usize = 25;

impl KmsRequest<'_> {
    fn rotatable_key(&self) -> Result<StoredRecord<KmsKey>, ApiHandlerError> {
        self.enabled_key(&self.key_by_id(&self.input.key_id)?.id)
    }

    pub(super) async fn enable_rotation(&self) -> OperationResult {
        let days = self
            .input
            .rotation_period_in_days
            .within(90..=2_560)?
            .unwrap_or(365);
        let stored = self.rotatable_key()?;
        // Keep the start of the current rotation period. Otherwise a tool that repeats `EnableKeyRotation` would postpone the
        // rotation forever.
        let since = stored
            .record
            .rotation
            .map_or_else(UnixMillis::now, |rotation| rotation.since);
        self.change(&stored, |key| {
            key.rotation = Some(RotationSchedule { days, since })
        })
        .await
    }

    pub(super) async fn disable_rotation(&self) -> OperationResult {
        self.change(&self.rotatable_key()?, |key| key.rotation = None)
            .await
    }

    pub(super) fn rotation_status(&self) -> OperationResult {
        let key = self.key()?.record;
        let rotation = key
            .rotation
            .filter(|_| !matches!(key.state, KeyState::PendingDeletion(_)));
        Ok(json!({
            "KeyId": key.arn,
            "KeyRotationEnabled": rotation.is_some(),
            "RotationPeriodInDays": rotation.map(|rotation| rotation.days),
            "NextRotationDate": rotation.map(|rotation| date(rotation.due())),
        }))
    }

    pub(super) async fn rotate(&self) -> OperationResult {
        let stored = self.rotatable_key()?;
        let earlier = stored
            .record
            .materials
            .iter()
            .filter(|material| material.is_on_demand);
        if earlier.count() >= ON_DEMAND_MAX {
            return Err(quota(ON_DEMAND_MAX, "rotations on demand"));
        }
        let material = KeyMaterial {
            is_on_demand: true,
            ..KeyMaterial::random(UnixMillis::now())
        };
        self.change(&stored, |key| key.materials.push(material))
            .await?;
        Ok(json!({ "KeyId": stored.record.arn }))
    }

    pub(super) fn list_rotations(&self) -> OperationResult {
        self.input.include_key_material.only("ROTATIONS_ONLY")?;
        let key = self.key()?.record;
        let entry = |(generation, material): (usize, &KeyMaterial)| {
            let view = json!({
                "KeyId": key.arn,
                "RotationDate": date(material.created_at),
                "RotationType": if material.is_on_demand { "ON_DEMAND" } else { "AUTOMATIC" },
            });
            (format!("{generation:06}"), view)
        };
        self.page(
            "Rotations",
            key.materials.iter().enumerate().skip(1).map(entry),
        )
    }
}
