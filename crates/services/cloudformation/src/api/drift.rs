//! The calls that detect and show drift. Detection is synchronous: it is complete when the call returns.

use quorate_control::{StoredRecord, Txn};
use quorate_templates::json_values::text;
use quorate_templates::types::PropertyDrift;
use quorate_wire::framework::{ApiHandlerError, OperationResult, require};
use serde_json::{Value, json};

use super::request_resolution::CloudFormationRequest;
use crate::drift::{DriftDetectionRecord, ResourceDrift};
use crate::model::{Stack, StackResource, StackStatus};

/// The most detections that a stack keeps.
const DETECTIONS_MAX: usize = 20;

fn detection_id(record_id: &str) -> &str {
    record_id.rsplit('/').next().unwrap_or_default()
}

fn difference_view(difference: &PropertyDrift) -> Value {
    let as_text = |value: &Value| {
        if value.is_null() {
            String::from("null")
        } else {
            text(value)
        }
    };
    let kind = match (&difference.expected, &difference.actual) {
        (Value::Null, _) => "ADD",
        (_, Value::Null) => "REMOVE",
        _ => "NOT_EQUAL",
    };
    json!({
        "PropertyPath": difference.path,
        "ExpectedValue": as_text(&difference.expected),
        "ActualValue": as_text(&difference.actual),
        "DifferenceType": kind,
    })
}

fn drift_view(stack: &Stack, resource: &StackResource, drift: &ResourceDrift) -> Value {
    let comparison = drift.comparison.as_ref();
    json!({
        "StackId": stack.arn,
        "LogicalResourceId": resource.logical_id,
        "PhysicalResourceId": resource.physical_id(),
        "ResourceType": resource.deployed.kind,
        "ExpectedProperties": comparison.map(|it| it.expected.to_string()),
        "ActualProperties": comparison.map(|it| it.actual.to_string()),
        "PropertyDifferences": Vec::from_iter(comparison.iter().flat_map(|it| &it.differences).map(difference_view)),
        "StackResourceDriftStatus": drift.status(),
        "Timestamp": drift.at.to_iso8601(),
    })
}

