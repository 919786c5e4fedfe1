//! Tests on real PostgreSQL servers under real supervisor processes. They share one binary, since each binary costs link time.

#![allow(clippy::unwrap_used)]

#[path = "../../../engines/tests/support/bed.rs"]
mod bed;
#[path = "../../../engines/tests/support/rotation.rs"]
mod rotation;
mod support;

mod checksums;
mod commit_guard;
mod guard;
mod master_user;
mod postgres_server;
mod replication;
