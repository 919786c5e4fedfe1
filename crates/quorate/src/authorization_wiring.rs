//! Authorization and the audit trail, wired into gateways and nodes.

use std::sync::Arc;

use quorate_base::RegionName;
use quorate_control::Catalog;
use quorate_iam::{Authorizer, IamService, PolicyEnforcementMode, StsService};
use quorate_installation::config::InstallationConfig;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_wire::service::AwsService;

pub(crate) fn gate(
    regions: Vec<(RegionName, Catalog)>,
    config: &InstallationConfig,
) -> Arc<Authorizer> {
    let owners =
        Arc::new(crate::resource_authorization_lookup::AuthorizationResourceLookup::new(&regions));
    Authorizer::start(
        regions,
        config.policies.unwrap_or(PolicyEnforcementMode::Enforce),
        config.audit_data_events,
        Some(owners),
    )
}

/// Adds IAM, STS and CloudTrail to a gateway's services, and returns the gate that authorizes every call.
pub(crate) fn add_services(
    services: &mut Vec<Arc<dyn AwsService>>,
    regions: &[GatewayInternalRpcClients],
    config: &InstallationConfig,
) -> Arc<Authorizer> {
    let is_for_tests = config.is_for_tests;
    if !is_for_tests
        && matches!(
            config.policies,
            Some(PolicyEnforcementMode::Log | PolicyEnforcementMode::Off)
        )
    {
        tracing::warn!("the setting `policies` is not \"enforce\", so every key may do everything");
    }
    let gate = gate(
        regions
            .iter()
            .map(|region| (region.name().clone(), region.remote.catalog()))
            .collect(),
        config,
    );
    let directory = gate.directory.clone();
    services.push(
        IamService {
            directory: directory.clone(),
            is_preferred: config.own_iam,
            is_for_tests,
        }
        .into_service(),
    );
    services.push(
        StsService {
            directory,
            is_for_tests,
        }
        .into_service(),
    );
    services.push(gate.trail.clone().into_service());
    gate
}
