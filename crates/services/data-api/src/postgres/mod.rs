//! Sessions with PostgreSQL.

mod client;
mod metered_socket;
mod values;

pub(crate) use client::connect;
