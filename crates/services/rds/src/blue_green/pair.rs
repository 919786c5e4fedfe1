//! A blue/green deployment together with its blue and green databases, which change in one catalog transaction.

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, StoredRecord, Txn, View};

use super::{BlueGreenDatabase, BlueGreenDeployment, BlueGreenStage};
use crate::desired_parameters::lost_replica_settings;
use crate::events::{RegionAccount, cluster_event, instance_event};
use crate::model::{ClientAccessLevel, EventCategory, Instance};
use crate::proxies::ProxyDrainRequest;

/// A blue/green deployment with its blue and green databases (sides). A side is none once it is deleted.
#[derive(Debug, Clone, PartialEq)]
pub struct LoadedBlueGreenDeployment {
    /// The deployment's record.
    pub stored: StoredRecord<BlueGreenDeployment>,
    /// The database that serves before the switchover.
    pub blue: Option<BlueGreenDatabase>,
    /// The database that serves after the switchover.
    pub green: Option<BlueGreenDatabase>,
}

impl LoadedBlueGreenDeployment {
    /// Looks up a deployment's two sides.
    pub fn read(
        view: &View,
        stored: StoredRecord<BlueGreenDeployment>,
    ) -> Result<LoadedBlueGreenDeployment, CatalogError> {
        Ok(LoadedBlueGreenDeployment {
            blue: BlueGreenDatabase::find(view, &stored.record.blue.resource_id)?,
            green: BlueGreenDatabase::find(view, &stored.record.green.resource_id)?,
            stored,
        })
    }

    /// How far the deployment has come.
    pub fn stage(&self) -> &BlueGreenStage {
        &self.stored.record.stage
    }

    /// The blue and the green side, while both exist.
    pub fn sides(&self) -> Option<(&BlueGreenDatabase, &BlueGreenDatabase)> {
        self.blue.as_ref().zip(self.green.as_ref())
    }

    /// Why the green side is not replicating, or which changes it misses. A side without a writer has no agent to report that.
    pub fn trouble(&self) -> Option<String> {
        let deployment = &self.stored.record;
        let is_subscribed =
            *self.stage() == BlueGreenStage::Following || self.stage().is_switching();
        let away = self
            .blue
            .iter()
            .chain(&self.green)
            .find(|side| is_subscribed && side.writer().is_none());
        if let Some(side) = away {
            return Some(format!("{} has no running writer.", side.name()));
        }
        deployment.reported_trouble()
    }

    /// Enters a deployment stage, and sets each side's client access for it.
    pub fn enter(&mut self, stage: BlueGreenStage) {
        self.stored.record.scan_ms = 0;
        use ClientAccessLevel::{Closed, Open, ReadOnly};
        let accesses = match stage {
            BlueGreenStage::Comparing(_) => Some([Open, Closed]),
            BlueGreenStage::Closed(..) => Some([Closed, Closed]),
            // Open the old blue side read-only, but not before the green side has stopped replicating from it. Until then, a write
            // to the blue side would still reach the green one.
            BlueGreenStage::Completed
                if self.stored.record.green.is_unlinked || self.green.is_none() =>
            {
                Some([ReadOnly, Open])
            }
            BlueGreenStage::Opening | BlueGreenStage::Completed => Some([Closed, Open]),
            BlueGreenStage::Deleting => None,
            _ => Some([Open, ReadOnly]),
        };
        for (side, access) in [&mut self.blue, &mut self.green]
            .into_iter()
            .zip(accesses.into_iter().flatten())
        {
            side.iter_mut().for_each(|side| side.set_access(access));
        }
        self.stored.record.stage = stage;
    }

    /// Cancels a blue/green switchover that can still be rolled back, and records why. The green side goes on replicating.
    pub fn cancel(&mut self, why: impl Into<String>) {
        self.stored.record.canceled = Some(why.into());
        self.enter(BlueGreenStage::Following);
    }

