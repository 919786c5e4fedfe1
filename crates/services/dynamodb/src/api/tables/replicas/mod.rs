//! The API of global tables, version 2019.11.21.

mod change;
mod describe;
mod legacy;
mod request;

pub(super) use change::{check_deletion, check_settings, update};
pub(super) use describe::describe;
pub(super) use legacy::answer_legacy;
pub(super) use request::ReplicaUpdatesRequest;