impl CloudFormationRequest<'_> {
    /// A stack that no operation is changing.
    fn resting_stack(&self) -> Result<StoredRecord<Stack>, ApiHandlerError> {
        let stored = self.stack()?;
        let status = stored.record.status;
        let has_resources = !matches!(
            status,
            StackStatus::ReviewInProgress
                | StackStatus::RollbackComplete
                | StackStatus::DeleteComplete
        );
        require(has_resources && !status.is_running(), || {
            format!(
                "Drift detection is not supported for stack [{}] in status {status}",
                stored.record.name
            )
        })?;
        Ok(stored)
    }

    fn resources_named(
        &self,
        stack: &Stack,
        ids: &[String],
    ) -> Result<Vec<StackResource>, ApiHandlerError> {
        let all = self.region.resources(stack)?;
        if let Some(id) = ids.iter().find(|id| !all.contains_key(*id)) {
            return Err(ApiHandlerError::Invalid(format!(
                "Resource {id:.255} does not exist for stack {}",
                stack.name
            )));
        }
        Ok(all
            .into_values()
            .filter(|it| ids.is_empty() || ids.contains(&it.logical_id))
            .collect())
    }

    pub(super) async fn detect_stack_drift(&self) -> OperationResult {
        let stored = self.resting_stack()?;
        let stack = &stored.record;
        let resources = self.resources_named(stack, self.input.logical_resource_ids.items())?;
        let (detection, mut txn) =
            DriftDetectionRecord::run(&self.client, stack, resources).await?;
        let mut earlier = stack.records::<DriftDetectionRecord>(self.region.view())?;
        earlier.sort_by_key(|it| it.revision);
        for old in earlier.iter().rev().skip(DETECTIONS_MAX - 1) {
            txn = txn.discard::<DriftDetectionRecord>(&old.id);
        }
        let id = stack.new_record_id();
        self.region
            .catalog
            .commit(txn.require(&stored).put(&id, &detection))
            .await?;
        Ok(json!({ "StackDriftDetectionId": detection_id(&id) }))
    }

    pub(super) async fn detect_resource_drift(&self) -> OperationResult {
        let stored = self.resting_stack()?;
        let stack = &stored.record;
        let id = self.input.logical_resource_id.required_text()?.to_owned();
        let resource = self.resources_named(stack, &[id])?.remove(0);
        let drift = ResourceDrift::of(&self.client, &resource)
            .await?
            .ok_or_else(|| {
                ApiHandlerError::Invalid(format!(
                    "Drift detection is not supported for ResourceType [{}]",
                    resource.deployed.kind
                ))
            })?;
        let txn = Txn::new()
            .require(&stored)
            .put(&ResourceDrift::id(stack, &resource), &drift);
        self.region.catalog.commit(txn).await?;
        Ok(json!({ "StackResourceDrift": drift_view(stack, &resource, &drift) }))
    }

    pub(super) fn describe_drift_detection(&self) -> OperationResult {
        let id = self.input.stack_drift_detection_id.required_text()?;
        let view = self.region.view();
        let all = view.table::<DriftDetectionRecord>()?;
        let missing =
            || ApiHandlerError::NotFound(format!("Drift detection [{id:.64}] does not exist"));
        let stored = all
            .iter()
            .find(|it| detection_id(&it.id) == id)
            .ok_or_else(missing)?;
        let stack = view
            .read::<Stack>(stored.id.split('/').next().unwrap_or_default())?
            .ok_or_else(missing)?;
        let detection = &stored.record;
        let failures = Vec::from_iter(
            detection
                .failures
                .iter()
                .map(|(id, why)| format!("{id}: {why}")),
        );
        Ok(json!({
            "StackId": stack.record.arn,
            "StackDriftDetectionId": id,
            "StackDriftStatus": detection.status(),
            "DetectionStatus": if failures.is_empty() { "DETECTION_COMPLETE" } else { "DETECTION_FAILED" },
            "DetectionStatusReason": (!failures.is_empty()).then(|| format!("{:.4000}", failures.join(" "))),
            "DriftedStackResourceCount": detection.drifted,
            "Timestamp": detection.at.to_iso8601(),
        }))
    }

    fn last_drift(
        &self,
        stack: &Stack,
        resource: &StackResource,
    ) -> Result<Option<ResourceDrift>, ApiHandlerError> {
        let stored = self
            .region
            .view()
            .read::<ResourceDrift>(&ResourceDrift::id(stack, resource))?;
        Ok(stored
            .map(|it| it.record)
            .filter(|it| it.resource == resource.id))
    }

    pub(super) fn describe_resource_drifts(&self) -> OperationResult {
        let stack = self.stack()?.record;
        let statuses = self.input.stack_resource_drift_status_filters.items();
        let mut all = Vec::new();
        for (id, resource) in self.region.resources(&stack)? {
            let drift = self.last_drift(&stack, &resource)?;
            let drift = drift.filter(|it| {
                statuses.is_empty() || statuses.iter().any(|status| status == it.status())
            });
            all.extend(drift.map(|drift| (id, drift_view(&stack, &resource, &drift))));
        }
        self.page("StackResourceDrifts", all)
    }

    /// A stack's `DriftInformation`.
    pub(super) fn stack_drift(&self, stack: &Stack) -> OperationResult {
        let all = stack.records::<DriftDetectionRecord>(self.region.view())?;
        let last = all.iter().max_by_key(|it| it.revision).map(|it| &it.record);
        Ok(json!({
            "StackDriftStatus": last.map_or("NOT_CHECKED", DriftDetectionRecord::status),
            "LastCheckTimestamp": last.map(|it| it.at.to_iso8601()),
        }))
    }

    /// A resource's `DriftInformation`.
    pub(super) fn resource_drift(
        &self,
        stack: &Stack,
        resource: &StackResource,
    ) -> OperationResult {
        let last = self.last_drift(stack, resource)?;
        Ok(json!({
            "StackResourceDriftStatus": last.as_ref().map_or("NOT_CHECKED", ResourceDrift::status),
            "LastCheckTimestamp": last.map(|it| it.at.to_iso8601()),
        }))
    }
}
