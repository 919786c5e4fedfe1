//! A node's part in Aurora: keeps the segments that are placed on it, mounts volumes, runs the engines of members.
//!
//! Does not choose the writer: the catalog's record does, and the volume's segments fence all others.

mod assignment;
mod backup;
mod checkpoints;
mod crash;
mod demotion;
mod driver;
mod engine;
mod failing;
mod folder;
mod host;
mod lags;
mod layout;
mod member;
mod migration;
mod mount;
mod moving;
mod opened;
mod promotion;
mod reader;
mod replica;
mod run;
mod serverless;
mod slot;
mod steps;
mod storage;
mod succession;
mod transfer;
mod trial;
mod upgrade;
mod upgraded;
mod volumes;
mod writer;

pub use host::{AuroraConfig, AuroraHost};
pub use run::{run_agent, run_segments};
pub use transfer::move_manifest;
pub(crate) use transfer::parts_of;
