//! The auto scaling loop. Every gateway runs it, without a leader.
//!
//! Invariant: a gateway asks a service for a capacity change only after it has claimed that change, by a conditional write of the
//! scalable target.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use quorate_wire::framework::ApiHandlerError;

use quorate_base::UnixMillis;
use quorate_control::{ConflictAwareError, StoredRecord, Txn};

use crate::decide::{apply_schedules, decide_change, decide_status};
use crate::desired_capacity::wishes;
use crate::model::{ActivityStatus, ScalableTarget};
use crate::region::AutoScalingRegionContext;
use crate::resource_capacity::{ScaledResource, describe};

const POLL_EVERY: Duration = Duration::from_secs(1);
const AT_ONCE_MAX: usize = 8;

/// Runs auto scaling for the region at index `own`, until the future is dropped.
pub(crate) async fn scale(regions: Arc<[AutoScalingRegionContext]>, own: usize) {
    let region = &regions[own];
    let mut minute_s = 0;
    loop {
        tokio::time::sleep(POLL_EVERY).await;
        let is_new_minute = std::mem::replace(&mut minute_s, region.measured_until_s()) != minute_s;
        let now_s = UnixMillis::now().seconds();
        let is_due = |target: &ScalableTarget| {
            let is_scheduled = target
                .schedules
                .values()
                .any(|schedule| schedule.next_s.is_some_and(|next_s| next_s <= now_s));
            is_new_minute
                || is_scheduled
                || target.has_new_bounds
                || target.open_activity().is_some()
        };
        // Process one resource's scalable targets one at a time, because a single call sets both a table's read and write capacity.
        let mut by_resource: BTreeMap<String, Vec<StoredRecord<ScalableTarget>>> = BTreeMap::new();
        match region.catalog.view().select(is_due) {
            Ok(due) => due.into_iter().for_each(|stored| {
                by_resource
                    .entry(stored.record.of.name().to_owned())
                    .or_default()
                    .push(stored)
            }),
            Err(error) => tracing::warn!(%error, "scalable targets cannot be read"),
        }
        let turns = |targets| inspect_each(&regions, region, targets);
        futures_util::stream::iter(by_resource.into_values())
            .for_each_concurrent(AT_ONCE_MAX, turns)
            .await;
    }
}

async fn inspect_each(
    regions: &[AutoScalingRegionContext],
    region: &AutoScalingRegionContext,
    targets: Vec<StoredRecord<ScalableTarget>>,
) {
    for stored in targets {
        // Ignore a write conflict: it means that another gateway has done the work.
        if let Err(error) = poll(regions, region, &stored).await
            && !error.is_conflict()
        {
            tracing::warn!(target = stored.id, %error, "a target was not scaled");
        }
    }
}

async fn poll(
    regions: &[AutoScalingRegionContext],
    region: &AutoScalingRegionContext,
    stored: &StoredRecord<ScalableTarget>,
) -> Result<(), ApiHandlerError> {
    let mut target = stored.record.clone();
    apply_schedules(&mut target, UnixMillis::now().seconds())?;
    let claimed = match describe(&region.client(), &target.of).await {
        Ok(resource) => {
            copy_to_replicas(regions, region, &mut target, &resource.replicas).await?;
            advance(region, &mut target, &resource)
                .await?
                .then_some(resource)
        }
        // As at AWS, a scalable target outlives its resource.
        Err(ApiHandlerError::Invalid(why)) => {
            target.has_new_bounds = false;
            if target.open_activity().is_some() {
                target.set_status(ActivityStatus::Failed, Some(why), UnixMillis::now());
            }
            None
        }
        Err(error) => return Err(error),
    };
    if target != stored.record {
        region
            .catalog
            .commit(Txn::new().replace(stored, &target))
            .await?;
    }
    match claimed {
        Some(resource) => carry_out(region, &target, resource).await,
        None => Ok(()),
    }
}

