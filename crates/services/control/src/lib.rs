//! Catalog, watches, leases, and the loops of controllers and agents.
//!
//! Owns the region's replicated state, and the leases that let nodes act on it. Must not know what any record means:
//! services own their record types and put them here as bytes.

mod catalog;
mod catalog_draft;
mod change_log;
mod config;
mod conflict_retry;
mod controller;
mod disk_rollback;
mod draining_nodes;
mod duplicate_node;
mod endpoint;
mod endpoint_address;
mod endpoint_host;
mod endpoint_name;
mod engine_polling;
mod error;
mod events;
mod exposure;
mod health;
mod heavy_work_queue;
mod leader_client;
mod lease;
mod member_driver;
mod memory_backend;
mod messages;
mod node_directory;
mod node_downtime;
mod node_exits;
mod node_record;
mod port_table;
mod recent_ports;
mod record;
mod recovery_hooks;
mod region_clock;
mod region_links;
mod remote_catalog;
mod replica;
mod roster;
mod secret;
mod sessions;
mod state_machine;
mod store;
mod table_cache;
mod txn;
mod view;
mod watchers;

pub use catalog::{BoxedFuture, Catalog, CatalogBackend};
pub use catalog_draft::CatalogWorkingCopy;
pub use change_log::ChangedKeys;
pub use config::LeaseConfig;
pub use conflict_retry::{ConflictAwareError, retry};
pub use controller::{Controller, PlannedCatalogChange, run_controller};
pub use disk_rollback::{
    DiskRollback, DiskRollbackDetector, RollbackCounter, RollbackCounterError,
};
pub use draining_nodes::DrainingNode;
pub use duplicate_node::has_duplicate;
pub use endpoint::{CacheClusterTopology, Endpoint, EndpointAllocator, EndpointProtocol};
pub use endpoint_address::EndpointAddress;
pub use endpoint_host::EndpointHostPolicy;
pub use endpoint_name::{
    NAME_DOMAINS, api_name, configuration_alias, endpoint_name, name_patterns,
};
pub use engine_polling::{PollingSchedule, keep_recording, next_tick};
pub use error::CatalogError;
pub use events::{TimestampedEvent, event_id, forget_old_events};
pub use exposure::{
    AddressChanges, ExposedEndpoint, ResourceNetworkExposure, ServiceWithEndpoints, readdress_table,
};
pub use health::NodeSelfCheck;
pub use heavy_work_queue::{HeavyWorkKind, HeavyWorkQueue, HeavyWorkTicket, QUEUED};
pub use lease::NodeLeaseHandle;
pub use member_driver::{MemberReconcileOutcome, ReconcilableMember, drive_all, register};
pub use messages::{NodeSession, NodeSessions, NodeStatusReports};
pub use node_directory::{DIRECTORY_ID, certificate_names, follow_directory, gateway_names};
pub use node_downtime::NodeDowntimes;
pub use node_exits::{NodeExitCallback, answers, refuses, serve_exit_watch, watch_exits};
pub use node_record::NodeRecord;
pub use port_table::{EndpointAddressTable, PortClaim};
pub use recent_ports::RecentEnginePorts;
pub use record::{Record, StoredRecord, key_of};
pub use recovery_hooks::{
    ArchivedBackup, AwaitedNodes, BackupDamage, BackupObjects, DamageRemedy, RecoveryHooks,
    ResourceRecoveryPlan, ResourceRestoreStage, is_object_of,
};
pub use region_clock::{keep_time, serve_clocks};
pub use region_links::{CrossRegionCaller, RegionLink, RegionLinkError};
pub use remote_catalog::RemoteCatalog;
pub use replica::CatalogReplica;
pub use roster::NodeRoster;
pub use secret::RegionSecret;
pub use sessions::SessionTable;
pub use store::{CatalogEntry, CatalogKeyValueMap, KeyChange, TxnOutcome};
pub use table_cache::DecodedTableCache;
pub use txn::Txn;
pub use view::View;
