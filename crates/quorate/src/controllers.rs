//! Builds the services' controllers, the loops that decide placement and failover, on a voter of the catalog.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use quorate_archive::Archive;
use quorate_aurora::{AuroraController, AuroraControllerConfig};
use quorate_control::{CatalogReplica, forget_old_events, run_controller};
use quorate_dynamodb::controller::TableController;
use quorate_dynamodb::global_tables::run_gossip;
use quorate_dynamodb::host::PartitionHost;
use quorate_elasticache::controller::CacheController;
use quorate_installation::config::InstallationConfig;
use quorate_installation::network_settings::EXPOSING_SERVICES;
use quorate_network::FloatingAddressController;
use quorate_rds::controller::DbInstanceController;
use quorate_rds::decide::storage::StorageAutoscalingTiming;
use quorate_rds::events::RegionAccount;
use quorate_rds::master_secret_owners::MasterSecretOwners;
use quorate_secrets::SecretsController;

/// The controllers of all services: each decides while this node's voter leads the catalog.
pub(crate) fn spawn_controllers(
    replica: &Arc<CatalogReplica>,
    dynamodb: &PartitionHost,
    config: &InstallationConfig,
    owner: RegionAccount,
    archive: Option<Archive>,
) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    tasks.spawn(quorate_recovery::await_nodes(replica.catalog()));
    let tables = TableController::new(quorate_dynamodb::controller::ControllerConfig {
        replace_after: Duration::from_millis(config.dynamodb_replace_after_ms),
        stream_retention_ms: config.dynamodb_stream_retention_ms,
    });
    tasks.spawn(replica.clone().monitor_sessions());
    tasks.spawn(run_controller(replica.clone(), tables));
    let network = FloatingAddressController::new(EXPOSING_SERVICES);
    tasks.spawn(run_controller(replica.clone(), network));
    let base_every = Duration::from_millis(config.dynamodb_backup_every_ms);
    let site = dynamodb.backup_context(archive.clone(), base_every);
    tasks.spawn(quorate_dynamodb::backups::run_backups(
        replica.clone(),
        site,
    ));
    tasks.spawn(forget_old_events::<quorate_dynamodb::model::FailedRestore>(
        replica.clone(),
    ));
    tasks.spawn(run_gossip(replica.clone(), dynamodb.region()));
    let databases = quorate_rds::controller::ControllerConfig {
        owner: owner.clone(),
        standby_replace_after_ms: config.standby_replace_after_ms,
        backup_trial_every_ms: config.backup_trial_every_ms,
        storage_gib_bytes: config.storage_gib_bytes,
        storage_growth: StorageAutoscalingTiming {
            after_ms: config.storage_growth_after_ms,
            apart_ms: config.storage_growth_apart_ms,
        },
    };
    let aurora = AuroraControllerConfig {
        backs_up: config.aurora_backup_every_ms > 0,
        ..AuroraControllerConfig::new(config.aurora_replace_after_ms, config.aurora_group_bytes)
    };
    let clusters = AuroraController::new(databases.clone(), aurora);
    tasks.spawn(run_controller(replica.clone(), clusters));
    tasks.spawn(run_controller(
        replica.clone(),
        DbInstanceController::new(databases),
    ));
    tasks.spawn(run_controller(
        replica.clone(),
        SecretsController(&MasterSecretOwners),
    ));
    tasks.spawn(run_controller(replica.clone(), quorate_kms::KeyController));
    let deployments = quorate_rds::blue_green::BlueGreenController::new(owner.clone());
    tasks.spawn(run_controller(replica.clone(), deployments));
    let globals = quorate_rds::global::GlobalClusterController::new(owner.clone());
    tasks.spawn(run_controller(replica.clone(), globals));
    let locks = quorate_rds::controller::KmsKeyLockController(owner.clone());
    tasks.spawn(run_controller(replica.clone(), locks));
    tasks.spawn(forget_old_events::<quorate_rds::model::Event>(
        replica.clone(),
    ));
    let caches = CacheController::new(quorate_elasticache::controller::ControllerConfig {
        replace_after_ms: config.cache_replace_after_ms,
        endpoint_address: config.endpoint_address,
        delegated_region: config.delegated_dns_port.map(|_| owner.region.clone()),
    });
    tasks.spawn(run_controller(replica.clone(), caches));
    tasks.spawn(forget_old_events::<quorate_elasticache::model::Event>(
        replica.clone(),
    ));
    tasks.spawn(quorate_aurora::run_snapshot_upkeep(
        replica.clone(),
        archive.clone(),
        owner.clone(),
    ));
    tasks.spawn(quorate_rds::controller::run_snapshot_upkeep(
        replica.clone(),
        archive.clone(),
        owner,
    ));
    tasks.spawn(quorate_elasticache::controller::run_snapshot_upkeep(
        replica.clone(),
        archive,
    ));
    tasks
}
