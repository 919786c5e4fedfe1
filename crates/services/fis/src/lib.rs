//! AWS FIS: experiments that break databases (`docs/design/services.md`).
//!
//! Owns templates, experiments and their verdicts. Must not know other services' records: it calls their APIs,
//! and asks a [`World`] for what no API offers.

mod alarms;
mod api;
mod experiment;
mod offerings;

mod region;
mod run;

mod targets;
mod template;
mod verdict;
mod world;

pub use api::FisService;
pub use region::FisRegion;
pub use world::{Fault, FaultError, Hold, Kind, Observation, World};
