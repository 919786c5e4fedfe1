//! The background job that runs a root stack's operation. All its state is in the catalog, so any gateway can resume it from any
//! point.

mod converge_resource;
mod deploy;
mod dynamic_references;
mod external_resources;
mod job;
mod nested;
mod provider;
mod resource_deletion;
mod resource_deletion_approval;
mod restart_database;
mod stack_status_transitions;
mod supported_resource_provider;
