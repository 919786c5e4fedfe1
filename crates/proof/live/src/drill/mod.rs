//! Drills against a live region of this machine: the API as any client uses it, faults through the control
//! socket.

mod aurora_adapter;
mod background_machine_load;
mod false_failover_fixture;
mod faults;
mod global_table;
mod live_table_client;
mod region_loss_setup;
mod running_region;
mod table_ledger;
mod temporary_region;

pub use aurora_adapter::AuroraDrillRegion;
pub use background_machine_load::BackgroundMachineLoad;
pub use false_failover_fixture::FalseFailoverDrillSetup;
pub use faults::ZoneFaultInjector;
pub use global_table::LiveGlobalTable;
pub use live_table_client::LiveTable;
pub use region_loss_setup::RegionLossDrillPair;
pub use running_region::InstanceDrillRegion;
pub use table_ledger::TableLedger;
pub use temporary_region::TemporaryRegion;
