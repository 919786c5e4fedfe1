//! The controller's steps of a blue/green deployment, which need no database server. So a switchover completes or is canceled even
//! if its agents are down.

use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{
    CatalogError, Controller, Endpoint, NodeRoster, PlannedCatalogChange, Txn, View, key_of,
};

use super::{
    BlueGreenDatabase, BlueGreenDeployment, BlueGreenSideState, BlueGreenStage,
    LoadedBlueGreenDeployment, rename,
};
use crate::clusters::model::Cluster;
use crate::clusters::record_changes::member_endpoint_id;
use crate::desired_parameters::{WRITABLE, replica_settings};
use crate::events::RegionAccount;
use crate::model::{ClientAccessLevel, Instance};
use crate::offerings::is_major_upgrade;

/// The controller of blue/green deployments, which advances them through their stages.
pub struct BlueGreenController {
    owner: RegionAccount,
    is_switching: bool,
}

impl Controller for BlueGreenController {
    fn plans(
        &mut self,
        view: &View,
        _roster: NodeRoster,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
        let deployments = view.list::<BlueGreenDeployment>()?;
        let mut plans = Vec::new();
        self.is_switching = deployments.iter().any(|it| it.record.stage.is_switching());
        for stored in deployments {
            let what = format!(
                "blue/green deployment {}: after {:?}",
                stored.record.name, stored.record.stage
            );
            plans.extend(
                self.decide(
                    view,
                    &LoadedBlueGreenDeployment::read(view, stored)?,
                    UnixMillis::now(),
                )?
                .map(|txn| PlannedCatalogChange { txn, what }),
            );
        }
        Ok(plans)
    }

    fn inputs(&self) -> Vec<String> {
        vec![
            key_of::<BlueGreenDeployment>(""),
            key_of::<Instance>(""),
            key_of::<Cluster>(""),
        ]
    }

    fn rest(&self) -> Duration {
        Duration::from_millis(if self.is_switching { 200 } else { 60_000 })
    }
}

impl BlueGreenController {
    /// A controller for this region.
    pub fn new(owner: RegionAccount) -> BlueGreenController {
        BlueGreenController {
            owner,
            is_switching: false,
        }
    }

    /// The transaction that takes a deployment to its next stage, if one is due.
    pub fn decide(
        &self,
        view: &View,
        pair: &LoadedBlueGreenDeployment,
        now: UnixMillis,
    ) -> Result<Option<Txn>, CatalogError> {
        let mut next = pair.clone();
        let mut txn = Txn::new();
        let deployment = &pair.stored.record;
        let invalid = |why: &str| BlueGreenStage::Invalid(why.to_owned());
        match (pair.stage(), pair.sides()) {
            (BlueGreenStage::Deleting, _) => return removal(view, pair),
            (BlueGreenStage::Completed | BlueGreenStage::Invalid(_), _) => next.enter(pair.stage().clone()),
            (BlueGreenStage::Opening, None) if pair.green.is_some() => next.enter(BlueGreenStage::Completed),
            (_, None) => next.enter(invalid("One of the two sides was deleted.")),
            // Copy the master password to the green side, because roles are not replicated.
            (_, Some((blue, green))) if blue.master() != green.master() => next.green.iter_mut().for_each(|it| it.set_master_password(blue.master().1.clone())),
            (BlueGreenStage::Publishing | BlueGreenStage::Copying(_), Some((_, green))) if !green.is_replica() => next.enter(invalid("The green side was promoted.")),
            (BlueGreenStage::Copying(_) | BlueGreenStage::Detaching(_) | BlueGreenStage::Upgrading, Some((_, green))) if green.has_failed() => next.enter(invalid("The green side does not start: its events say why.")),
            (BlueGreenStage::Upgrading, Some((_, green))) if green.is_settled() => {
                let (engine, version, _) = green.engine();
                if is_major_upgrade(engine, version, &deployment.target.version) {
                    next.enter(invalid("The green side could not be upgraded: its events say why."));
                } else {
                    txn = next.complete_green();
                    next.enter(BlueGreenStage::Subscribing);
                }
            }
            (BlueGreenStage::Comparing(deadline), _) if now.0 >= deadline.0 + pair.stored.record.scan_ms => next.cancel("The green side did not catch up, or the tables were not compared, within SwitchoverTimeout."),
            (BlueGreenStage::Closed(deadline, _), _) if now >= *deadline => next.cancel("The green side did not apply the last changes in time."),
            (BlueGreenStage::Closed(_, epoch), Some((blue, _))) if blue.writer().is_none_or(|it| it.epoch != *epoch) => next.cancel("The blue side lost its writer."),
            (BlueGreenStage::Opening, Some((blue, green))) if green.is_in_force(view)? => {
                let (txn, old_name) = rename::exchange(view, deployment, blue, green)?;
                let mut record = BlueGreenDeployment { stage: BlueGreenStage::Completed, ..deployment.clone() };
                let arn = |name| format!("arn:aws:rds:{}:{}:{}:{name}", self.owner.region, self.owner.account, blue.kind());
                (record.blue.arn, record.green.arn) = (arn(old_name.as_str()), arn(blue.name()));
                let mut news = format!("Switchover completed. The former blue side is {old_name}, and is read-only.");
                for replica in blue.replicas(view)? {
                    if replica_settings(view, &replica.record.settings.parameter_group)?.contains(WRITABLE) {
                        news += &format!(" Writes to the read replica {} were not copied: they stay on the former blue side.", replica.id);
                    }
                }
                return Ok(Some(pair.add_event(&self.owner, txn.replace(&pair.stored, &record), &news)));
            }
            _ => {}
        }
        (next != *pair)
            .then(|| pair.write(view, &self.owner, txn, &next))
            .transpose()
    }
}

/// The transaction that removes a blue/green deployment's record. Its remaining sides become ordinary databases.
fn removal(view: &View, pair: &LoadedBlueGreenDeployment) -> Result<Option<Txn>, CatalogError> {
    let deployment = &pair.stored.record;
    let is_done = |side: &Option<BlueGreenDatabase>, state: &BlueGreenSideState| {
        state.is_unlinked || side.as_ref().is_none_or(BlueGreenDatabase::is_replica)
    };
    if !is_done(&pair.blue, &deployment.blue) || !is_done(&pair.green, &deployment.green) {
        return Ok(None);
    }
    let unused = deployment
        .later_replicas
        .keys()
        .chain(deployment.later_readers.keys());
    let mut txn = unused.fold(Txn::new().remove(&pair.stored), |txn, name| {
        txn.discard::<Endpoint>(&member_endpoint_id(name))
    });
    for side in pair.blue.iter().chain(&pair.green) {
        let mut opened = side.clone();
        opened.set_access(ClientAccessLevel::Open);
        txn = side.write(view, txn, &opened)?;
    }
    Ok(Some(txn))
}
