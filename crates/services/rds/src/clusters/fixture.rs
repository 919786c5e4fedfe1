//! Clusters for tests, here and in the crates above: members `m1`, `m2`, … one in each zone, `m1` the writer.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use quorate_base::{Epoch, NodeId, UnixMillis};

use crate::clusters::model::{
    Cluster, ClusterEndpoints, ClusterMember, ClusterSettings, ClusterStatus,
    ClusterUpgradeHistory, MemberDeletionIntent, PendingClusterChanges, PendingMemberChanges,
};
use crate::model::ClientAccessLevel;
use crate::model::{
    DesiredInstanceState, EngineParameterStatus, InstanceMemberLifecycle, InstanceStatus,
    PasswordVerifier, StoredOptions,
};

/// The creation time of all fixtures.
pub const NOW: UnixMillis = UnixMillis(1_700_000_000_000);

/// The node of a zone.
///
/// # Panics
/// Where no zone has this letter.
#[must_use]
pub fn node(letter: char) -> NodeId {
    let node = format!("us-east-1{letter}-1").parse();
    node.expect("a letter names a zone")
}

/// Where the engine of a member listens.
#[must_use]
pub fn address(number: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 20_000 + number))
}

/// A member that runs at epoch 3 on a node, at an address and an endpoint port made of its number.
#[must_use]
pub fn member(number: u16, node: NodeId) -> ClusterMember {
    ClusterMember {
        resource_id: format!("db-MEMBER{number}"),
        created_at: NOW,
        class: "db.r6g.large".into(),
        promotion_tier: 1,
        zone: None,
        parameter_group: "default.aurora-postgresql15".into(),
        maintenance_window: "sun:05:00-sun:05:30".into(),
        auto_minor_version_upgrade: true,
        publicly_accessible: false,
        copy_tags_to_snapshot: false,
        pending: PendingMemberChanges::default(),
        desired: MemberDeletionIntent::Running,
        order: None,
        status: InstanceStatus::Available,
        node: Some(node),
        state: InstanceMemberLifecycle::Running,
        address: Some(address(number)),
        following: Some(Epoch(3)),
        incarnation: 1,
        since: NOW,
        endpoint: (10_000 + number).into(),
        tags: Vec::new(),
        parameters_applied: EngineParameterStatus::default(),
        pause: None,
        draining: None,
        recorded: StoredOptions::default(),
    }
}

/// A cluster with this many members, at most three, that serves at epoch 3.
#[must_use]
pub fn cluster(members: u16) -> Cluster {
    let verifier = PasswordVerifier::scram("secret99");
    let members: BTreeMap<String, ClusterMember> = (1..=members)
        .zip(['a', 'b', 'c'])
        .map(|(number, letter)| (format!("m{number}"), member(number, node(letter))))
        .collect();
    let writer = members.keys().next().cloned();
    Cluster {
        resource_id: "cluster-TEST".into(),
        created_at: NOW,
        settings: ClusterSettings {
            engine: "aurora-postgresql".into(),
            engine_version: "15.18".into(),
            version_asked: None,
            master_username: "admin1".into(),
            master_verifier: verifier.clone(),
            database_name: None,
            port_asked: 5_432,
            parameter_group: "default.aurora-postgresql15".into(),
            subnet_group: "default".into(),
            zones: Vec::new(),
            backup_retention_days: 1,
            backup_window: "04:00-04:30".into(),
            maintenance_window: "sun:05:00-sun:05:30".into(),
            storage_encrypted: false,
            storage_type: "aurora".into(),
            copy_tags_to_snapshot: false,
            deletion_protection: false,
            http_endpoint: false,
            has_later_defaults: false,
            has_aurora_tls_default: false,
            scaling: None,
            iam_authentication: false,
            security_groups: Vec::new(),
            master_secret: None,
            recorded: StoredOptions::default(),
        },
        pending: PendingClusterChanges::default(),
        order: None,
        desired: DesiredInstanceState::Running,
        status: ClusterStatus::Available,
        status_detail: None,
        endpoints: ClusterEndpoints {
            writer: 9_001.into(),
            reader: 9_002.into(),
            custom: BTreeMap::new(),
        },
        tags: Vec::new(),
        epoch: Epoch(3),
        serving: writer.as_ref().map(|_| Epoch(3)),
        writer,
        failover: None,
        unwritable: None,
        created: true,
        clone_group: None,
        replicates: None,
        restore: None,
        opened: None,
        upgrades: ClusterUpgradeHistory::default(),
        credentials_applied: Some(verifier.fingerprint()),
        inherited_password: None,
        unrepeatable_at: None,
        instance_snapshot: None,
        key_lock: None,
        access: ClientAccessLevel::Open,
        global: None,
        first_resource_id: None,
        members,
    }
}
