//! Drills against a live region of this machine: the API as any client uses it, faults through the control
//! socket.

mod calm;
mod faults;
mod global;
mod live;
mod noise;
mod own;
mod table;
mod table_ledger;

pub(crate) use calm::LiveResources;
pub(crate) use faults::ZoneFaults;
pub(crate) use global::LiveGlobalTable;
pub(crate) use live::LiveRegion;
pub(crate) use noise::Noise;
pub(crate) use own::OwnRegion;
pub(crate) use table::LiveTable;
pub(crate) use table_ledger::TableLedger;
