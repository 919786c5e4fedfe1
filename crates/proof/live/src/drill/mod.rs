//! Drills against a live region of this machine: the API as any client uses it, faults through the control
//! socket.

mod background_load;
mod cluster;
mod false_failover;
mod faults;
mod global;
mod region_pair;
mod running_region;
mod table;
mod table_ledger;
mod temporary_region;

pub use background_load::BackgroundLoad;
pub use cluster::LiveCluster;
pub use false_failover::LiveResources;
pub use faults::ZoneFaults;
pub use global::LiveGlobalTable;
pub use region_pair::LiveRegionPair;
pub use running_region::LiveRegion;
pub use table::LiveTable;
pub use table_ledger::TableLedger;
pub use temporary_region::TemporaryRegion;
