//! Operations about tables: they write intent to the catalog and read it back.
//!
//! The controller carries out what is written here. Must not know where partitions are.

mod backups;
mod contributors;
mod create;
mod delete;
mod describe;
mod dispatch;
mod information;
pub(super) mod kinesis;
mod policy;
mod read;
mod replicas;
mod request;
mod resource;
mod rules;
mod settle;
mod tags;
#[cfg(test)]
mod tests;
mod ttl;
mod update;

pub(crate) use describe::key_schema;
pub(crate) use dispatch::dispatch;
pub(super) use information::ACCOUNT_UNITS_MAX;
pub(super) use rules::TABLE_UNITS_MAX;
