//! The permissions on a global cluster and its members.

use quorate_rds::global::GlobalCluster;
use quorate_wire::call_permissions::{
    CallerAllowRequirement, OwnerDataToFetch, RequiredContextLevel, RequiredPermission,
};
use quorate_wire::model::OperationEnum;

use super::required::{PermissionCollector, on};
use super::rules::ArnResourceKind;
use crate::Result;
use crate::model::{Op, member as m};

impl PermissionCollector<'_> {
    /// Adds the permissions on a global cluster and its primary. A new secondary copies the primary, and a switchover demotes it.
    pub(super) async fn add_global(&mut self, name: &str) -> Result<()> {
        let context = self.context;
        let found = GlobalCluster::named(
            context.catalog().current_view().await?,
            &context.region.name,
            name,
        )?
        .map(|it| it.record);
        let name = found
            .as_ref()
            .map_or(name, |it| it.name.as_str())
            .to_ascii_lowercase();
        let tags = found
            .iter()
            .flat_map(|it| &it.tags)
            .map(|tag| (&tag.key, &tag.value));
        self.own.push(
            RequiredPermission::new(
                format!("rds:{}", self.action.name()),
                GlobalCluster::arn(context.account, &name),
            )
            .resource_tags(tags),
        );
        let Some(primary) = found.and_then(|it| it.member_arn(context.account, &it.home)) else {
            return Ok(());
        };
        let first = self.own.len();
        match self.action {
            Op::CreateDBCluster => {
                return self
                    .add(
                        self.action,
                        ArnResourceKind::Cluster,
                        &primary,
                        OwnerDataToFetch::Data,
                    )
                    .await;
            }
            // In a failover with `AllowDataLoss`, the old primary's region may be lost. So do not ask it for the primary cluster's
            // tags.
            Op::FailoverGlobalCluster if context.params.flag(m::AllowDataLoss)? => {
                self.add(
                    self.action,
                    ArnResourceKind::Cluster,
                    &primary,
                    OwnerDataToFetch::Resource,
                )
                .await?
            }
            Op::FailoverGlobalCluster | Op::SwitchoverGlobalCluster => {
                self.add_member(&primary).await?
            }
            _ => {}
        }
        self.demand_from(first, CallerAllowRequirement::NoDeny);
        Ok(())
    }

    /// Adds the IAM permission that the request needs on a global cluster's member cluster. If that is in another region, its tags
    /// are fetched only if the caller's policies may test them.
    pub(super) async fn add_member(&mut self, name: &str) -> Result<()> {
        let arn = self.locate(ArnResourceKind::Cluster, name)?;
        if arn.region == self.context.region.name {
            return self
                .add(
                    self.action,
                    ArnResourceKind::Cluster,
                    name,
                    OwnerDataToFetch::Resource,
                )
                .await;
        }
        let need = on(self.action, &arn).in_resource_region().via("rds");
        self.own.push(if self.depth == RequiredContextLevel::Keys {
            need.looked_up(OwnerDataToFetch::Resource)
        } else {
            need
        });
        Ok(())
    }
}
