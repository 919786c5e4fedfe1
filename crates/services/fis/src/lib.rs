//! AWS FIS: experiments that break databases, with the CloudWatch alarms that stop them (`docs/design/fis.md`).
//!
//! Owns templates, experiments, their verdicts, and alarms. Must not know other services' records: it calls their APIs,
//! and asks a [`World`] for what no API offers.

mod alarms;
mod api;
mod catalogue;
mod experiment;
mod refusal;
mod region;
mod run;
mod tags;
mod targets;
mod template;
mod verdict;
mod world;

pub use alarms::AlarmService;
pub use api::FisService;
pub use region::FisRegion;
pub use world::{Fault, Hold, Kind, Metric, Sight, Trouble, World};
