//! `SwitchoverGlobalCluster` and `FailoverGlobalCluster`.

use quorate_base::{RegionName, UnixMillis};
use quorate_control::retry;
use quorate_rds::clusters::model::{Cluster, VolumeRecord};
use quorate_rds::cross_region::CrossRegionLookupRequest;
use quorate_rds::global::{GlobalCluster, GlobalPrimaryChange, member_of, write};

use super::describe::{copies, find, region_of, reply};
use super::lifecycle::change;
use crate::cross_region_sources::CrossRegionResource;
use crate::{HandlerResult, RdsError, RequestContext, Result, invalid, refused};

const TARGET: &str = "TargetDbClusterIdentifier";
/// How long a switchover's target may take to catch up, while the primary still takes writes.
const CATCH_UP_MS_MAX: u64 = 300_000;

/// Starts a global cluster's switchover or failover. Without `AllowDataLoss`, a failover is a switchover.
pub(crate) async fn switch(context: &RequestContext<'_>) -> HandlerResult {
    let allows_loss = context.request.action == "FailoverGlobalCluster"
        && context.params.flag("AllowDataLoss")?;
    if allows_loss && context.params.flag("Switchover")? {
        return refused("AllowDataLoss and Switchover cannot be specified together.");
    }
    if allows_loss {
        fail_over(context).await
    } else {
        switch_over(context).await
    }
}

fn target(context: &RequestContext<'_>, global: &GlobalCluster) -> Result<RegionName> {
    let name = context.params.required(TARGET)?;
    match region_of(context, global, name) {
        Some(region) if region != global.home => Ok(region),
        Some(_) => refused("The specified switchover target is already the primary DB cluster."),
        None => Err(RdsError::MemberNotFound(name.to_owned())),
    }
}

fn check_target(global: &GlobalCluster, target: Option<&Cluster>) -> Result<()> {
    let why = match target
        .filter(|it| it.writer.is_some())
        .and_then(|it| it.global.as_ref())
    {
        None => "The target DB cluster must have its data and a DB instance.",
        Some(own) if own.history != global.history => {
            "The target DB cluster is not resynchronized after the last failover. Wait, or remove it from the global cluster to use its data."
        }
        Some(_) => return Ok(()),
    };
    Err(RdsError::InvalidClusterState(why.to_owned()))
}

async fn switch_over(context: &RequestContext<'_>) -> HandlerResult {
    let stored = find(context).await?;
    target(context, &stored.record)?;
    let cluster =
        match CrossRegionResource::of(context, "cluster:", context.params.required(TARGET)?) {
            Some(far) => far
                .find::<(Cluster, VolumeRecord)>(context, CrossRegionLookupRequest::Cluster)
                .await?
                .map(|(cluster, _)| cluster),
            None => member_of(context.catalog().view(), &stored.id)?.map(|it| it.record),
        };
    change(context, |global| {
        check_target(global, cluster.as_ref())?;
        if !global.members.contains_key(&global.home) {
            return Err(RdsError::InvalidGlobalClusterState(String::from(
                "The global cluster has no primary. Fail over with AllowDataLoss.",
            )));
        }
        let to = target(context, global)?;
        global.announce(format!(
            "Global switchover to DB cluster {} in Region {to} started.",
            global.members[&to].name
        ));
        global.transition = Some(GlobalPrimaryChange::CatchingUp {
            to,
            deadline: UnixMillis(UnixMillis::now().0 + CATCH_UP_MS_MAX),
        });
        Ok(())
    })
    .await
}

async fn fail_over(context: &RequestContext<'_>) -> HandlerResult {
    // Sync the global cluster's record first: another region may know of a failover or a member that this region has missed.
    copies(context)
        .sync_with_regions(&find(context).await?.id)
        .await?;
    let (id, global) = retry(|| async {
        let stored = find(context).await?;
        let view = context.catalog().view();
        let to = target(context, &stored.record)?;
        if to != context.region.name {
            return invalid(format!(
                "Request a failover with AllowDataLoss in the Region of its target, {to}."
            ));
        }
        let cluster = member_of(view, &stored.id)?;
        check_target(&stored.record, cluster.as_ref().map(|it| &it.record))?;
        let mut next = stored.record.next();
        next.fail_over(&to, UnixMillis::now());
        context
            .commit(
                cluster
                    .iter()
                    .fold(write(view, &context.owner(), &stored, &next)?, |txn, it| {
                        txn.require(it)
                    }),
            )
            .await?;
        Ok((stored.id, next))
    })
    .await?;
    reply(context, &id, global).await
}
