//! Hosts in one process, over the real transport, and a state machine that loses unflushed writes in a crash.

// The tests and the example `figures` each use only a part of this module.
#![allow(dead_code)]

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::RegionName;
use quorate_consensus::{
    DurableStateMachine, GroupError, GroupId, HostedGroupHandle, InitialVoters, InjectedFaults,
    LoggedCommand, MultiRaftHost, RaftHostConfig, VoterNodeAddress,
};
use quorate_region::transport::{RpcClient, RpcRouter, RpcServer};
use quorate_region::{
    CertificateAuthority, InitialRegionLayout, NodeContactInfo, ProcessTlsIdentity,
};
use tokio::runtime::Runtime;

/// Longest wait for a condition.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);
/// Longest wait of one call.
pub(crate) const CALL: Duration = Duration::from_secs(3);

#[derive(Clone, Default, PartialEq, Debug)]
pub(crate) struct KeyValueState {
    pub(crate) mark: Option<Vec<u8>>,
    pub(crate) values: BTreeMap<String, String>,
    /// How often each command was applied to this state, to detect double application.
    pub(crate) applies: BTreeMap<String, u64>,
    /// Whether the install of a Raft snapshot was interrupted, which left this state incomplete.
    pub(crate) torn: bool,
}

/// A key-value state machine for tests. A command is `key=value`, and its answer is the key's previous value. `crash` discards
/// unflushed writes.
#[derive(Default)]
pub(crate) struct KeyValueMachine {
    state: Mutex<KeyValueState>,
    flushed: Mutex<KeyValueState>,
    pub(crate) flushes: AtomicU64,
    pub(crate) snapshots_read: AtomicU64,
    pub(crate) fails: AtomicBool,
    /// The number of upcoming installs of a Raft snapshot that must fail halfway.
    pub(crate) loads_to_tear: AtomicU64,
}

impl KeyValueMachine {
    pub(crate) fn crash(&self) {
        *self.state.lock().unwrap() = self.flushed.lock().unwrap().clone();
    }

    pub(crate) fn state(&self) -> KeyValueState {
        self.state.lock().unwrap().clone()
    }

    /// Writes a key directly into the state machine, bypassing the Raft log.
    pub(crate) fn put(&self, key: &str, value: &str) {
        let mut state = self.state.lock().unwrap();
        state.values.insert(key.to_owned(), value.to_owned());
    }

    /// A snapshot of the state, and its applied position, for another state machine to install.
    pub(crate) fn snapshot(&self) -> (Vec<u8>, Vec<u8>) {
        let mut bytes = Vec::new();
        let mark = self.write_snapshot(&mut bytes).unwrap();
        (bytes, mark)
    }

    pub(crate) fn load(&self, bytes: &[u8], mark: &[u8]) {
        self.read_snapshot(&mut &bytes[..], mark).unwrap();
    }

    pub(crate) fn get(&self, key: &str) -> Option<String> {
        self.state.lock().unwrap().values.get(key).cloned()
    }
}

impl DurableStateMachine for KeyValueMachine {
    fn mark(&self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.state.lock().unwrap().mark.clone())
    }

    fn is_complete(&self) -> bool {
        !self.state.lock().unwrap().torn
    }

    fn apply(&self, commands: &[LoggedCommand<'_>], mark: &[u8]) -> io::Result<Vec<Vec<u8>>> {
        if self.fails.load(Ordering::SeqCst) {
            return Err(io::Error::other("the machine was made to fail"));
        }
        let mut state = self.state.lock().unwrap();
        state.mark = Some(mark.to_vec());
        let apply = |command: &LoggedCommand<'_>| {
            let command = String::from_utf8(command.bytes.to_vec()).unwrap();
            let (key, value) = command.split_once('=').unwrap();
            *state.applies.entry(command.clone()).or_default() += 1;
            let earlier = state.values.insert(key.to_owned(), value.to_owned());
            earlier.unwrap_or_default().into_bytes()
        };
        Ok(commands.iter().map(apply).collect())
    }

    fn flush(&self) -> io::Result<()> {
        *self.flushed.lock().unwrap() = self.state();
        self.flushes.fetch_add(1, Ordering::SeqCst);
        Ok(())
    }

    fn write_snapshot(&self, out: &mut dyn Write) -> io::Result<Vec<u8>> {
        let state = self.state();
        let bytes = postcard::to_vec(&(&state.values, &state.applies)).unwrap();
        out.write_all(&bytes)?;
        Ok(state.mark.unwrap())
    }

    fn read_snapshot(&self, from: &mut dyn Read, mark: &[u8]) -> io::Result<()> {
        let left = &self.loads_to_tear;
        let tears = left.try_update(Ordering::SeqCst, Ordering::SeqCst, |n| n.checked_sub(1));
        if tears.is_ok() {
            let torn = KeyValueState {
                torn: true,
                ..KeyValueState::default()
            };
            *self.flushed.lock().unwrap() = torn.clone();
            *self.state.lock().unwrap() = torn;
            return Err(io::Error::other("the loading was cut short"));
        }
        let mut bytes = Vec::new();
        from.read_to_end(&mut bytes)?;
        let (values, applies) = postcard::from_bytes(&bytes).map_err(io::Error::other)?;
        let state = KeyValueState {
            mark: Some(mark.to_vec()),
            values,
            applies,
            torn: false,
        };
        *self.flushed.lock().unwrap() = state.clone();
        *self.state.lock().unwrap() = state;
        self.snapshots_read.fetch_add(1, Ordering::SeqCst);
        Ok(())
    }
}

