//! `copies` and `scrub`: the operator's tools for the copies of a resource (`docs/how-to/disasters.md`).

mod change;
mod instance;
mod replicated;
mod resource;
mod show;
mod verify;

pub(crate) use show::copies;
pub(crate) use verify::scrub;
