//! Catalog, watches, leases, and the loops of controllers and agents.
//!
//! Owns the region's replicated state, and the leases that let nodes act on it. Must not know what any record means:
//! services own their record types and put them here as bytes.

mod catalog;
mod catalog_draft;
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
mod key_value_map;
mod leader_client;
mod lease;
mod member_reconcile_loop;
mod memory_backend;
mod messages;
mod network_exposure;
mod node_directory;
mod node_downtime;
mod node_exit_detection;
mod node_record;
mod node_self_check;
mod node_sessions;
mod node_work_queue;
mod recent_engine_ports;
mod recently_changed_keys;
mod record;
mod recovery_hooks;
mod region_clock;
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
mod watched_view;
mod watchers;

pub use catalog::{BoxedFuture, Catalog, CatalogBackend};
pub use catalog_draft::CatalogWorkingCopy;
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
pub use engine_polling::{AgentPollingCoordinator, keep_recording, next_tick};
pub use error::CatalogError;
pub use event_retention::{TimestampedEvent, event_id, forget_old_events};
pub use key_value_map::{CatalogEntry, CatalogKeyValueMap, KeyChange, TxnOutcome};
pub use lease::NodeLeaseHandle;
pub use member_reconcile_loop::{MemberReconcileOutcome, ReconcilableMember, drive_all, register};
pub use messages::{NodeSessionStatus, NodeSessions, NodeStatusReports};
pub use network_exposure::{
    EndpointAddressRemapping, EndpointOwningService, EndpointWithServingNodes,
    ResourceNetworkExposure, readdress_table,
};
pub use node_directory::{DIRECTORY_ID, certificate_names, follow_directory, gateway_names};
pub use node_downtime::NodeDownSinceTimes;
pub use node_exit_detection::{PeerExitObserver, answers, refuses, serve_exit_watch, watch_exits};
pub use node_record::NodeRecord;
pub use node_self_check::NodeSelfCheck;
pub use node_sessions::SessionTable;
pub use node_work_queue::{HeavyWorkKind, HeavyWorkQueue, HeavyWorkTicket, QUEUED};
pub use recent_engine_ports::RecentEnginePorts;
pub use recently_changed_keys::ChangedKeys;
pub use record::{Record, StoredRecord, key_of};
pub use recovery_hooks::{
    ArchivedResourceBackup, BackupDamage, BackupObjects, DamageRemedy, NodesAwaitedAfterRestore,
    RecoveryHooks, ResourceRecoveryPlan, ResourceRestoreStage, is_object_of,
};
pub use region_clock::{keep_time, serve_clocks};
pub use region_link_rpc::{CrossRegionCaller, RegionLink, RegionLinkError};
pub use region_secret::RegionSecret;
pub use remote_catalog::RemoteCatalog;
pub use replica::CatalogReplica;
pub use reported_hostname::EndpointHostPolicy;
pub use roster::NodeRoster;
pub use table_cache::DecodedTableCache;
pub use timing_config::LeaseConfig;
pub use txn::Txn;
pub use watched_view::View;
