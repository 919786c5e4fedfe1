//! Drift detection: compares each resource of a stack with what the stack has applied to it.

use std::collections::BTreeMap;

use futures_util::{StreamExt, stream};
use quorate_base::UnixMillis;
use quorate_control::{Record, Txn};
use quorate_sdk::RegionApiClient;
use quorate_templates::json_values::{fields, set, take};
use quorate_templates::types::{ResourceDriftReport, ResourceLifecycleDefinition};
use serde::{Deserialize, Serialize};

use crate::dynamic_references::has_secret_reference;
use crate::model::{Stack, StackResource};
use crate::read_resources::read_live;
use crate::stack_stop_reason::Result;

const READS_AT_ONCE: usize = 8;

/// A resource's state at its last check. Id in the catalog: its stack's id, a slash and its logical id.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ResourceDrift {
    /// The id of the resource's record. A replacement has another, and has not been checked.
    pub(crate) resource: String,
    pub(crate) at: UnixMillis,
    /// None if the resource is deleted.
    pub(crate) comparison: Option<ResourceDriftReport>,
}

/// One check of a whole stack. Id in the catalog: its stack's id, a slash and a UUID.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct DriftDetectionRecord {
    pub(crate) at: UnixMillis,
    pub(crate) drifted: usize,
    /// Why resources could not be read, by their logical ids.
    pub(crate) failures: BTreeMap<String, String>,
}

impl Record for ResourceDrift {
    const TABLE: &'static str = "cloudformation/resource-drift";
    const VERSION: u32 = 1;
}

impl Record for DriftDetectionRecord {
    const TABLE: &'static str = "cloudformation/drift-detection";
    const VERSION: u32 = 1;
}

impl ResourceDrift {
    pub(crate) fn id(stack: &Stack, resource: &StackResource) -> String {
        format!("{}/{}", stack.id(), resource.logical_id)
    }

    pub(crate) fn status(&self) -> &'static str {
        match &self.comparison {
            None => "DELETED",
            Some(comparison) if comparison.differences.is_empty() => "IN_SYNC",
            Some(_) => "MODIFIED",
        }
    }

    /// Checks one resource. None if its type cannot be read, or the stack has not created it.
    pub(crate) async fn of(
        client: &RegionApiClient,
        resource: &StackResource,
    ) -> Result<Option<ResourceDrift>> {
        let own = ResourceLifecycleDefinition::named(&resource.deployed.kind);
        let is_readable = |own: &&ResourceLifecycleDefinition| {
            own.reading(&resource.identity, &resource.wanted).is_some()
        };
        let Some(own) = own.filter(|own| is_readable(own) && !resource.applied.is_null()) else {
            return Ok(None);
        };
        let mut expected = resource.applied.clone();
        for (name, value) in resource
            .kept
            .iter()
            .filter(|(name, _)| resource.applied.get(name).is_some())
        {
            set(&mut expected, name, value.clone());
        }
        let live = read_live(client, own, resource)
            .await?
            .filter(|live| !own.is_deleted(live));
        let mut comparison = live.map(|live| own.compare(&expected, &live.with_pending_changes()));
        // Whoever may read a stack must not learn its secrets.
        let hidden =
            fields(&resource.deployed.properties).filter(|(_, value)| has_secret_reference(value));
        if let Some(comparison) = &mut comparison {
            for (name, _) in hidden {
                take(&mut comparison.expected, name);
                take(&mut comparison.actual, name);
                comparison
                    .differences
                    .retain(|it| it.path.split('/').nth(1) != Some(name));
            }
        }
        Ok(Some(ResourceDrift {
            resource: resource.id.clone(),
            at: UnixMillis::now(),
            comparison,
        }))
    }
}

impl DriftDetectionRecord {
    /// Checks resources of a stack, and returns the transaction that stores the result of each.
    pub(crate) async fn run(
        client: &RegionApiClient,
        stack: &Stack,
        resources: Vec<StackResource>,
    ) -> Result<(DriftDetectionRecord, Txn)> {
        let check = |resource: StackResource| async move {
            (ResourceDrift::of(client, &resource).await, resource)
        };
        let mut outcomes = stream::iter(resources).map(check).buffered(READS_AT_ONCE);
        let mut detection = DriftDetectionRecord {
            at: UnixMillis::now(),
            drifted: 0,
            failures: BTreeMap::new(),
        };
        let mut txn = Txn::new();
        while let Some((outcome, resource)) = outcomes.next().await {
            let id = ResourceDrift::id(stack, &resource);
            match outcome {
                Ok(Some(drift)) => {
                    detection.drifted += usize::from(drift.status() != "IN_SYNC");
                    txn = txn.put(&id, &drift);
                }
                Ok(None) => {}
                Err(error) => {
                    detection
                        .failures
                        .insert(resource.logical_id, error.reason()?);
                    txn = txn.discard::<ResourceDrift>(&id);
                }
            }
        }
        Ok((detection, txn))
    }

    pub(crate) fn status(&self) -> &'static str {
        match self.drifted {
            0 if self.failures.is_empty() => "IN_SYNC",
            0 => "UNKNOWN",
            _ => "DRIFTED",
        }
    }
}
