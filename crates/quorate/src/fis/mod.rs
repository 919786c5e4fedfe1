//! What AWS FIS needs of a region beyond the APIs: lasting faults, and looks from inside (`docs/design/fis.md`).

mod cuts;
mod outage;
mod power_switch;
mod sights;
mod world;

pub(crate) use power_switch::follow_outages;
pub(crate) use world::fis_service;
