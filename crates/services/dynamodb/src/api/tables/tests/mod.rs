//! Table operations through the service, on a catalog in memory.

mod arbitrary_bodies;
mod create;
mod fixture;
mod lifecycle;
mod tags_policies_limits;
mod ttl;
mod update;
