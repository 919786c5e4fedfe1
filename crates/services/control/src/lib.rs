//! Catalog, watches, leases, and the loops of controllers and agents.
//!
//! Owns the region's replicated state, and the leases that let nodes act on it. Must not know what any record means:
//! services own their record types and put them here as bytes.

mod absence;
mod attempts;
mod catalog;
mod change_log;
mod clock;
mod config;
mod controller;
mod deaths;
mod directory;
mod disk_stamp;
mod draft;
mod driver;
mod endpoint;
mod endpoint_address;
mod endpoint_host;
mod endpoint_name;
mod error;
mod events;
mod exposure;
mod health;
mod leader;
mod lease;
mod leaving;
mod links;
mod machine;
mod memory;
mod messages;
mod mirror;
mod node_record;
mod polling;
mod port_table;
mod recent_ports;
mod record;
mod recovery;
mod remote;
mod replica;
mod roster;
mod secret;
mod sessions;
mod store;
mod turns;
mod twin;
mod txn;
mod view;
mod watchers;

pub use absence::Absence;
pub use attempts::{Contested, retry};
pub use catalog::{Backend, Boxed, Catalog};
pub use change_log::ChangedKeys;
pub use clock::{keep_time, serve_clocks};
pub use config::LeaseConfig;
pub use controller::{Controller, Plan, run_controller};
pub use deaths::{OnEnd, answers, refuses, stay, watch_deaths};
pub use directory::{DIRECTORY_ID, certificate_names, follow_directory, gateway_names};
pub use disk_stamp::{DiskStamp, DiskStamper, Rollback, StampError};
pub use draft::Draft;
pub use driver::{Driven, Progress, drive_all, register};
pub use endpoint::{ClusterConfiguration, Endpoint, EndpointPorts, EndpointProtocol};
pub use endpoint_address::EndpointAddress;
pub use endpoint_host::EndpointHost;
pub use endpoint_name::{
    NAME_DOMAINS, api_name, configuration_alias, endpoint_name, name_patterns,
};
pub use error::CatalogError;
pub use events::{Dated, event_id, forget_old_events};
pub use exposure::{AddressChanges, ExposedEndpoint, ExposingService, Exposure, readdress_table};
pub use health::HealthCheck;
pub use lease::Lease;
pub use leaving::Leaving;
pub use links::{Link, LinkError, Links};
pub use messages::{Observations, Session, Sessions};
pub use mirror::Mirror;
pub use node_record::NodeRecord;
pub use polling::{Polling, keep_recording, next_tick};
pub use port_table::{PortClaim, PortTable};
pub use recent_ports::RecentPorts;
pub use record::{Record, Stored, key_of};
pub use recovery::{
    Archived, AwaitedNodes, BackupDamage, DamageRemedy, Objects, Recoverable, RecoveryPlan,
    RestoreProgress, is_object_of,
};
pub use remote::Remote;
pub use replica::Replica;
pub use roster::Roster;
pub use secret::RegionSecret;
pub use sessions::SessionTable;
pub use store::{Change, Entry, Outcome, Store};
pub use turns::{QUEUED, Turn, Turns, Work};
pub use twin::has_twin;
pub use txn::Txn;
pub use view::View;
