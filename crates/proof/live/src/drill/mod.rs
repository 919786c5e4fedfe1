//! Drills against a live region of this machine: the API as any client uses it, faults through the control
//! socket.

mod aurora_adapter;
mod false_failover_fixture;
mod faults;
mod global_table;
mod machine_stress;
mod region_pair;
mod running_region;
mod table;
mod table_ledger;
mod temporary_region;

pub use aurora_adapter::AuroraDrillRegion;
pub use false_failover_fixture::FalseFailoverDrillSetup;
pub use faults::ZoneFaultInjector;
pub use global_table::LiveGlobalTable;
pub use machine_stress::BackgroundMachineLoad;
pub use region_pair::LiveRegionPair;
pub use running_region::InstanceDrillRegion;
pub use table::LiveTable;
pub use table_ledger::TableLedger;
pub use temporary_region::TemporaryRegion;
