//! Table operations through the service, on a catalog in memory.

mod arbitrary_bodies;
mod create;
mod fixture;
mod lifecycle;
mod resources;
mod ttl;
mod update;
