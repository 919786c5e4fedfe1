//! `SwitchoverBlueGreenDeployment` and `DeleteBlueGreenDeployment`.

use quorate_base::UnixMillis;
use quorate_control::{Txn, retry};
use quorate_rds::blue_green::{BlueGreenDatabase, BlueGreenStage, LoadedBlueGreenDeployment};
use quorate_rds::model::{DesiredInstanceState, InstanceStatus};

use super::describe::{IDENTIFIER, find, reply, status};
use crate::clusters::cluster;
use crate::{HandlerResult, RdsError, RequestContext, Result, instance, invalid};

fn refuse<T>(why: impl Into<String>) -> Result<T> {
    Err(RdsError::InvalidDeploymentState(why.into()))
}

/// Changes the request's deployment. `edit` returns a transaction with any changes of other records.
async fn change(
    context: &RequestContext<'_>,
    edit: impl Fn(&mut LoadedBlueGreenDeployment) -> Result<Txn> + Sync,
) -> HandlerResult {
    retry(|| async {
        let pair = find(context, context.params.required(IDENTIFIER)?).await?;
        let mut next = pair.clone();
        let txn = edit(&mut next)?;
        context
            .commit(pair.write(context.catalog().view(), &context.owner(), txn, &next)?)
            .await?;
        reply(context, &next)
    })
    .await
}

pub(crate) async fn switch_over(context: &RequestContext<'_>) -> HandlerResult {
    let seconds @ 30..=3_600 = context.params.integer("SwitchoverTimeout")?.unwrap_or(300) else {
        return invalid("SwitchoverTimeout must be between 30 and 3600 seconds.");
    };
    change(context, |pair| {
        let view = context.catalog().view();
        let Some((blue, green)) = pair
            .sides()
            .filter(|_| *pair.stage() == BlueGreenStage::Following)
        else {
            return refuse(format!(
                "The blue/green deployment is {}, and cannot be switched over.",
                status(&pair.stored.record).0
            ));
        };
        if !blue.is_settled() || !green.is_complete(view)? {
            return refuse(
                "Both sides must be available, and the green side's standby must be in sync.",
            );
        }
        pair.trouble()
            .or(pair.mismatch(view)?)
            .map_or(Ok(()), refuse)?;
        pair.stored.record.canceled = None;
        pair.enter(BlueGreenStage::Comparing(UnixMillis(
            UnixMillis::now().0 + seconds.unsigned_abs() * 1_000,
        )));
        Ok(Txn::new())
    })
    .await
}

pub(crate) async fn delete(context: &RequestContext<'_>) -> HandlerResult {
    let deletes_target = context.params.flag("DeleteTarget")?;
    change(context, |pair| {
        if pair.stage().is_switching() || *pair.stage() == BlueGreenStage::Deleting {
            return refuse(format!("The blue/green deployment is {}, and cannot be deleted.", status(&pair.stored.record).0));
        }
        if deletes_target && *pair.stage() == BlueGreenStage::Completed {
            return refuse("DeleteTarget cannot be specified after the switchover: the green side is in production.");
        }
        pair.enter(BlueGreenStage::Deleting);
        pair.green.as_mut().filter(|_| deletes_target).map_or(Ok(Txn::new()), |green| delete_green(context, green))
    }).await
}

fn delete_green(context: &RequestContext<'_>, green: &mut BlueGreenDatabase) -> Result<Txn> {
    let view = context.catalog().view();
    if green.has_other_followers(view)? {
        return refuse("The green side has replicas of its own. Delete or promote them first.");
    }
    let mut replicas = green.replicas(view)?;
    match green {
        BlueGreenDatabase::Cluster(stored) => {
            stored.record = cluster::deleted(stored, true, None, true)?
        }
        BlueGreenDatabase::Instance(primary) => {
            for stored in replicas
                .iter_mut()
                .chain([primary])
                .filter(|it| it.record.desired != DesiredInstanceState::Deleted)
            {
                instance::check_deletion(stored, true, None)?;
                (
                    stored.record.desired,
                    stored.record.status,
                    stored.record.order,
                ) = (
                    DesiredInstanceState::Deleted,
                    InstanceStatus::Deleting,
                    None,
                );
            }
        }
    }
    Ok(replicas
        .iter()
        .fold(Txn::new(), |txn, it| txn.replace(it, &it.record)))
}
