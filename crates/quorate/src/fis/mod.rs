//! Support for AWS FIS beyond the APIs: lasting faults, and observations of a region's internal state (`docs/design/services.md`).

mod cuts;
mod outage;
mod power_switch;
mod sights;
mod world;

pub(crate) use power_switch::follow_outages;
pub(crate) use world::fis_service;
