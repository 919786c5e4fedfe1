//! PostgreSQL as the engine of a DB instance.

mod aside;
mod checkpoints;
mod delay;
mod engine;
mod follower;
mod fresh;
mod installs;
mod leader;
mod logical_slots;
mod lost_pages;
mod mend;
mod replica_upgrade;
mod snapshot;
mod start;

pub(super) use engine::Postgres;
pub(super) use fresh::{Growing, Tries};
pub(super) use lost_pages::route as route_page_versions;