/// A Raft host and its Tokio runtime. Dropping the runtime closes the host's connections, as the exit of a process would.
pub(crate) struct RunningTestRaftHost {
    caller: Arc<RpcClient>,
    pub(crate) host: Arc<MultiRaftHost>,
    runtime: Runtime,
}

pub(crate) struct RaftTestCluster {
    pub(crate) folder: tempfile::TempDir,
    ca: CertificateAuthority,
    map: InitialRegionLayout,
    pub(crate) config: RaftHostConfig,
    pub(crate) faults: Vec<Arc<InjectedFaults>>,
    running: Vec<Option<RunningTestRaftHost>>,
}

impl RaftTestCluster {
    /// Starts hosts in nodes of this many zones.
    pub(crate) async fn start(nodes: usize, config: RaftHostConfig) -> RaftTestCluster {
        let region: RegionName = "us-east-1".parse().unwrap();
        let nodes = ('a'..).take(nodes).map(|letter| {
            let address = quorate_base::reserve_loopback_port().unwrap();
            let id = region.zone(letter).node(1);
            let voter = true;
            NodeContactInfo { id, address, voter }
        });
        let nodes: Vec<_> = nodes.collect();
        let ca = CertificateAuthority::create(&region).unwrap();
        let count = nodes.len();
        let mut world = RaftTestCluster {
            folder: tempfile::tempdir().unwrap(),
            ca,
            map: InitialRegionLayout { region, nodes },
            config,
            faults: (0..count).map(|_| Arc::default()).collect(),
            running: (0..count).map(|_| None).collect(),
        };
        for at in 0..count {
            world.start_host(at).await;
        }
        world
    }

    pub(crate) fn voter(&self, at: usize) -> VoterNodeAddress {
        let node = &self.map.nodes[at];
        VoterNodeAddress {
            node: node.id.clone(),
            address: node.address,
        }
    }

    pub(crate) fn voters(&self, at: impl IntoIterator<Item = usize>) -> Vec<VoterNodeAddress> {
        at.into_iter().map(|at| self.voter(at)).collect()
    }

    pub(crate) fn origin(&self, preferred: usize) -> InitialVoters {
        InitialVoters {
            voters: self.voters(0..3),
            preferred_leader: self.voter(preferred).id(),
            has_served: false,
        }
    }

    pub(crate) fn host_folder(&self, at: usize) -> PathBuf {
        self.folder.path().join(at.to_string())
    }

    pub(crate) async fn start_host(&mut self, at: usize) {
        let own = self.voter(at);
        let identity = ProcessTlsIdentity::for_node(&self.ca, &self.map, &own.node).unwrap();
        let caller = Arc::new(RpcClient::new(&identity).unwrap());
        let kept_caller = caller.clone();
        let config = RaftHostConfig {
            faults: self.faults[at].clone(),
            ..self.config.clone()
        };
        let folder = self.host_folder(at);
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .unwrap();
        let started = runtime.spawn(async move {
            // Retry opening the Raft log: the tasks of this node's previous Raft host may still hold it while they end.
            let host = eventually("the log is free", || async {
                let opened =
                    MultiRaftHost::open(own.clone(), &folder, config.clone(), caller.clone());
                opened.await.ok()
            })
            .await;
            let mut router = RpcRouter::default();
            host.route(&mut router);
            let server = eventually("the address is free", || async {
                RpcServer::bind(own.address, &identity).await.ok()
            })
            .await;
            tokio::spawn(server.serve(router));
            host
        });
        let host = started.await.unwrap();
        self.running[at] = Some(RunningTestRaftHost {
            caller: kept_caller,
            host,
            runtime,
        });
    }

    pub(crate) fn host(&self, at: usize) -> &Arc<MultiRaftHost> {
        &self.running[at].as_ref().unwrap().host
    }

