//! Hosts, DB instances and controller snapshots for tests, here and in the crates above.

use std::collections::BTreeMap;

use quorate_base::{AccountId, Epoch, UnixMillis};
use quorate_control::{Catalog, EngineReportsByKey, NodeRoster, NodeSessionStatus, NodeSessions};

use crate::clusters::fixture::node;
use crate::controller::{ControllerConfig, ControllerInputs};
use crate::decide::storage::StorageAutoscalingTiming;
use crate::events::RegionAccount;
use crate::model::{
    HostEngineList, InstalledEngineVersion, Instance, InstanceMember, InstanceMemberLifecycle,
    InstanceStatus,
};

/// A host with these versions of PostgreSQL.
#[must_use]
pub fn host(versions: &[&str]) -> HostEngineList {
    let engine = |version: &&str| InstalledEngineVersion {
        engine: String::from("postgres"),
        version: (*version).to_owned(),
    };
    HostEngineList {
        engines: versions.iter().map(engine).collect(),
        volumes_refused: None,
        knows_serverless: true,
        knows_migrations: true,
        knows_switchovers: true,
        reads_packs: true,
        prepares_snapshots: true,
        describes_engines: true,
        missing_libraries: BTreeMap::new(),
        without_tokens: BTreeMap::new(),
        without_aurora_tables: BTreeMap::new(),
    }
}

/// Updates a new instance's record as the controller and the agents would, so that it is available with its primary in zone `a`.
pub fn make_available(instance: &mut Instance) {
    instance.status = InstanceStatus::Available;
    instance.topology.serving = Some(Epoch::FIRST);
    instance.topology.primary = Some(node('a'));
    let zones = if instance.settings.multi_az {
        "ab"
    } else {
        "a"
    };
    for zone in zones.chars() {
        let member = InstanceMember {
            behind: None,
            state: InstanceMemberLifecycle::Running,
            address: None,
            incarnation: 0,
            since: UnixMillis(0),
        };
        instance.topology.members.insert(node(zone), member);
    }
}

/// The session of a zone's node, which is alive and has reported nothing.
#[must_use]
pub fn live_session(zone: char) -> NodeSessionStatus {
    NodeSessionStatus {
        node: node(zone),
        alive: true,
        ended_ms: None,
        silent_ms: Some(0),
        observed: EngineReportsByKey::default(),
    }
}

/// The controller's snapshot of a region with these sessions.
///
/// # Panics
/// If the catalog has a malformed record.
#[must_use]
pub fn poll_catalog(catalog: &Catalog, sessions: Vec<NodeSessionStatus>) -> ControllerInputs {
    let config = ControllerConfig {
        owner: RegionAccount {
            region: "us-east-1".parse().expect("it names a region"),
            account: AccountId::default(),
        },
        standby_replace_after_ms: 60_000,
        backup_trial_every_ms: 86_400_000,
        storage_gib_bytes: 1 << 30,
        storage_growth: StorageAutoscalingTiming::default(),
    };
    let sessions = NodeSessions {
        leader: node('a'),
        term: 1,
        sessions,
    };
    let view = catalog.view();
    let roster =
        NodeRoster::new(view, sessions, BTreeMap::new()).expect("the records are well formed");
    ControllerInputs::poll(view, roster, &config).expect("the records are well formed")
}