/// Finishes or begins a scaling activity of a scalable target. Returns true if this gateway must execute the capacity change.
async fn advance(
    region: &AutoScalingRegionContext,
    target: &mut ScalableTarget,
    resource: &ScaledResource,
) -> Result<bool, ApiHandlerError> {
    let capacity = resource.capacity;
    let now = UnixMillis::now();
    if let Some(activity) = target.open_activity() {
        let Some(status) = decide_status(activity, capacity, now) else {
            return Ok(false);
        };
        let message = format!(
            "The capacity is {}{}.",
            capacity.present,
            if capacity.is_ready {
                ""
            } else {
                ", and not all of it is in service"
            }
        );
        target.set_status(status, Some(message), now);
        return Ok(status == ActivityStatus::Pending);
    }
    if !capacity.takes_changes {
        return Ok(false);
    }
    // A minute's metrics are acted on once, however many gateways read them.
    let is_acted_on = target.activities.front().is_some_and(|last| {
        last.started_at.seconds() >= region.measured_until_s() + region.metrics_delay_s
    });
    let wishes = if is_acted_on || target.has_new_bounds {
        Vec::new()
    } else {
        wishes(region, target, capacity.present).await?
    };
    let change = decide_change(target, capacity, &wishes, now, region.minute_s);
    target.has_new_bounds = false;
    let Some((to, cause)) = change else {
        return Ok(false);
    };
    target.begin(capacity.present, to, cause, UnixMillis::now());
    Ok(true)
}

async fn carry_out(
    region: &AutoScalingRegionContext,
    target: &ScalableTarget,
    resource: ScaledResource,
) -> Result<(), ApiHandlerError> {
    let activity = &target.activities[0];
    tracing::info!(
        target = target.of.id(),
        from = activity.from,
        to = activity.to,
        cause = activity.cause,
        "scaling"
    );
    let (status, message) = match resource
        .change(&region.client(), &target.of, activity)
        .await
    {
        Ok(()) => (ActivityStatus::InProgress, None),
        Err(refused) => {
            let passes = refused.status.is_server_error()
                || ["State", "InUse", "AlreadyExists"]
                    .iter()
                    .any(|word| refused.code.contains(word));
            (
                if passes {
                    ActivityStatus::Pending
                } else {
                    ActivityStatus::Failed
                },
                Some(refused.to_string()),
            )
        }
    };
    let note = |newest: &mut ScalableTarget| {
        let is_still_ours = newest.open_activity() == Some(activity);
        newest.set_status(status, message.clone(), UnixMillis::now());
        is_still_ours
    };
    region.catalog.update(&target.of.id(), note).await?;
    Ok(())
}

/// Copies this scalable target's bounds and policy to a global table's new replica, if the gateway serves that replica's region.
async fn copy_to_replicas(
    regions: &[AutoScalingRegionContext],
    own: &AutoScalingRegionContext,
    target: &mut ScalableTarget,
    replicas: &[String],
) -> Result<(), ApiHandlerError> {
    target
        .copied_to
        .retain(|name| replicas.contains(&name.to_string()));
    for other in regions
        .iter()
        .filter(|other| replicas.contains(&other.name.to_string()))
    {
        if target.policies.is_empty()
            || !target.copied_to.insert(other.name.clone())
            || other
                .catalog
                .view()
                .read::<ScalableTarget>(&target.of.id())?
                .is_some()
        {
            continue;
        }
        let copy = ScalableTarget {
            policies: target.policies.clone(),
            copied_to: [own.name.clone()].into(),
            ..ScalableTarget::new(target.of.clone(), target.min, target.max)
        };
        // An unreachable region must not keep this one from scaling.
        if let Err(error) = other
            .catalog
            .commit(Txn::new().insert(&target.of.id(), &copy))
            .await
        {
            tracing::warn!(region = %other.name, %error, "a replica has not got its auto scaling yet");
            target.copied_to.remove(&other.name);
        }
    }
    Ok(())
}
