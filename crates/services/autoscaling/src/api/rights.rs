//! The rights that each operation needs. The scaler acts as an administrator, so its user must hold the right to scale by hand.

use quorate_wire::access::{Need, with_tagging};

use crate::api::request::Request;
use crate::dimension::{Kind, Scalable};
use crate::model::Target;
use crate::refusal::Refusal;

impl Request<'_> {
    pub(super) fn needs(&self, operation: &str) -> Result<Vec<Need>, Refusal> {
        let (region, action) = (self.region, format!("application-autoscaling:{operation}"));
        let view = region.catalog.view();
        let (of, target) = match operation {
            "DescribeScalableTargets"
            | "DescribeScalingPolicies"
            | "DescribeScheduledActions"
            | "DescribeScalingActivities" => return Ok(vec![Need::new(action, "*")]),
            "ListTagsForResource" | "TagResource" | "UntagResource" => (
                None,
                view.find(|it: &Target| self.body["ResourceARN"] == region.target_arn(it))?,
            ),
            "RegisterScalableTarget"
            | "DeregisterScalableTarget"
            | "PutScalingPolicy"
            | "DeleteScalingPolicy"
            | "PutScheduledAction"
            | "DeleteScheduledAction" => {
                let of = self.scalable()?;
                let target = view.read::<Target>(&of.id())?;
                (Some(of), target)
            }
            _ => return Ok(Vec::new()),
        };
        let need = match target {
            Some(it) => {
                Need::new(action, region.target_arn(&it.record)).resource_tags(it.record.tags)
            }
            None => Need::new(
                action,
                self.arn("application-autoscaling", "scalable-target/*"),
            ),
        };
        let need = need
            .key(
                "application-autoscaling:service-namespace",
                of.as_ref().map(Scalable::namespace),
            )
            .key(
                "application-autoscaling:scalable-dimension",
                of.as_ref().map(|of| &of.dimension),
            );
        let mut needs = match operation {
            "RegisterScalableTarget" | "TagResource" | "UntagResource" => {
                let removed: Vec<String> = self.optional("TagKeys")?.unwrap_or_default();
                with_tagging(need, &self.optional("Tags")?.unwrap_or_default(), &removed)
            }
            _ => vec![need],
        };
        if operation.starts_with("Put") || operation.starts_with("Register") {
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

    fn by_hand(&self, of: &Scalable) -> Need {
        let small = of.name().to_ascii_lowercase();
        let (action, resource) = match of.kind {
            Kind::Reads | Kind::Writes => ("UpdateTable", format!("table/{}", of.name())),
            Kind::Readers => ("CreateDBInstance", format!("cluster:{small}")),
            Kind::Replicas => ("IncreaseReplicaCount", format!("replicationgroup:{small}")),
            Kind::Shards => (
                "ModifyReplicationGroupShardConfiguration",
                format!("replicationgroup:{small}"),
            ),
        };
        Need::new(
            format!("{}:{action}", of.namespace()),
            self.arn(of.namespace(), &resource),
        )
        .with_unknown_keys()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scaling_needs_the_permission_to_scale_by_hand() {
        let region = crate::ScalingRegion {
            name: "us-east-1".parse().unwrap(),
            account: Default::default(),
            catalog: quorate_control::Catalog::in_memory(),
            apis: Vec::new(),
            minute_s: 60,
            metrics_delay_s: 0,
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
            let request = Request {
                region: &region,
                body,
            };
            for operation in [
                "RegisterScalableTarget",
                "PutScalingPolicy",
                "PutScheduledAction",
            ] {
                let needs = request.needs(operation).unwrap();
                assert_eq!(
                    needs[0].action,
                    format!("application-autoscaling:{operation}")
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
