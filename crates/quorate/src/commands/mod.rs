//! One function for each command of the command line.

mod backups;
mod console;
mod dns;
mod doctor;
mod drill;
mod engine;
mod env;
mod keys;
mod link;
mod logs;
mod manual;
mod region;
mod sentinels;
mod serve;
mod status;
mod volume;
mod wait;
mod zone;

pub(crate) use backups::show_backups;
pub(crate) use console::console;
pub(crate) use dns::dns;
pub(crate) use doctor::{doctor, greet};
pub(crate) use drill::drill;
pub(crate) use engine::engine;
pub(crate) use env::{ca, env};
pub(crate) use keys::keys;
pub(crate) use link::link;
pub(crate) use logs::logs;
pub(crate) use manual::{completions, manual};
pub(crate) use region::region;
pub(crate) use sentinels::show_sentinels;
pub(crate) use serve::{gateway, node, up};
pub(crate) use status::show_status;
pub(crate) use volume::volume;
pub(crate) use wait::wait;
pub(crate) use zone::zone;
