//! The parameters of RDS's requests: a table for each kind of resource. `quorate_wire::members` explains the rows.

mod clusters;
mod instances;
mod other_resources;
mod shared;

pub use clusters::{AURORA_CLUSTERS, AURORA_INSTANCES, MULTI_AZ_CLUSTERS};
pub use instances::INSTANCES;
pub use other_resources::OTHERS;
