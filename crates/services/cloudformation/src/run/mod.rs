//! The background job that runs a root stack's operation. All its state is in the catalog, so any gateway can resume it from any
//! point.

mod calls;
mod cleanup;
mod converge;
mod forwarded;
mod gate;
mod job;
mod nested;
mod own;
mod phases;
mod provider;
mod refresh;
mod restart;
