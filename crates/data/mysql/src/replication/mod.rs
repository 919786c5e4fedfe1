//! A server that follows another one's binary log by GTID.

mod cascade_deletes;
mod mariadb;
mod mysql;
mod replica_control;
pub(crate) mod stop_point;

pub(crate) use cascade_deletes::pass_cascade;
pub(crate) use mysql::client_tls;
pub(crate) use mysql::{executed_by, transactions};
pub use replica_control::{
    FollowerSourceSettings, FollowerStatus, ReplicaThreadError, apply_received, apply_rest,
    delay_in_force, follow, follow_state, has_damaged_replication_files, keep_applying,
    reset_replication, resume_receiving, set_source,
};
pub(crate) use replica_control::{last_received, set_delay, text};
pub use stop_point::{ReplicateUntilRequest, StopPointOutcome};
