//! AWS FIS: experiments that break databases (`docs/design/services.md`).
//!
//! Owns templates, experiments and their verdicts. Must not know other services' records: it calls their APIs,
//! and asks a [`FaultInjector`] for what no API offers.

mod alarms;
mod api;
mod experiment;
mod offerings;

mod region;
mod run;

mod fault_injector;
mod targets;
mod template;
mod verdict;

pub use api::FisService;
pub use fault_injector::{
    FaultError, FaultInjector, ResourceObservation, ReversibleFault, SharedFaultClaim, TargetKind,
};
pub use region::FisRegionDependencies;
