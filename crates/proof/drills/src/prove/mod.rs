//! `quorate prove`: one probe for every service, the evaluation of what it measured, and the table.
//!
//! Owns the scenarios (the report's rows), their guarantees, and the steps of a fault trial. Must not know how a resource is made
//! or broken.

mod guarantees;
mod html;
mod probe;
mod report;
mod scenario;
mod scenario_checker;
mod trial;

pub use guarantees::{AllowedDataLoss, ServiceGuarantees, WriteAvailabilityDuringFault};
pub use probe::IndependentWriteUnit;
pub use report::{COLUMNS, ProveResults, ScenarioMeasurements, ScenarioReport, ScenarioVerdict};
pub use scenario::ProveScenario;
pub use trial::RunningFaultTrial;
