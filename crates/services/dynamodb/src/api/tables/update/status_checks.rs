//! Checks whether a table's status, and those of its indexes, allow an `UpdateTable` request.

use crate::api::error::ApiError;
use crate::api::tables::update::UpdateTableContext;
use crate::model::{GsiCatalogDefinition, IndexStatus, TableRecord, TableStatus};

impl UpdateTableContext<'_> {
    /// Checks the request against the table's changes in progress.
    pub(super) fn check_state(&self, table: &TableRecord) -> Result<(), ApiError> {
        let name = self.name;
        match table.status {
            TableStatus::Creating => {
                return Err(ApiError::in_use(format_args!(
                    "Table is being created: {name}"
                )));
            }
            TableStatus::Deleting => {
                return Err(ApiError::in_use(format_args!(
                    "Table is being deleted: {name}"
                )));
            }
            TableStatus::Updating | TableStatus::Active => {}
        }
        self.one_index_at_a_time(table)?;
        self.check_updated_indexes_idle(table)?;
        let request = self.request;
        if request.provisioned.is_some() || request.billing.is_some() {
            self.check_indexes_idle(table)?;
            if table.status == TableStatus::Updating {
                return Err(ApiError::in_use(format_args!(
                    "Table IOPS are currently being updated. Table: {name}"
                )));
            }
        }
        if request.on_demand.is_some() {
            let creating = names_with(table, IndexStatus::Creating);
            if !creating.is_empty() {
                return Err(ApiError::in_use(format_args!(
                    "OnDemandThroughput cannot be updated while index creation is in progress for indexes: [{creating}]"
                )));
            }
        }
        if request.class.is_some() && table.status == TableStatus::Updating {
            return Err(ApiError::in_use(format_args!(
                "Table is being updated: {name}"
            )));
        }
        Ok(())
    }

    /// Checks that only one GSI is created or deleted at a time. A GSI that is still being backfilled may be deleted.
    fn one_index_at_a_time(&self, table: &TableRecord) -> Result<(), ApiError> {
        let updates = self.request.updates();
        let changes = |u: &&super::request::GlobalIndexUpdateRequest<'_>| u.update.is_none();
        let mut requested = updates.iter().filter(changes);
        let Some(first) = requested.next() else {
            return Ok(());
        };
        let other = |index: &GsiCatalogDefinition| match index.status {
            IndexStatus::Creating => first.delete.is_none() || index.name != first.name(),
            IndexStatus::Deleting => true,
            IndexStatus::Updating | IndexStatus::Active => false,
        };
        if requested.next().is_some() || table.global_indexes.iter().any(other) {
            return Err(ApiError::dynamodb(
                "LimitExceededException",
                "Subscriber limit exceeded: Only 1 online index can be created or deleted simultaneously per table",
            ));
        }
        Ok(())
    }

    /// Refuses to update an index that is being created, deleted or updated.
    fn check_updated_indexes_idle(&self, table: &TableRecord) -> Result<(), ApiError> {
        let updates = self.request.updates().iter();
        let names = updates.filter_map(|u| u.update.as_ref()?.name);
        for index in names.filter_map(|name| table.global_index(name)) {
            let word = match index.status {
                IndexStatus::Creating => "created",
                IndexStatus::Updating => "updated",
                IndexStatus::Deleting => "deleted",
                IndexStatus::Active => continue,
            };
            return Err(ApiError::in_use(format_args!(
                "Index is being {word}. Table: {} Index: {}",
                self.name, index.name
            )));
        }
        Ok(())
    }

    /// Refuses to change the table's throughput while indexes are being created or deleted.
    fn check_indexes_idle(&self, table: &TableRecord) -> Result<(), ApiError> {
        for (status, word) in [
            (IndexStatus::Creating, "created"),
            (IndexStatus::Deleting, "deleted"),
        ] {
            let names = names_with(table, status);
            if !names.is_empty() {
                return Err(ApiError::in_use(format_args!(
                    "Can't change table IOPS when an index is being {word}. Table: {} Indexes: [{names}]",
                    self.name
                )));
            }
        }
        Ok(())
    }
}

fn names_with(table: &TableRecord, status: IndexStatus) -> String {
    let with = table.global_indexes.iter().filter(|i| i.status == status);
    with.map(|i| i.name.as_str()).collect::<Vec<_>>().join(", ")
}
