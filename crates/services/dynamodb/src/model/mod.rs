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
pub(crate) mod partition_spec;
mod replica_moves;
mod schema;
mod table;

pub(crate) use backup::{ArchivedLogEnd, BackupChain, BaseBackup, DAY_MS, DAYS_MAX};
pub use backup::{
    Backup, BackupKind, BackupPoint, BackupState, FailedRestore, InitialItemsSource,
    SettingsToReenable,
};
pub use change_consumers::{StreamView, TableChangeConsumers, TableStream};
pub use contributor_insights::{ContributorInsights, ContributorRanking, ContributorRule};
pub(crate) use deleted_table::{deleted_id, is_deleted, name_of};
pub(crate) use export_import::{
    Export, ExportImportJob, ExportImportTotals, ExportOrImport, Import, IncrementalExport,
    S3Location,
};
pub(crate) use global_settings::{ReadThroughputOverrides, ReplicaOverrides};
pub use global_table::GlobalTableState;
pub use ids::{IdCounter, IndexNumber, PartitionNumber, TableNumber};
pub use partition::{HashRange, PartitionRecord, PartitionState};
pub use replica_moves::{DataFolderId, NodeDataFolder, ReplicaMove, ReplicaMoveStage, ReplicaRole};
pub use table::{
    AttributeDefinition, Billing, GlobalIndex, IndexBackfillMethod, IndexStatus, KeyElement,
    KeyRole, LocalIndex, Projection, TableClass, TableRecord, TableStatus, Throughput, TimeToLive,
    TtlStatus,
};
