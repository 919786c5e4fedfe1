//! The permissions that each operation needs. Auto scaling acts as an administrator, so its user must hold the permission to make
//! the same changes by hand.

use quorate_wire::call_permissions::RequiredPermission;
use quorate_wire::call_permissions::{OwnerDataToFetch, condition_keys};
use quorate_wire::framework::ApiHandlerError;
use quorate_wire::model::OperationEnum;

use crate::api::model::Op;
use crate::api::request_context::AutoScalingApiRequest;
use crate::dimension::{DimensionKind, ScalableResourceDimension};
use crate::model::ScalableTarget;

impl AutoScalingApiRequest<'_> {
    pub(super) fn needs(&self, operation: Op) -> Result<Vec<RequiredPermission>, ApiHandlerError> {
        let region = self.region;
        let action = format!("application-autoscaling:{}", operation.name());
        let view = region.catalog.view();
        let (of, target) = match operation {
            Op::DescribeScalableTargets
            | Op::DescribeScalingPolicies
            | Op::DescribeScheduledActions
            | Op::DescribeScalingActivities => {
                return Ok(vec![RequiredPermission::new(action, "*")]);
            }
            Op::ListTagsForResource | Op::TagResource | Op::UntagResource => (
                None,
                view.find(|it: &ScalableTarget| {
                    self.input.resource_arn.get() == Some(&region.target_arn(it))
                })?,
            ),
            Op::RegisterScalableTarget
            | Op::DeregisterScalableTarget
            | Op::PutScalingPolicy
            | Op::DeleteScalingPolicy
            | Op::PutScheduledAction
            | Op::DeleteScheduledAction => {
                let of = self.scalable()?;
                let target = view.read::<ScalableTarget>(&of.id())?;
                (Some(of), target)
            }
        };
        let need = match target {
            Some(it) => RequiredPermission::new(action, region.target_arn(&it.record))
                .resource_tags(it.record.tags),
            None => RequiredPermission::new(
                action,
                self.arn("application-autoscaling", "scalable-target/*"),
            )
            .resource_tags(
                self.tag_change()?
                    .added
                    .iter()
                    .filter(|_| operation == Op::RegisterScalableTarget),
            ),
        };
        let need = need
            .key(
                condition_keys::autoscaling::ServiceNamespace,
                of.as_ref().map(ScalableResourceDimension::namespace),
            )
            .key(
                condition_keys::autoscaling::ScalableDimension,
                of.as_ref().map(|of| &of.dimension),
            );
        let mut needs = self.tag_change()?.needs(need);
        if matches!(
            operation,
            Op::RegisterScalableTarget | Op::PutScalingPolicy | Op::PutScheduledAction
        ) {
            needs.extend(of.map(|of| self.by_hand(&of)));
        }
        Ok(needs)
    }

    fn arn(&self, service: &str, resource: &str) -> String {
        format!(
            "arn:aws:{service}:{}:{}:{resource}",
            self.region.name, self.region.account
        )
    }

    fn by_hand(&self, of: &ScalableResourceDimension) -> RequiredPermission {
        let small = of.name().to_ascii_lowercase();
        let (action, resource) = match of.kind {
            DimensionKind::Reads | DimensionKind::Writes => {
                ("UpdateTable", format!("table/{}", of.name()))
            }
            DimensionKind::Readers => ("CreateDBInstance", format!("cluster:{small}")),
            DimensionKind::Replicas => {
                ("IncreaseReplicaCount", format!("replicationgroup:{small}"))
            }
            DimensionKind::Shards => (
                "ModifyReplicationGroupShardConfiguration",
                format!("replicationgroup:{small}"),
            ),
        };
        let need = RequiredPermission::new(
            format!("{}:{action}", of.namespace()),
            self.arn(of.namespace(), &resource),
        )
        .looked_up(OwnerDataToFetch::Resource);
        // Condition keys for instance classes and counts are unknown here, because auto scaling chooses those values later.
        if of.kind.is_throughput() {
            need
        } else {
            need.with_unknown_service_keys()
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_wire::framework::ParsedOperationCall;
    use quorate_wire::service::AuthenticatedApiCall;

    use super::*;
    use crate::AutoScalingService;

    #[test]
    fn scaling_needs_the_permission_to_scale_by_hand() {
        let region = crate::AutoScalingRegionContext {
            name: "us-east-1".parse().unwrap(),
            account: Default::default(),
            catalog: quorate_control::Catalog::in_memory(),
            apis: Vec::new(),
            minute_s: 60,
            metrics_delay_s: 0,
        };
        let call = AuthenticatedApiCall {
            region: region.name.clone(),
            account: region.account.clone(),
            access_key: String::new(),
            request_id: String::new(),
            method: http::Method::POST,
            target: "/".into(),
            headers: Default::default(),
            body: Default::default(),
            decoded: Default::default(),
        };
        #[rustfmt::skip]
        let cases = [
            ("dynamodb", "index:ReadCapacityUnits", "table/A/index/b", "UpdateTable", "table/A"),
            ("rds", "cluster:ReadReplicaCount", "cluster:A", "CreateDBInstance", "cluster:a"),
            ("elasticache", "replication-group:Replicas", "replication-group/A", "IncreaseReplicaCount", "replicationgroup:a"),
        ];
        for (service, dimension, id, action, resource) in cases {
            let body = serde_json::json!({
                "ServiceNamespace": service, "ResourceId": id, "ScalableDimension": format!("{service}:{dimension}"),
            });

            for operation in [
                Op::RegisterScalableTarget,
                Op::PutScalingPolicy,
                Op::PutScheduledAction,
            ] {
                let members = body.as_object().unwrap().clone();
                let input =
                    &ParsedOperationCall::<AutoScalingService>::new(&call, operation, members)
                        .unwrap()
                        .input;
                let needs = AutoScalingApiRequest {
                    region: &region,
                    input,
                }
                .needs(operation)
                .unwrap();
                assert_eq!(
                    needs[0].action,
                    format!("application-autoscaling:{operation:?}")
                );
                assert_eq!(needs[1].action, format!("{service}:{action}"));
                assert_eq!(
                    needs[1].resource,
                    format!("arn:aws:{service}:us-east-1:123456789012:{resource}")
                );
            }
        }
    }
}
