//! Engines that the region's hosts can run, and the classes to run them on.

mod installed;
mod orderable;
mod versions;

pub(crate) use installed::AvailableEngines;
pub(crate) use orderable::describe as describe_orderable;
pub(crate) use versions::describe as describe_versions;
