//! A server that follows another one's binary log by GTID.

mod cascades;
mod follower;
mod mariadb;
mod mysql;

pub(super) use cascades::pass_cascade;
pub use follower::{
    FollowState, Source, Trouble, apply_received, apply_rest, follow, follow_state, keep_applying,
    resume_receiving, stand_alone,
};
pub(super) use follower::{set_delay, text};
pub(super) use mariadb::sequence;
pub(super) use mysql::{executed_by, transactions};
