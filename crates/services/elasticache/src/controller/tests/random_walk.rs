//! Takes a replication group through random calls, crashes and obstacles, with the real API and controller. Where a walk ends,
//! a few repairs must lead back to `available`, although the obstacles stay.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::model_agents::{BAD_TYPE, ModelAgents};
use super::*;
use crate::api::tests::fixture::{ApiFixture as Api, GROUP};

const SEEDS: u64 = 200;
const STEPS_MAX: usize = 20;
const ROUNDS_MAX: usize = 300;
/// Longer than any wait of the controller.
const PATIENCE_MS: u64 = 3_600_000;
const MODIFY: &str = "ModifyReplicationGroup&ApplyImmediately=true";
const REMOVE: &str = "DecreaseReplicaCount&ApplyImmediately=true";
const WITHOUT_FAILOVER: &str = "AutomaticFailoverEnabled=false&MultiAZEnabled=false";

/// `#` stands for a new number, and `@` for a member's name.
const CALLS: [&str; 10] = [
    "TestFailover&NodeGroupId=0001",
    "RebootCacheCluster&CacheClusterId=@&CacheNodeIdsToReboot.CacheNodeId.1=0001",
    "DeleteCacheCluster&CacheClusterId=@",
    "IncreaseReplicaCount&ApplyImmediately=true&NewReplicaCount=3",
    "DecreaseReplicaCount&ApplyImmediately=true&NewReplicaCount=1",
    "DecreaseReplicaCount&ApplyImmediately=true&ReplicasToRemove.member.1=@",
    "CreateSnapshot&SnapshotName=s#",
    "CreateSnapshot&SnapshotName=s#&CacheClusterId=@",
    "DeleteReplicationGroup&FinalSnapshotIdentifier=s#",
    "DeleteReplicationGroup",
];
const CHANGES: [&str; 6] = [
    "CacheNodeType=BAD",
    "CacheNodeType=cache.t3.small",
    "EngineVersion=7.0",
    "PrimaryClusterId=@",
    "AutomaticFailoverEnabled=true",
    WITHOUT_FAILOVER,
];

struct RandomWalk {
    api: Api,
    region: TestRegion,
    agents: ModelAgents,
    story: Vec<String>,
}

fn name_of(member: MemberNumber) -> String {
    format!("c-{:03}", member.0)
}

impl RandomWalk {
    fn stored(&self) -> Option<StoredRecord<Cache>> {
        self.region.catalog.view().read("c").unwrap()
    }

    fn open_snapshots(&self) -> Vec<StoredRecord<Snapshot>> {
        let mut snapshots = self.region.catalog.view().list::<Snapshot>().unwrap();
        snapshots.retain(|it| it.record.status == SnapshotStatus::Creating);
        snapshots
    }

    async fn ask(&mut self, call: &str) {
        let names_member = call.contains("CacheClusterId=");
        let group = ["&ReplicationGroupId=c", ""][usize::from(names_member)];
        let (status, reply) = self.api.call(&format!("Action={call}{group}")).await;
        assert!(status < 500, "{call}: {reply:?}");
        let refusal = reply.text("Error/Message").unwrap_or_default();
        self.story.push(format!("{call} {refusal}"));
    }

    /// One pass of the agents, and one of the controller. Returns whether anything has changed.
    async fn round(&mut self) -> bool {
        let Some(stored) = self.stored() else {
            return false;
        };
        let now = UnixMillis(UnixMillis::now().0 + self.region.ahead_ms);
        let mut cache = stored.record.clone();
        self.agents.pass(&mut cache, now);
        let mut has_changed = cache != stored.record;
        let mut txn = Txn::new().replace(&stored, &cache);
        for snapshot in self.open_snapshots() {
            let mut next = snapshot.record.clone();
            self.agents.take(&mut next, now);
            has_changed |= next != snapshot.record;
            txn = txn.replace(&snapshot, &next);
        }
        self.region.catalog.commit(txn).await.unwrap();
        let mut down = Vec::from_iter(members(&cache).keys().copied());
        down.retain(|it| !self.agents.running.contains(it));
        let primary = cache.topology.shards[&SHARD].primary;
        self.region.headless = primary.is_some_and(|it| down.contains(&it));
        self.region.down = down;
        let planned = self.region.step().await;
        self.story
            .extend(planned.iter().map(|it| format!("  {it}")));
        has_changed || planned.is_some()
    }

    async fn settle(&mut self) -> Result<(), String> {
        for _ in 0..ROUNDS_MAX {
            if !self.round().await {
                self.region.ahead_ms += PATIENCE_MS;
                if !self.round().await {
                    return Ok(());
                }
            }
        }
        Err(String::from("it never settles"))
    }

