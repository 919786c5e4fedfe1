//! Drills against a live region of this machine: the API as any client uses it, faults through the control
//! socket.

mod aurora_cluster;
mod background_load;
mod false_failover;
mod faults;
mod global_table;
mod region_pair;
mod running_region;
mod table;
mod table_ledger;
mod temporary_region;

pub use aurora_cluster::AuroraDrillRegion;
pub use background_load::BackgroundLoad;
pub use false_failover::FalseFailoverFixture;
pub use faults::ZoneFaultInjector;
pub use global_table::LiveGlobalTable;
pub use region_pair::LiveRegionPair;
pub use running_region::InstanceDrillRegion;
pub use table::LiveTable;
pub use table_ledger::TableLedger;
pub use temporary_region::TemporaryRegion;
