//! Drills against a live region of this machine: the API as any client uses it, faults through the control
//! socket.

mod calm;
mod cluster;
mod faults;
mod global;
mod live;
mod noise;
mod own;
mod regions;
mod table;
mod table_ledger;

pub use calm::LiveResources;
pub use cluster::LiveCluster;
pub use faults::ZoneFaults;
pub use global::LiveGlobalTable;
pub use live::LiveRegion;
pub use noise::Noise;
pub use own::OwnRegion;
pub use regions::LiveRegions;
pub use table::LiveTable;
pub use table_ledger::TableLedger;