    /// Why the blue and green databases cannot swap their names in a switchover; none if they can.
    pub fn mismatch(&self, view: &View) -> Result<Option<String>, CatalogError> {
        let Some((blue, green)) = self.sides() else {
            return Ok(Some(String::from("One of the two sides was deleted.")));
        };
        if blue.has_other_followers(view)? || green.has_other_followers(view)? {
            return Ok(Some(String::from(
                "Cascading replicas, replica clusters and followers in other regions cannot be switched over.",
            )));
        }
        let theirs = green.parts(view)?;
        let lacking = blue
            .parts(view)?
            .into_iter()
            .find(|name| !theirs.contains(&self.stored.record.green_name(name)));
        if let Some(name) = lacking {
            let other = self.stored.record.green_name(&name);
            return Ok(Some(format!(
                "{name} has no counterpart: add {other} to the green side."
            )));
        }
        for replica in blue.replicas(view)? {
            let other = self.stored.record.green_name(&replica.id);
            let Some(successor) = view.read::<Instance>(&other)? else {
                continue;
            };
            let (own, next) = (&replica.record, &successor.record);
            let groups = [own, next].map(|it| it.settings.parameter_group.as_str());
            let mut lost = lost_replica_settings(view, groups)?;
            if own.replica_delay_s > Some(0) && next.replica_delay_s <= Some(0) {
                lost.push(String::from("a source delay"));
            }
            if !lost.is_empty() {
                let (name, lost) = (&replica.id, lost.join(", "));
                return Ok(Some(format!(
                    "The read replica {name} has {lost}: give that to {other} too, or take it from {name}."
                )));
            }
        }
        Ok(None)
    }

    /// Adds to `txn` the changes that turn this deployment and its two databases into `next`. They commit only if all three records
    /// are unchanged.
    pub fn write(
        &self,
        view: &View,
        owner: &RegionAccount,
        mut txn: Txn,
        next: &LoadedBlueGreenDeployment,
    ) -> Result<Txn, CatalogError> {
        for (before, after) in [(&self.blue, &next.blue), (&self.green, &next.green)] {
            if let Some((before, after)) = before.as_ref().zip(after.as_ref()) {
                txn = before.write(view, txn, after)?;
            }
        }
        if self.stage().is_switching() && !next.stage().is_switching() {
            // Remove the drain request, or proxies would hold their clients until it expires.
            txn = txn.discard::<ProxyDrainRequest>(&self.stored.record.blue.resource_id);
        }
        let news = match (self.stage(), next.stage()) {
            (before, after) if before == after => None,
            (BlueGreenStage::Subscribing, BlueGreenStage::Following) => {
                Some(String::from("The green side is available."))
            }
            (_, BlueGreenStage::Following) => next
                .stored
                .record
                .canceled
                .as_ref()
                .map(|why| format!("Switchover canceled. {why}")),
            (_, BlueGreenStage::Comparing(_)) => Some(String::from("Switchover started.")),
            (_, BlueGreenStage::Invalid(why)) => Some(format!("It cannot go on. {why}")),
            _ => None,
        };
        Ok(news
            .iter()
            .fold(txn, |txn, news| self.add_event(owner, txn, news))
            .replace(&self.stored, &next.stored.record))
    }

    /// Adds an event about the blue/green deployment to the transaction, under the blue side's name, which applications use.
    pub(super) fn add_event(&self, owner: &RegionAccount, txn: Txn, news: &str) -> Txn {
        let Some(blue) = &self.blue else { return txn };
        let event = if matches!(blue, BlueGreenDatabase::Instance(_)) {
            instance_event
        } else {
            cluster_event
        };
        let (id, event) = event(
            UnixMillis::now(),
            owner,
            blue.name(),
            &format!("Blue/green deployment {}: {news}", self.stored.record.name),
            EventCategory::Notification,
        );
        txn.put(&id, &event)
    }
}
