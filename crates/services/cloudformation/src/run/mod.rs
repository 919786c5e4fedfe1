//! The background job that runs a root stack's operation. All its state is in the catalog, so any gateway can resume it from any
//! point.

mod apply_settings;
mod cleanup;
mod deletion_checks;
mod deploy;
mod forwarded;
mod job;
mod native_resources;
mod nested;
mod phases;
mod provider;
mod refresh_references;
mod restart_database;
