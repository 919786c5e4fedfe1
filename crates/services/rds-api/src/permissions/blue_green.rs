//! The permissions on the two sides of a blue/green deployment.

use quorate_rds::blue_green::{BlueGreenDatabase, LoadedBlueGreenDeployment};
use quorate_rds::clusters::model::Cluster;
use quorate_wire::call_permissions::{CallerAllowRequirement, OwnerDataToFetch};

use super::required::{PermissionCollector, on};
use super::resource_attributes::{IamResourceAttributes, kind_and_id, with_tags};
use super::rules::ArnResourceKind;
use crate::Result;
use crate::model::{Op, member as m};

impl PermissionCollector<'_> {
    /// Adds IAM checks on a blue/green deployment's two databases, which only an explicit Deny fails. A switchover implies
    /// modifying both databases, since it renames them. A deletion with `DeleteTarget` implies deleting the green one.
    pub(super) async fn add_sides(&mut self) -> Result<()> {
        let context = self.context;
        let (of_instance, of_cluster, changes_blue) = match self.action {
            Op::SwitchoverBlueGreenDeployment => (Op::ModifyDBInstance, Op::ModifyDBCluster, true),
            Op::DeleteBlueGreenDeployment if context.params.flag(m::DeleteTarget)? => {
                (Op::DeleteDBInstance, Op::DeleteDBCluster, false)
            }
            _ => return Ok(()),
        };
        let id = context
            .params
            .text(m::BlueGreenDeploymentIdentifier)
            .unwrap_or_default();
        let Some(stored) = context.read(&id.to_ascii_lowercase()).await? else {
            return Ok(());
        };
        let view = context.catalog().view();
        let pair = LoadedBlueGreenDeployment::read(view, stored)?;
        let first = self.own.len();
        for side in [pair.blue.filter(|_| changes_blue), pair.green]
            .into_iter()
            .flatten()
        {
            let (action, kind) = match side {
                BlueGreenDatabase::Instance(_) => (of_instance, ArnResourceKind::Db),
                BlueGreenDatabase::Cluster(_) => (of_cluster, ArnResourceKind::Cluster),
            };
            self.add(action, kind, side.name(), OwnerDataToFetch::Resource)
                .await?;
            for name in side.parts(view)? {
                self.add(
                    of_instance,
                    ArnResourceKind::Db,
                    &name,
                    OwnerDataToFetch::Resource,
                )
                .await?;
            }
        }
        self.demand_from(first, CallerAllowRequirement::NoDeny);
        Ok(())
    }

    /// Adds the creations that a new blue/green deployment makes. Source: "Authorizing access to blue/green deployment operations"
    /// in the RDS and Aurora guides.
    pub(super) fn add_green_side(&mut self) -> Result<()> {
        let (params, view) = (&self.context.params, self.context.catalog().view());
        let Some(source) = params
            .text(m::Source)
            .filter(|_| self.action == Op::CreateBlueGreenDeployment)
        else {
            return Ok(());
        };
        let source = self.locate(ArnResourceKind::Db, source)?;
        let creations = match kind_and_id(&source) {
            Some((ArnResourceKind::Db, id)) => {
                vec![(
                    Op::CreateDBInstanceReadReplica,
                    ArnResourceKind::Db,
                    id.to_owned(),
                )]
            }
            Some((ArnResourceKind::Cluster, id)) => {
                let members = view
                    .read::<Cluster>(id)?
                    .into_iter()
                    .flat_map(|it| it.record.members.into_keys());
                let instances =
                    members.map(|name| (Op::CreateDBInstance, ArnResourceKind::Db, name));
                Vec::from_iter(instances.chain([(
                    Op::CreateDBCluster,
                    ArnResourceKind::Cluster,
                    id.to_owned(),
                )]))
            }
            _ => Vec::new(),
        };
        for (action, kind, id) in creations {
            let Some(blue) = IamResourceAttributes::find(view, kind, &id)? else {
                continue;
            };
            let facts = blue.facts.with_class(params.text(m::TargetDBInstanceClass));
            for name in [format!("{id}-green-*"), id] {
                let need = on(action, &self.here(format!("{}:{name}", kind.word())));
                let need = facts.add_to(with_tags(need, kind, &blue.tags));
                self.steps.push(
                    need.via("rds")
                        .demanding(CallerAllowRequirement::AllowIfStrict),
                );
            }
        }
        Ok(())
    }
}
