//! Another password for a secret and for what it belongs to: on order, and by itself as its rules say, as at AWS.

use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Controller, Plan, Roster, Stored, Txn, View};
use quorate_kms::Lock;

use crate::catalogue::Program;
use crate::clusters::model::{Cluster, ClusterStatus};
use crate::clusters::records;
use crate::model::secret::{Secret, name_of};
use crate::model::{Instance, PasswordVerifier, Status};
use crate::secrets::own::OwnSecret;

const LOOK_EVERY: Duration = Duration::from_secs(60);

/// A secret with another password, and what is written with it.
pub(super) struct Rotation {
    pub(super) secret: Secret,
    pub(super) txn: Txn,
    /// Whether the owner can take the password at once.
    owner_is_available: bool,
}

impl Rotation {
    /// Gives the secret another password, and its instance or cluster the order to take it; none when it belongs to nothing.
    pub(super) fn of(
        view: &View,
        secret: &Stored<Secret>,
    ) -> Result<Option<Rotation>, CatalogError> {
        let is_its = |id: &Option<String>| id.as_ref() == Some(&secret.id);
        let mut instances = view.list::<Instance>()?.into_iter();
        if let Some(owner) = instances.find(|o| is_its(&o.record.settings.master_secret)) {
            let program = Program::of_version(&owner.record.settings.engine_version);
            let (rotated, verifier) = rotated(&secret.record, program);
            let mut record = owner.record.clone();
            record.pending.master_verifier = Some(verifier);
            record.pending.apply_now = true;
            return Ok(Some(Rotation {
                txn: Txn::new()
                    .replace(secret, &rotated)
                    .replace(&owner, &record),
                secret: rotated,
                owner_is_available: owner.record.status == Status::Available,
            }));
        }
        let mut clusters = view.list::<Cluster>()?.into_iter();
        let Some(owner) = clusters.find(|o| is_its(&o.record.settings.master_secret)) else {
            return Ok(None);
        };
        let program = Program::of_version(&owner.record.settings.engine_version);
        let (rotated, verifier) = rotated(&secret.record, program);
        let mut record = owner.record.clone();
        record.pending.master_verifier = Some(verifier);
        record.pending.apply_now = true;
        Ok(Some(Rotation {
            txn: records::change(&owner, &record).replace(secret, &rotated),
            secret: rotated,
            owner_is_available: owner.record.status == ClusterStatus::Available,
        }))
    }
}

/// The tag that names what a secret belongs to, and that resource as its ARN ends. AWS's rotation functions look for it.
pub(super) fn owner_tag(
    view: &View,
    secret: &str,
) -> Result<Option<(&'static str, String)>, CatalogError> {
    let is_its = |id: &Option<String>| id.as_deref() == Some(secret);
    let mut instances = view.list::<Instance>()?.into_iter();
    if let Some(owner) = instances.find(|o| is_its(&o.record.settings.master_secret)) {
        return Ok(Some((
            "aws:rds:primaryDBInstanceArn",
            format!("db:{}", owner.id),
        )));
    }
    let mut clusters = view.list::<Cluster>()?.into_iter();
    let owner = clusters.find(|o| is_its(&o.record.settings.master_secret));
    Ok(owner.map(|owner| {
        (
            "aws:rds:primaryDBClusterArn",
            format!("cluster:{}", owner.id),
        )
    }))
}

/// Another password for a secret: its record, and what engines check the password against.
pub(crate) fn rotated(secret: &Secret, program: Program) -> (Secret, PasswordVerifier) {
    let rotated = secret.rotated();
    let verifier = program.verifier(&rotated.current.password);
    (rotated, verifier)
}

/// Whether the secret's newest password has not reached the engine yet: the one before it still logs in.
pub(super) fn is_pending(view: &View, secret: &Stored<Secret>) -> Result<bool, CatalogError> {
    if secret.record.previous.is_none() {
        return Ok(false);
    }
    let is_its = |id: &Option<String>| id.as_ref() == Some(&secret.id);
    let lacks = |has: &Option<String>, wanted: &PasswordVerifier| {
        has.as_ref().is_some_and(|has| *has != wanted.fingerprint())
    };
    let mut instances = view
        .list::<Instance>()?
        .into_iter()
        .map(|owner| owner.record);
    if let Some(owner) = instances.find(|o| is_its(&o.settings.master_secret)) {
        return Ok(owner.pending.master_verifier.is_some()
            || lacks(&owner.credentials_applied, &owner.settings.master_verifier));
    }
    let mut clusters = view
        .list::<Cluster>()?
        .into_iter()
        .map(|owner| owner.record);
    let owner = clusters.find(|o| is_its(&o.settings.master_secret));
    // A cluster without a writer has no engine, and its next one takes the password before it serves.
    Ok(owner.is_some_and(|owner| {
        owner.pending.master_verifier.is_some()
            || (owner.writer.is_some()
                && lacks(&owner.credentials_applied, &owner.settings.master_verifier))
    }))
}

/// Changes passwords that were kept for long enough.
#[derive(Default)]
pub struct SecretsController;

impl Controller for SecretsController {
    fn plans(&mut self, view: &View, _: Roster) -> Result<Vec<Plan>, CatalogError> {
        let now = UnixMillis::now();
        let deleted =
            view.select(|secret: &OwnSecret| secret.goes_at.is_some_and(|at| at <= now))?;
        let removals = deleted.iter().map(|stored| Plan {
            txn: Txn::new().remove(stored),
            what: format!("secret {}: its recovery window is over", stored.id),
        });
        Ok(removals.chain(due(view, now)?).collect())
    }

    fn rest(&self) -> Duration {
        LOOK_EVERY
    }
}

fn due(view: &View, now: UnixMillis) -> Result<Vec<Plan>, CatalogError> {
    let mut plans = Vec::new();
    for secret in view.list::<Secret>()? {
        let kept = now.millis_since(secret.record.changed_at);
        let interval = secret.record.schedule.interval_ms();
        if interval.is_none_or(|interval| kept < interval)
            || Lock::of(view, secret.record.key.as_deref())?.is_some()
        {
            continue;
        }
        let rotation = Rotation::of(view, &secret)?;
        if let Some(rotation) = rotation.filter(|rotation| rotation.owner_is_available) {
            plans.push(Plan {
                txn: rotation.txn,
                what: format!("{}: scheduled password rotation", name_of(&secret.id)),
            });
        }
    }
    Ok(plans)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::tests::world::World;

    const DAY_MS: u64 = 24 * 3_600_000;

    #[tokio::test]
    async fn a_password_is_changed_after_seven_days_once_its_owner_is_available() {
        let world = World::new().await;
        world
            .ok("Action=CreateDBInstance&DBInstanceClass=db.t3.micro&Engine=postgres&MasterUsername=app\
                 &AllocatedStorage=20&DBInstanceIdentifier=one&ManageMasterUserPassword=true")
            .await;
        let view = world.catalog.view();
        let made = view.list::<Secret>().unwrap()[0].record.clone();
        let after = |days: u64| UnixMillis(made.changed_at.0 + days * DAY_MS);
        assert!(due(view, after(8)).unwrap().is_empty(), "it is being made");
        world.settle("one").await;
        assert!(due(view, after(6)).unwrap().is_empty());
        for plan in due(view, after(7)).unwrap() {
            world.catalog.commit(plan.txn).await.unwrap();
        }
        let rotated = &view.list::<Secret>().unwrap()[0].record;
        assert_eq!(rotated.previous.as_ref(), Some(&made.current));
        let instance = world.instance("one").await;
        assert!(instance.pending.master_verifier.is_some() && instance.pending.apply_now);
    }
}
