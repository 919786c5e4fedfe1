//! The job of a root stack. It keeps no state but in the catalog, so any gateway can go on from any point.

mod cleanup;
mod converge;
mod forwarded;
mod job;
mod nested;
mod own;
mod phases;
mod provider;