    async fn step(&mut self, dice: &mut StdRng, number: usize) {
        let members = self.stored().map(|it| members(&it.record).clone());
        let members = Vec::from_iter(members.unwrap_or_default().into_keys());
        let Some(&member) = members.choose(dice) else {
            return;
        };
        let call = match dice.random_range(0..16) {
            0 | 1 => return self.hinder(|it| _ = it.running.remove(&member)),
            2 | 3 => return self.hinder(|it| _ = it.broken.insert(member)),
            4 => return self.hinder(|it| it.snapshots_fail ^= true),
            5..10 => format!("{MODIFY}&{}", CHANGES.choose(dice).unwrap()),
            _ => (*CALLS.choose(dice).unwrap()).to_owned(),
        };
        let call = call.replace('#', &number.to_string());
        self.ask(&call.replace('@', &name_of(member)).replace("BAD", BAD_TYPE))
            .await;
    }

    fn hinder(&mut self, change: impl FnOnce(&mut ModelAgents)) {
        change(&mut self.agents);
        self.story.push(format!("{:?}", self.agents));
    }

    /// The call that a user would try next, who reads in the events which engines do not start.
    fn repair(&mut self, cache: &Cache, dice: &mut StdRng) -> Option<String> {
        let shard = &cache.topology.shards[&SHARD];
        let all = shard.members.keys().copied();
        let (runs, down): (Vec<_>, Vec<_>) = all.partition(|it| self.agents.running.contains(it));
        let member = *down.choose(dice)?;
        Some(match runs.first() {
            _ if cache.settings.node_type == BAD_TYPE => {
                // A smaller one would wait until the primary has measured its keys.
                format!("{MODIFY}&CacheNodeType=cache.m5.large")
            }
            // No call can help a cache of which no engine starts.
            None => {
                self.hinder(|it| _ = it.broken.remove(&shard.primary.unwrap()));
                return None;
            }
            Some(next) if shard.primary.is_some_and(|it| down.contains(&it)) => {
                format!("{MODIFY}&PrimaryClusterId={}", name_of(*next))
            }
            Some(_) if cache.settings.automatic_failover => format!("{MODIFY}&{WITHOUT_FAILOVER}"),
            Some(_) => format!("{REMOVE}&ReplicasToRemove.member.1={}", name_of(member)),
        })
    }

    async fn find_way_out(&mut self, dice: &mut StdRng) -> Result<(), String> {
        for _ in 0..STEPS_MAX {
            self.settle().await?;
            if let Some(call) = self.stored().and_then(|it| self.repair(&it.record, dice)) {
                self.ask(&call).await;
            } else if self.region.down.is_empty() {
                break;
            }
        }
        self.settle().await?;
        if let Some(StoredRecord { record: cache, .. }) = self.stored() {
            let (status, orders, count) = (cache.status, &cache.orders, members(&cache).len());
            if status != CacheStatus::Available || !orders.is_empty() {
                return Err(format!("it stays {status:?}: {orders:?}"));
            }
            if count != self.agents.running.len() {
                return Err(String::from("a member stays down"));
            }
            if count != usize::from(cache.settings.replicas) + 1 {
                return Err(String::from("its count of replicas is wrong"));
            }
            if count == 1 && cache.settings.automatic_failover {
                return Err(String::from("it has automatic failover and no replica"));
            }
            self.ask("DeleteReplicationGroup").await;
            self.settle().await?;
        }
        self.stored()
            .map_or(Ok(()), |_| Err(String::from("it is not deleted")))
    }
}

async fn walk(seed: u64) -> Result<(), String> {
    let (mut dice, api) = (StdRng::seed_from_u64(seed), Api::new().await);
    let failover = dice.random_bool(0.6);
    let shape = format!("EngineVersion=6.2&NumCacheClusters=3&AutomaticFailoverEnabled={failover}");
    api.ok(&format!("{GROUP}c&{shape}")).await;
    let mut walk = RandomWalk {
        region: TestRegion::over(api.catalog.clone()),
        api,
        agents: ModelAgents::default(),
        story: Vec::new(),
    };
    walk.settle().await?;
    for number in 0..dice.random_range(1..=STEPS_MAX) {
        walk.step(&mut dice, number).await;
        // The next call often comes in the middle of a change.
        for _ in 0..*[0, 1, 2, 4, 20].choose(&mut dice).unwrap() {
            walk.round().await;
        }
    }
    let found = walk.find_way_out(&mut dice).await;
    walk.story.dedup();
    found.map_err(|finding| format!("seed {seed}: {finding}\n{}", walk.story.join("\n")))
}

#[tokio::test]
async fn some_calls_lead_back_to_available_from_every_state() {
    let setting = |name| std::env::var(name).ok().map(|it| it.parse().unwrap());
    let first = setting("SEED").unwrap_or(0);
    let mut findings = Vec::new();
    for seed in first..first + setting("SEEDS").unwrap_or(SEEDS) {
        findings.extend(walk(seed).await.err());
    }
    let titles = findings.iter().filter_map(|it| it.lines().next());
    let titles = Vec::from_iter(titles).join("\n");
    assert!(findings.is_empty(), "{titles}\n\n{}", findings[0]);
}
