//! Handles a binlog that may not reproduce the primary's data. A MySQL or MariaDB standby and restores both apply the binlog, so
//! they share such findings.

use quorate_base::UnixMillis;
use quorate_control::{CatalogError, StoredRecord, Txn};
use quorate_rds::events::instance_event;
use quorate_rds::model::{EventCategory, InstanceContinuousBackup, SuspectLogFinding};

use crate::assignment::MemberAssignment;
use crate::member_state::LocalMember;

impl LocalMember {
    /// Whether this standby has applied binlog that was found not to reproduce the primary's data.
    pub(crate) fn has_suspect_log(
        &self,
        assignment: &MemberAssignment,
    ) -> Result<bool, CatalogError> {
        let suspect = self.backup()?.and_then(|backup| backup.record.suspect);
        let own = assignment.instance().copy_name(&self.host.config.node);
        Ok(suspect.is_some_and(|suspect| own.is_some() && suspect.standby == own))
    }

    /// Reports that this standby cannot apply the binlog. That triggers a new snapshot, because a restore would stop at the same
    /// event.
    pub(crate) async fn report_stopped_applier(
        &self,
        assignment: &MemberAssignment,
        code: u32,
    ) -> Result<(), CatalogError> {
        let Some(stored) = self
            .backup()?
            .filter(|backup| !backup.record.chains.is_empty())
        else {
            return Ok(());
        };
        if self.has_suspect_log(assignment)? {
            return Ok(());
        }
        let now = UnixMillis::now();
        let record = InstanceContinuousBackup {
            suspect: Some(SuspectLogFinding {
                since: now,
                standby: assignment.instance().copy_name(&self.host.config.node),
            }),
            ..stored.record.clone()
        };
        let message = format!(
            "The standby could not apply the log (error {code}), and is copied afresh. Restores to times from now until the next \
             automated snapshot may fail in the same way: that snapshot is taken at once"
        );
        let (id, event) = instance_event(
            now,
            &self.host.config.owner,
            assignment.id(),
            &message,
            EventCategory::Backup,
        );
        match self
            .host
            .catalog
            .commit(Txn::new().replace(&stored, &record).put(&id, &event))
            .await
        {
            // A conflict means that the archiver wrote first. The next supervision pass retries.
            Ok(_) | Err(CatalogError::Conflict { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// The record of the instance's continuous backup.
    pub(crate) fn backup(
        &self,
    ) -> Result<Option<StoredRecord<InstanceContinuousBackup>>, CatalogError> {
        self.host.catalog.view().read(&self.resource_id)
    }
}
