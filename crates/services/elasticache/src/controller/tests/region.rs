//! The mock region for the cache controller's tests.

use super::*;

/// A test region whose cache servers are always in the state that the catalog wants, except on hosts that are down.
pub(super) struct TestRegion {
    pub(super) catalog: Catalog,
    pub(super) away: BTreeMap<NodeId, Duration>,
    pub(super) down: Vec<MemberNumber>,
    /// Whether the replicas have lost their primary while no Sentinel monitors the cache.
    pub(super) headless: bool,
    /// Whether the catalog's leader is new, and has received no lease renewal yet.
    pub(super) has_new_leader: bool,
    /// How far the controller's clock is ahead.
    pub(super) ahead_ms: u64,
}

pub(super) fn node(letter: char) -> NodeId {
    format!("us-east-1{letter}-1").parse().unwrap()
}

impl TestRegion {
    pub(super) async fn new(cache: &Cache) -> TestRegion {
        let catalog = Catalog::in_memory();
        let engine = |engine| InstalledCacheVersion {
            engine,
            version: String::from("7.0.15"),
        };
        let host = HostEngineList {
            engines: vec![engine(CacheEngine::Redis), engine(CacheEngine::Memcached)],
            sentinel: true,
            hides_config: true,
            has_fronts: true,
            memory_bytes: Some(16 << 30),
        };
        let hosts = ['a', 'b', 'c'].map(node);
        let txn = hosts
            .iter()
            .fold(Txn::new(), |txn, node| txn.put(node.as_str(), &host));
        catalog.commit(txn.insert("c", cache)).await.unwrap();
        TestRegion::over(catalog)
    }

    pub(super) fn over(catalog: Catalog) -> TestRegion {
        TestRegion {
            catalog,
            ahead_ms: 0,
            away: BTreeMap::new(),
            down: Vec::new(),
            has_new_leader: false,
            headless: false,
        }
    }

    pub(super) async fn cache(&self) -> StoredRecord<Cache> {
        self.catalog.read("c").await.unwrap().unwrap()
    }

    pub(super) async fn change(&self, change: impl FnOnce(&mut Cache)) {
        let stored = self.cache().await;
        let mut record = stored.record.clone();
        change(&mut record);
        self.catalog
            .commit(Txn::new().replace(&stored, &record))
            .await
            .unwrap();
    }

    fn report(&self, cache: &Cache, number: MemberNumber, member: &ShardMember) -> MemberReport {
        let leads = cache.topology.shards[&SHARD].primary == Some(number)
            || cache.kind == CacheApiResourceKind::Memcached;
        MemberReport {
            engine: match (self.down.contains(&number), leads) {
                (true, _) => ReportedEngineState::Down,
                (false, true) => ReportedEngineState::Leading,
                (false, false) => ReportedEngineState::Following,
            },
            epoch: Epoch(1),
            started: member.started,
            link: (!leads).then_some(ReplicationLink {
                up: !self.headless,
                copying: false,
                lag_bytes: Some(0),
            }),
            offset: 0,
            memory_bytes: 0,
            primary_lost: self.headless && !leads,
            primary_lost_ms: if self.headless && !leads { 60_000 } else { 0 },
            primary_dead: false,
            uncovered: false,
            is_whole: true,
            has_epoch: 0,
            measured_for: None,
            detail: None,
        }
    }

    pub(super) fn sessions(&self, cache: &Cache) -> NodeSessions {
        let session = |node: NodeId| {
            let mut observed = BTreeMap::new();
            for (number, member) in &cache.topology.shards[&SHARD].members {
                if member.node.as_ref() == Some(&node)
                    && member.state != MemberLifecycleState::Placed
                {
                    let report = serde_json::to_vec(&self.report(cache, *number, member)).unwrap();
                    observed.insert(
                        MemberReport::key(&cache.resource_id, SHARD, *number),
                        report.into(),
                    );
                }
            }
            let seen = SentinelCacheView {
                others: 2,
                replicas: 5,
                down: false,
            };
            let watch = HostSentinelsReport {
                caches: BTreeMap::from_iter((!self.headless).then(|| (String::from("c"), seen))),
            };
            let watch = serde_json::to_vec(&watch).unwrap();
            observed.insert(WATCH_KEY.to_owned(), watch.into());
            observed.retain(|_, _| !self.has_new_leader);
            NodeSessionStatus {
                alive: !self.away.contains_key(&node),
                node,
                ended_ms: None,
                silent_ms: (!self.has_new_leader).then_some(0),
                observed,
            }
        };
        NodeSessions {
            leader: node('a'),
            term: 1,
            sessions: ['a', 'b', 'c'].map(node).into_iter().map(session).collect(),
        }
    }

    /// Commits the controller's next change of the test cache, and returns its description. None if no change is due.
    pub(super) async fn step(&self) -> Option<String> {
        let stored = self.cache().await;
        let config = ControllerConfig {
            replace_after_ms: REPLACE_AFTER_MS,
            endpoint_address: IpAddr::V4(Ipv4Addr::LOCALHOST),
            delegated_region: None,
        };
        let sessions = self.sessions(&stored.record);
        let view = self.catalog.view();
        let roster = NodeRoster::new(view, sessions, self.away.clone()).unwrap();
        let mut world = ControllerInputs::poll(view, roster, &config).unwrap();
        world.now.0 += self.ahead_ms;
        let plan = plan_cache(&world, &stored)?;
        self.catalog.commit(plan.txn).await.unwrap();
        Some(plan.what)
    }

    pub(super) async fn settle(&self) -> Vec<String> {
        let mut done = Vec::new();
        while let Some(what) = self.step().await {
            done.push(what);
            assert!(done.len() < 20, "never settles: {done:?}");
        }
        done
    }
}