    /// Runs something in a host's own runtime.
    pub(crate) async fn on<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        at: usize,
        work: impl FnOnce(Arc<MultiRaftHost>) -> F,
    ) -> T {
        let running = self.running[at].as_ref().unwrap();
        let work = work(running.host.clone());
        running.runtime.spawn(work).await.unwrap()
    }

    /// Ends a host and removes all that it had on disk.
    pub(crate) async fn wipe(&mut self, at: usize) {
        self.kill(at).await;
        std::fs::remove_dir_all(self.host_folder(at)).unwrap();
    }

    /// Kills a host without flushing its state machines.
    pub(crate) async fn kill(&mut self, at: usize) {
        let running = self.running[at].take().unwrap();
        let host = running.host;
        let ended = running.runtime.spawn(async move { host.shutdown().await });
        ended.await.unwrap();
        running.runtime.shutdown_background();
    }

    pub(crate) async fn stop(mut self) {
        for at in 0..self.running.len() {
            if self.running[at].is_some() {
                self.kill(at).await;
            }
        }
    }

    /// Cuts every link between one host and the others.
    pub(crate) fn isolate(&self, at: usize) {
        for other in 0..self.running.len() {
            if other != at {
                self.faults[at].cut(self.voter(other).id());
                self.faults[other].cut(self.voter(at).id());
            }
        }
    }

    pub(crate) fn heal(&self) {
        for faults in &self.faults {
            faults.heal();
        }
    }

    pub(crate) fn mute(&self, at: usize) {
        self.running[at].as_ref().unwrap().caller.set_muted(true);
    }
}

/// Polls until the closure yields a value, and returns it.
pub(crate) async fn eventually<T, F: Future<Output = Option<T>>>(
    what: &str,
    mut poll: impl FnMut() -> F,
) -> T {
    let started = tokio::time::Instant::now();
    while started.elapsed() < DEADLINE {
        if let Some(found) = poll().await {
            return found;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("not within {DEADLINE:?}: {what}");
}

/// Waits until a condition holds.
pub(crate) async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    eventually(what, || {
        let found = holds().then_some(());
        async move { found }
    })
    .await;
}

/// A test Raft group with one replica on each of the first three hosts.
pub(crate) struct ThreeReplicaGroup {
    pub(crate) id: GroupId,
    pub(crate) machines: Vec<Arc<KeyValueMachine>>,
    pub(crate) groups: Vec<Option<HostedGroupHandle>>,
}

impl ThreeReplicaGroup {
    pub(crate) async fn start(
        world: &RaftTestCluster,
        id: u64,
        preferred: usize,
    ) -> ThreeReplicaGroup {
        let mut trio = ThreeReplicaGroup {
            id: GroupId(id),
            machines: (0..3).map(|_| Arc::default()).collect(),
            groups: vec![None, None, None],
        };
        for at in 0..3 {
            trio.start_replica(world, at, Some(world.origin(preferred)))
                .await;
        }
        trio
    }

    pub(crate) async fn start_replica(
        &mut self,
        world: &RaftTestCluster,
        at: usize,
        origin: Option<InitialVoters>,
    ) {
        while self.machines.len() <= at {
            self.machines.push(Arc::default());
            self.groups.push(None);
        }
        let id = self.id;
        let machine = self.machines[at].clone();
        let started = world
            .on(at, |host| async move {
                host.start_group(id, machine, origin).await
            })
            .await;
        self.groups[at] = Some(started.unwrap());
    }

    /// Crashes one of the group's hosts.
    pub(crate) async fn crash(&mut self, world: &mut RaftTestCluster, at: usize) {
        self.groups[at] = None;
        world.kill(at).await;
        self.machines[at].crash();
    }

    pub(crate) async fn restart(&mut self, world: &mut RaftTestCluster, at: usize) {
        world.start_host(at).await;
        self.start_replica(world, at, Some(world.origin(0))).await;
    }

    pub(crate) fn group(&self, at: usize) -> &HostedGroupHandle {
        self.groups[at].as_ref().unwrap()
    }

    pub(crate) fn leader_now(&self) -> Option<usize> {
        let leads = |group: &Option<HostedGroupHandle>| {
            group.as_ref().is_some_and(|group| group.leadership().own)
        };
        self.groups.iter().position(leads)
    }

    pub(crate) async fn leader(&self) -> usize {
        eventually("a leader", || async { self.leader_now() }).await
    }

    /// Writes through the current leader, retrying while there is none. Commands are idempotent.
    pub(crate) async fn write(&self, command: &str) -> usize {
        let what = format!("{command} in {}", self.id);
        eventually(&what, || async {
            for (at, group) in self.groups.iter().enumerate() {
                let Some(group) = group else { continue };
                if group.propose(command.into(), CALL).await.is_ok() {
                    return Some(at);
                }
            }
            None
        })
        .await
    }

    pub(crate) async fn until_applied(&self, at: usize, key: &str, value: &str) {
        until(&format!("{key}={value} at {at}"), || {
            self.machines[at].get(key).as_deref() == Some(value)
        })
        .await;
    }

    /// Reads a key from the current leader.
    pub(crate) async fn read(&self, key: &str) -> Option<String> {
        eventually("a read", || async {
            for (at, group) in self.groups.iter().enumerate() {
                let Some(group) = group else { continue };
                if let Ok(permit) = group.read_permit(CALL).await {
                    let value = self.machines[at].get(key);
                    if permit.still_valid() {
                        return Some(value);
                    }
                }
            }
            None
        })
        .await
    }
}

pub(crate) fn is_not_leader<T>(result: &Result<T, GroupError>) -> bool {
    matches!(result, Err(GroupError::NotLeader(_)))
}
