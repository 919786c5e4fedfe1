//! Serverless caches and their snapshots. Their records are those of other caches, with `CacheSettings::serverless`.

mod create;
mod lifecycle;
mod request;
mod snapshots;
mod xml;

pub(crate) use create::create;
pub(crate) use lifecycle::{delete, describe, modify};
pub(crate) use snapshots::{
    copy_snapshot, create_snapshot, delete_snapshot, describe_snapshots, export_snapshot,
};
