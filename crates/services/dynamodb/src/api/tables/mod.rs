//! Operations about tables: they write intent to the catalog and read it back.
//!
//! The controller carries out what is written here. Must not know where partitions are.

mod backups;
mod contributor_insights;
mod create;
mod delete;
mod describe;
mod describe_and_list;
mod dispatch;
pub(super) mod kinesis;
mod limits_and_endpoints;
mod policy;
mod replicas;
mod request;
mod resource_arn;
mod tags;
mod test_mode_wait;
#[cfg(test)]
mod tests;
mod ttl;
mod update;
mod validation;

pub(crate) use describe::key_schema;
pub(crate) use dispatch::dispatch;
pub(super) use limits_and_endpoints::ACCOUNT_UNITS_MAX;
pub(super) use validation::TABLE_UNITS_MAX;
