//! Sessions with MySQL and MariaDB.

mod client;
mod values;

pub(crate) use client::connect;
