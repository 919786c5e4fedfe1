//! Rotates master passwords as their rules say, and removes secrets whose recovery window is over.

use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, Controller, NodeRoster, PlannedCatalogChange, Txn, View};
use quorate_kms::UnusableKeyRecord;

use crate::api::UserSecret;
use crate::master_user_secret::{MasterUserSecret, name_of};
use crate::owning_databases::OwningDatabaseHook;

const POLL_EVERY: Duration = Duration::from_secs(60);

/// The controller of one region's secrets.
pub struct SecretsController(pub &'static dyn OwningDatabaseHook);

impl Controller for SecretsController {
    fn plans(
        &mut self,
        view: &View,
        _: NodeRoster,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
        self.due(view, UnixMillis::now())
    }

    fn rest(&self) -> Duration {
        POLL_EVERY
    }
}

impl SecretsController {
    /// Plans the secret rotations and removals that are due at the time `now`.
    ///
    /// # Errors
    /// When the catalog's records cannot be read.
    pub fn due(
        &self,
        view: &View,
        now: UnixMillis,
    ) -> Result<Vec<PlannedCatalogChange>, CatalogError> {
        let deleted =
            view.select(|secret: &UserSecret| secret.goes_at.is_some_and(|at| at <= now))?;
        let mut plans = Vec::from_iter(deleted.iter().map(|stored| PlannedCatalogChange {
            txn: Txn::new().remove(stored),
            what: format!("secret {}: its recovery window is over", stored.id),
        }));
        for secret in view.list::<MasterUserSecret>()? {
            let kept_ms = now.millis_since(secret.record.changed_at);
            if secret
                .record
                .schedule
                .interval_ms()
                .is_some_and(|interval| kept_ms >= interval)
                && UnusableKeyRecord::of(view, secret.record.key.as_deref())?.is_none()
                && self
                    .0
                    .find(view, &secret.id)?
                    .is_some_and(|database| database.is_available)
            {
                let rotated = secret.record.rotated();
                let order = self
                    .0
                    .set_password(view, &secret.id, &rotated.current.password)?;
                plans.extend(order.map(|txn| PlannedCatalogChange {
                    txn: txn.replace(&secret, &rotated),
                    what: format!("{}: scheduled password rotation", name_of(&secret.id)),
                }));
            }
        }
        Ok(plans)
    }
}
