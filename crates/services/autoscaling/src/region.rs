//! Application Auto Scaling's access to one region.

use std::sync::Arc;

use quorate_base::{AccountId, RegionName};
use quorate_control::Catalog;
use quorate_wire::framework::ApiHandlerError;
use quorate_wire::in_process_client::InProcessClient;
use quorate_wire::service::AwsService;

use crate::model::ScalableTarget;

/// The parts of one region that the service needs.
pub struct AutoScalingRegionContext {
    /// The region's name.
    pub name: RegionName,
    /// The AWS account that owns the region's resources.
    pub account: AccountId,
    /// The region's catalog.
    pub catalog: Catalog,
    /// RDS, ElastiCache, DynamoDB and CloudWatch.
    pub apis: Vec<Arc<dyn AwsService>>,
    /// The seconds that count as a minute for auto scaling. Tests shorten it.
    pub minute_s: u64,
    /// The delay in seconds after the end of a minute until that minute's CloudWatch metrics can be read.
    pub metrics_delay_s: u64,
}

impl AutoScalingRegionContext {
    pub(crate) fn among<'a>(
        regions: &'a [AutoScalingRegionContext],
        name: &str,
    ) -> Result<&'a AutoScalingRegionContext, ApiHandlerError> {
        let found = regions.iter().find(|region| region.name.as_str() == name);
        found.ok_or_else(|| {
            ApiHandlerError::Invalid(format!("This gateway does not serve the region {name}."))
        })
    }

    pub(crate) fn client(&self) -> InProcessClient<'_> {
        InProcessClient {
            services: &self.apis,
            region: &self.name,
            account: &self.account,
            request_id: "application-autoscaling",
        }
    }

    /// The Unix time at which the latest minute with readable CloudWatch metrics ended.
    pub(crate) fn measured_until_s(&self) -> u64 {
        (quorate_base::UnixMillis::now().seconds() - self.metrics_delay_s) / self.minute_s
            * self.minute_s
    }

    pub(crate) fn target_arn(&self, target: &ScalableTarget) -> String {
        format!(
            "arn:aws:application-autoscaling:{}:{}:scalable-target/{}",
            self.name, self.account, target.id
        )
    }

    pub(crate) fn policy_arn(&self, target: &ScalableTarget, name: &str) -> String {
        format!("{}:policyName/{name}", self.arn_in(target, "scalingPolicy"))
    }

    pub(crate) fn schedule_arn(&self, target: &ScalableTarget, name: &str) -> String {
        format!(
            "{}:scheduledActionName/{name}",
            self.arn_in(target, "scheduledAction")
        )
    }

    fn arn_in(&self, ScalableTarget { id, of, .. }: &ScalableTarget, kind: &str) -> String {
        format!(
            "arn:aws:autoscaling:{}:{}:{kind}:{id}:resource/{}/{}",
            self.name,
            self.account,
            of.namespace(),
            of.resource
        )
    }

    /// The role ARN that is reported for a scalable target. AWS uses its service-linked role, whichever role a request names.
    pub(crate) fn role_arn(&self, target: &ScalableTarget) -> String {
        let account = &self.account;
        let namespace = target.of.namespace();
        let resource = match namespace {
            "dynamodb" => "DynamoDBTable",
            "rds" => "RDSCluster",
            _ => "ElastiCacheRG",
        };
        format!(
            "arn:aws:iam::{account}:role/aws-service-role/{namespace}.application-autoscaling.amazonaws.com/AWSServiceRoleForApplicationAutoScaling_{resource}"
        )
    }
}
