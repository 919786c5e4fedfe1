//! Caches for the tests of decisions.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use quorate_base::{Epoch, UnixMillis};

use crate::model::{
    Cache, CacheApiResourceKind, CacheEngine, CacheRunIntent, CacheSettings, CacheShardLayout,
    CacheStatus, ClientAuth, MemberLifecycleState, MemberNumber, PendingChanges, Shard,
    ShardMember, ShardNumber, Snapshot, SnapshotStatus, SnapshotTrigger,
};

/// Where the engine of a fixture's member listens.
pub(crate) fn at(member: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 1, 1], 20_000 + member))
}

/// A replication group without cluster mode whose members all run; the first leads. Endpoints: 7000, 7001, members from
/// 7101.
pub(crate) fn cache(members: u16) -> Cache {
    let mut shard = Shard {
        primary: Some(MemberNumber(1)),
        epoch: Epoch(1),
        last_member: members,
        ..Shard::default()
    };
    for number in 1..=members {
        let zone = ["us-east-1a-1", "us-east-1b-1", "us-east-1c-1"][usize::from(number - 1) % 3];
        let mut member = ShardMember::requested((7100 + number).into(), None, UnixMillis(0));
        member.node = Some(zone.parse().unwrap());
        member.state = MemberLifecycleState::Running;
        member.address = Some(at(number));
        shard.members.insert(MemberNumber(number), member);
    }
    Cache {
        kind: CacheApiResourceKind::ReplicationGroup,
        resource_id: String::from("cache-ABCDEFGHIJKLMNOPQRST"),
        created_at: UnixMillis(0),
        settings: settings(CacheEngine::Redis, members),
        pending: PendingChanges::default(),
        orders: Vec::new(),
        desired: CacheRunIntent::Running,
        status: CacheStatus::Available,
        status_detail: None,
        topology: CacheShardLayout {
            shards: BTreeMap::from([(ShardNumber(1), shard)]),
        },
        endpoint: 7000.into(),
        reader: Some(7001.into()),
        inner_password: String::from("inner"),
        restore_from: None,
        configuration_version: 1,
        parameters_applied: String::new(),
        pending_reboot: false,
        tags: Vec::new(),
        hides_config: false,
        is_key_locked: false,
    }
}

/// A Memcached cluster whose nodes all run.
pub(crate) fn memcached(nodes: u16) -> Cache {
    let mut cache = cache(nodes);
    cache.kind = CacheApiResourceKind::Memcached;
    cache.settings = settings(CacheEngine::Memcached, nodes);
    cache.reader = None;
    for shard in cache.topology.shards.values_mut() {
        shard.primary = None;
    }
    cache
}

fn settings(engine: CacheEngine, members: u16) -> CacheSettings {
    CacheSettings {
        description: String::new(),
        engine,
        engine_version: String::from("7.0.15"),
        version_asked: None,
        node_type: String::from("cache.t3.micro"),
        cluster_mode: false,
        shards: 1,
        replicas: members - 1,
        automatic_failover: true,
        multi_az: true,
        zones: Vec::new(),
        port_asked: 6379,
        auth: ClientAuth::None,
        transit_encryption: false,
        at_rest_encryption: false,
        kms_key: None,
        parameter_group: String::from("default.redis7"),
        subnet_group: String::from("default"),
        security_groups: Vec::new(),
        snapshot_retention_days: 0,
        snapshot_window: String::from("04:00-05:00"),
        maintenance_window: String::from("sun:05:00-sun:06:00"),
        auto_minor_version_upgrade: true,
        notification_topic_arn: None,
        ..CacheSettings::default()
    }
}

/// A test record of a manual snapshot of this cache, which is yet to be taken.
pub(crate) fn snapshot(cache: &Cache) -> Snapshot {
    Snapshot {
        cache: String::from("c"),
        resource_id: cache.resource_id.clone(),
        kind: cache.kind,
        settings: cache.settings.clone(),
        copied_from: None,
        source: SnapshotTrigger::Manual,
        status: SnapshotStatus::Creating,
        created_at: UnixMillis(0),
        shards: Vec::new(),
        takers: BTreeMap::new(),
        tags: Vec::new(),
        taken_from: None,
        export_to: None,
        cache_created_at: None,
        is_of_retired_copy: false,
    }
}
