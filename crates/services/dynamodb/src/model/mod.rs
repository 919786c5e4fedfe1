//! DynamoDB's catalog records: tables and the placement of their partitions. Items are never there.

mod backup;
mod change_consumers;
mod contributor_insights;
mod deleted_table;
mod export_import;
mod global_settings;
mod global_table;
mod ids;
mod partition;
pub(crate) mod partition_spec_conversion;
mod replica_moves;
mod table;
mod typed_key_schema;

pub(crate) use backup::{ArchivedLogEnd, BackupChain, BaseBackup, DAY_MS, DAYS_MAX};
pub use backup::{
    BackupRestorePoint, BackupState, FailedRestore, NewTableDataSource, PostDisasterTableSettings,
    TableBackupKind, TableBackupRecord,
};
pub use change_consumers::{StreamImageSelection, TableChangeConsumers, TableStream};
pub use contributor_insights::{
    ContributorInsightsSetting, ContributorRankingKind, ContributorRule,
};
pub(crate) use deleted_table::{deleted_id, is_deleted, name_of};
pub(crate) use export_import::{
    ExportImportRecord, ExportImportResult, ExportOrImport, ExportSettings, ImportSettings,
    IncrementalExport, S3Location,
};
pub(crate) use global_settings::{ReadThroughputOverrides, ReplicaOverrides};
pub use global_table::GlobalTableMembersAndSettings;
pub use ids::{IndexNumber, PartitionNumber, TableNumber, TableNumberCounters};
pub use partition::{HashRange, PartitionRecord, PartitionState};
pub use replica_moves::{
    DataFolderId, DynamoDbNodeRecord, ReplicaMove, ReplicaMoveStage, ReplicaStartMode,
};
pub use table::{
    AttributeDefinition, GsiCatalogDefinition, IndexBackfillState, IndexStatus, KeyRole,
    KeySchemaEntry, LocalSecondaryIndexSpec, Projection, TableBillingMode, TableClass,
    TableOrIndexThroughput, TableRecord, TableStatus, TtlSetting, TtlStatus,
};
