//! `copies` and `scrub`: the operator's tools for the copies of a DB instance (`docs/how-to/disasters.md`).

mod change;
mod instance;
mod show;
mod verify;

pub(crate) use show::copies;
pub(crate) use verify::scrub;
