//! `connect`: opens the engine's own client on a resource.

mod client;
mod target;

pub(crate) use client::connect;
