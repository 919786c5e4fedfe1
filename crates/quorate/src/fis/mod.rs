//! Support for AWS FIS beyond the APIs: lasting faults, and observations of a region's internal state (`docs/design/services.md`).

mod cache_outage;
mod fault_injector;
mod observations;
mod outage_executor;
mod region_link_cuts;

pub(crate) use fault_injector::fis_service;
pub(crate) use outage_executor::follow_outages;
