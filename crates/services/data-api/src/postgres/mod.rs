//! Sessions with PostgreSQL.

mod client;
mod metered;
mod values;

pub(crate) use client::connect;
