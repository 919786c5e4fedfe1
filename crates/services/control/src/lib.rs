//! Catalog, watches, leases, and the loops of controllers and agents.
//!
//! Owns the region's replicated state, and the leases that let nodes act on it. Must not know what any record means:
//! services own their record types and put them here as bytes.

mod catalog;
mod catalog_working_copy;
mod conflict_retry;
mod controller;
mod disk_rollback;
mod draining_nodes;
mod duplicate_node;
mod endpoint;
mod endpoint_address;
mod endpoint_address_allocation;
mod endpoint_name;
mod engine_polling;
mod error;
mod event_retention;
mod firewall_engine_ports;
mod key_value_map;
mod leader_client;
mod local_catalog_copy;
mod majority_clock_sync;
mod member_reconcile_loop;
mod memory_backend;
mod messages;
mod network_exposure;
mod node_directory;
mod node_downtime;
mod node_exit_detection;
mod node_lease;
mod node_record;
mod node_self_check;
mod node_sessions;
mod node_work_queue;
mod recently_changed_keys;
mod record;
mod recovery_hooks;
mod region_link_rpc;
mod region_secret;
mod remote_catalog;
mod replica;
mod reported_hostname;
mod roster;
mod state_machine;
mod table_cache;
mod timing_config;
mod txn;
mod watchers;

pub use catalog::{BoxedFuture, Catalog, CatalogBackend};
pub use catalog_working_copy::CatalogRewriteDraft;
pub use conflict_retry::{ConflictAwareError, retry};
pub use controller::{Controller, PlannedCatalogChange, run_controller};
pub use disk_rollback::{
    DiskRollback, DiskRollbackCounter, DiskRollbackDetector, RollbackCounterError,
};
pub use draining_nodes::DrainingNode;
pub use duplicate_node::has_duplicate;
pub use endpoint::{CacheDiscoveryNodeList, Endpoint, EndpointAllocator, RelayedProtocol};
pub use endpoint_address::EndpointAddress;
pub use endpoint_address_allocation::{EndpointAddressTable, PortClaim};
pub use endpoint_name::{
    NAME_DOMAINS, api_name, configuration_alias, endpoint_name, name_patterns,
};
pub use engine_polling::{EnginePollPacer, keep_recording, next_tick};
pub use error::CatalogError;
pub use event_retention::{ExpiringEventRecord, event_id, forget_old_events};
pub use firewall_engine_ports::EngineAddressesForFirewall;
pub use key_value_map::{CatalogEntry, CatalogKeyValueMap, KeyChange, TxnOutcome};
pub use local_catalog_copy::View;
pub use majority_clock_sync::{keep_time, serve_clocks};
pub use member_reconcile_loop::{
    DatabaseMemberReconcileOutcome, ReconcilableMember, drive_all, register,
};
pub use messages::{EngineReportsByKey, NodeSessionStatus, NodeSessions};
pub use network_exposure::{
    EndpointAddressRemapping, EndpointWithServingNodes, ResourceNetworkExposure,
    ServiceEndpointSource, readdress_table,
};
pub use node_directory::{DIRECTORY_ID, certificate_names, follow_directory, gateway_names};
pub use node_downtime::NodeDownSinceTimes;
pub use node_exit_detection::{
    NodeProcessExitCallback, answers, refuses, serve_exit_watch, watch_exits,
};
pub use node_lease::NodeLeaseHandle;
pub use node_record::NodeRecord;
pub use node_self_check::NodeHealthChecker;
pub use node_sessions::NodeSessionTable;
pub use node_work_queue::{HeavyWorkKind, HeavyWorkQueue, HeavyWorkTicket, QUEUED};
pub use recently_changed_keys::ChangedKeys;
pub use record::{Record, StoredRecord, key_of};
pub use recovery_hooks::{
    BackupDamage, DamagedBackupRemedy, NodesAwaitedAfterRestore, ObjectsNeededForRestore,
    RecoveryHooks, ResourceRecoveryPlan, ResourceRestoreStage, RestorableBackupSummary,
    is_object_of,
};
pub use region_link_rpc::{CrossRegionCaller, RegionLink, RegionLinkError};
pub use region_secret::NamedRegionSecret;
pub use remote_catalog::RemoteCatalog;
pub use replica::CatalogReplica;
pub use reported_hostname::EndpointHostPolicy;
pub use roster::NodeRoster;
pub use table_cache::DecodedTableCache;
pub use timing_config::LeaseConfig;
pub use txn::Txn;
