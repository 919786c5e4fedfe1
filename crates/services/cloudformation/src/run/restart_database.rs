//! Restarts a database whose parameters wait for that, as AWS's handlers do.

use std::time::Instant;

use quorate_templates::types::{
    ResourceApiRequest, ResourceLifecycleDefinition, applies_immediately,
};
use quorate_wire::in_process_client::{at, text};
use serde_json::{Value, json};

use super::converge_resource::READY_WITHIN;
use super::job::StackJob;
use super::provider::ResourceProviderKind;
use crate::model::StackResource;
use crate::stack_stop_reason::{Result, failed};

const PENDING: &str = "pending-reboot";
const FAILED: &str = "failed-to-apply";

impl StackJob<'_> {
    /// Whether a database runs without the present values of its parameter groups.
    pub(super) async fn lacks_parameters(
        &self,
        provider: ResourceProviderKind,
        resource: &StackResource,
    ) -> Result<bool> {
        let ResourceProviderKind::Own(own) = provider else {
            return Ok(false);
        };
        Ok(!resource.applied.is_null()
            && applies_immediately(&resource.wanted)
            && self
                .parameter_states(own, resource)
                .await?
                .iter()
                .any(|it| it == PENDING || it == FAILED))
    }

    /// Waits until a resource is ready and runs with its parameters, and describes it. If the update has given it
    /// `new_parameters`, the engine must take them.
    pub(super) async fn put_into_effect(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &mut StackResource,
        has_new_parameters: bool,
    ) -> Result<Value> {
        let found = self.wait_until_ready(own, resource).await?;
        if own.parameter_group_property().is_none() || !applies_immediately(&resource.wanted) {
            return Ok(found);
        }
        let mut states = self.parameter_states(own, resource).await?;
        if states.iter().any(|it| it == PENDING) {
            let (operation, key) = match found.get("DBInstanceIdentifier") {
                Some(_) => ("RebootDBInstance", "DBInstanceIdentifier"),
                None => ("RebootDBCluster", "DBClusterIdentifier"),
            };
            let request = ResourceApiRequest {
                api: own.api.clone(),
                operation: operation.into(),
                input: json!({ key: resource.identity.name }),
            };
            self.send(&self.client, &request, &mut false).await?;
            self.wait_until_ready(own, resource).await?;
            states = self.parameter_states(own, resource).await?;
        }
        if has_new_parameters && states.iter().any(|it| it == FAILED) {
            return Err(failed(
                "The engine has refused its parameters. The resource's events say why.",
            ));
        }
        self.wait_until_ready(own, resource).await
    }

    /// The states of the parameter groups that a restart of this resource would apply, once none is being applied.
    async fn parameter_states(
        &self,
        own: &ResourceLifecycleDefinition,
        resource: &StackResource,
    ) -> Result<Vec<String>> {
        let since = Instant::now();
        while own.parameter_group_property().is_some()
            && let Some(found) = self.describe(own, resource).await?
            && text(&found, "DBInstanceStatus") + &text(&found, "Status") != "stopped"
        {
            let mut states = vec![text(&found, "DBParameterGroups.ParameterApplyStatus")];
            let cluster = match (
                found.get("DBInstanceIdentifier"),
                found.get("DBClusterIdentifier"),
            ) {
                (Some(_), Some(_)) => {
                    let input =
                        json!({ "DBClusterIdentifier": text(&found, "DBClusterIdentifier") });
                    let answer = self
                        .read(&self.client, "rds", "DescribeDBClusters", &input)
                        .await?
                        .unwrap_or_default();
                    at(&answer, "DBClusters.DBCluster").pop().cloned()
                }
                // Only a Multi-AZ DB cluster has a class, and instances that are not in its template.
                _ => found.get("DBClusterInstanceClass").map(|_| found.clone()),
            };
            let cluster = cluster.unwrap_or_default();
            let instance = text(&found, "DBInstanceIdentifier");
            let members = at(&cluster, "DBClusterMembers.DBClusterMember").into_iter();
            let own_members = members
                .filter(|it| instance.is_empty() || text(it, "DBInstanceIdentifier") == instance);
            states.extend(own_members.map(|it| text(it, "DBClusterParameterGroupStatus")));
            if !states.iter().any(|it| it == "applying") {
                return Ok(states);
            }
            self.pause(since, READY_WITHIN).await?;
        }
        Ok(Vec::new())
    }
}
