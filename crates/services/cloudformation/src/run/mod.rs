//! The background job that runs a root stack's operation. All its state is in the catalog, so any gateway can resume it from any
//! point.

mod cleanup;
mod converge_resource;
mod deletion_checks;
mod deploy;
mod dynamic_references;
mod external_resources;
mod job;
mod native_resources;
mod nested;
mod provider;
mod restart_database;
mod stack_status_transitions;
