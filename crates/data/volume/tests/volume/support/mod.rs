//! Nodes of three zones in one process, each with a folder of its own.

#[path = "../../../src/store/tests/opened.rs"]
mod opened;
mod pages;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::{NodeId, RegionName};
use quorate_region::transport::{RpcClient, RpcRouter, RpcServer};
use quorate_region::{
    CertificateAuthority, InitialRegionLayout, NodeContactInfo, ProcessTlsIdentity,
};
use quorate_volume::protocol::{GroupIndex, GroupMembership, SegmentId, VolumeEpoch, VolumeId};
use quorate_volume::redo_backup::BackupRedoReader;
use quorate_volume::store::SegmentStoreOptions;
use quorate_volume::{
    PageIoError, ProtectionGroupSegments, SegmentCloneSource, SegmentHost, SegmentInitMode,
    SegmentNodeAddress, SegmentStatus, VolumeOpenError, VolumeOpenOptions, VolumeReadView,
    VolumeSegmentLayout, WritableVolume,
};
use tokio::runtime::Runtime;

pub(crate) use pages::{bytes, put, starts_with};

const ZONES: [char; 3] = ['a', 'b', 'c'];
pub(crate) const PAGES_PER_GROUP: u64 = 4_096;
const PAGE_BYTES: u32 = 8_192;
/// A timeout that no step of these tests should reach.
const DEADLINE: Duration = Duration::from_secs(60);

struct TestNode {
    folder: tempfile::TempDir,
    identity: ProcessTlsIdentity,
    address: SocketAddr,
    running: Option<CrashableTestRuntime>,
}

/// A node's own runtime. Dropping it simulates a crash, which ends its connections and pending replies.
struct CrashableTestRuntime {
    host: Option<Arc<SegmentHost>>,
    runtime: Option<Runtime>,
}

impl Drop for CrashableTestRuntime {
    fn drop(&mut self) {
        self.host = None;
        let runtime = self.runtime.take().unwrap();
        // A runtime may not be waited for on another one's thread.
        let ended = std::thread::spawn(move || runtime.shutdown_timeout(DEADLINE));
        ended.join().unwrap();
    }
}

/// Three nodes, one for each zone.
pub(crate) struct TestRegion {
    nodes: BTreeMap<NodeId, TestNode>,
    caller: Arc<RpcClient>,
    options: SegmentStoreOptions,
    made: BTreeSet<SegmentId>,
    pub(crate) layout: VolumeSegmentLayout,
}

/// Makes a node create its segments and serve them, with the test standing in for the catalog.
async fn arrange(
    host: &SegmentHost,
    layout: &VolumeSegmentLayout,
    mut made: BTreeSet<SegmentId>,
) -> BTreeSet<SegmentId> {
    for _ in 0..2 {
        let birth = |group, copy| match made.contains(&id(layout, group, copy)) {
            true => SegmentInitMode::Made,
            false => SegmentInitMode::Empty,
        };
        let new = host.arrange(layout, birth).await.unwrap();
        made.extend(new);
    }
    made
}

fn id(layout: &VolumeSegmentLayout, group: GroupIndex, copy: u32) -> SegmentId {
    SegmentId {
        volume: layout.volume.clone(),
        group,
        copy,
    }
}

/// Runs blocking work on a blocking thread.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.unwrap()
}

impl TestRegion {
    pub(crate) async fn start() -> TestRegion {
        let region: RegionName = "us-east-1".parse().unwrap();
        let ids: Vec<NodeId> = ['a', 'b', 'c'].map(|zone| region.zone(zone).node(1)).into();
        let address = || quorate_base::reserve_loopback_port().unwrap();
        let infos: Vec<NodeContactInfo> = ids
            .iter()
            .map(|id| NodeContactInfo {
                id: id.clone(),
                address: address(),
                voter: true,
            })
            .collect();
        let map = InitialRegionLayout {
            region: region.clone(),
            nodes: infos.clone(),
        };
        let ca = CertificateAuthority::create(&region).unwrap();
        let mut nodes = BTreeMap::new();
        for info in &infos {
            let node = TestNode {
                folder: tempfile::tempdir().unwrap(),
                identity: ProcessTlsIdentity::for_node(&ca, &map, &info.id).unwrap(),
                address: info.address,
                running: None,
            };
            nodes.insert(info.id.clone(), node);
        }
        let caller = RpcClient::new(&nodes[&ids[0]].identity).unwrap();
        let mut region = TestRegion {
            layout: VolumeSegmentLayout {
                volume: VolumeId(String::from("cluster-TEST")),
                page_bytes: PAGE_BYTES,
                pages_per_group: PAGES_PER_GROUP,
                larger_from: None,
                format: quorate_volume::VOLUME_FORMAT,
                groups: BTreeMap::new(),
            },
            nodes,
            caller: Arc::new(caller),
            options: SegmentStoreOptions::default(),
            made: BTreeSet::new(),
        };
        region.add_group();
        for id in ids {
            region.run(&id).await;
        }
        region
    }

    fn id(&self, zone: char) -> NodeId {
        let mut ids = self.nodes.keys();
        ids.find(|id| id.zone().as_str().ends_with(zone))
            .unwrap()
            .clone()
    }

    fn add_group(&mut self) {
        let ids: Vec<&NodeId> = self.nodes.keys().collect();
        let places = (0..6).map(|copy| {
            let id = ids[copy as usize / 2];
            let place = SegmentNodeAddress {
                node: id.clone(),
                address: self.nodes[id].address,
            };
            (copy, place)
        });
        let group = ProtectionGroupSegments {
            membership: GroupMembership::first(),
            places: places.collect(),
        };
        let index = u32::try_from(self.layout.groups.len()).unwrap();
        self.layout.groups.insert(GroupIndex(index), group);
    }

    async fn run(&mut self, id: &NodeId) {
        let layout = self.layout.clone();
        let options = self.options.clone();
        let node = self.nodes.get_mut(id).unwrap();
        let caller = Arc::new(RpcClient::new(&node.identity).unwrap());
        let folder = node.folder.path().to_path_buf();
        let own = id.clone();
        let opening = move || SegmentHost::open(&folder, own, caller, options).unwrap();
        let host = blocking(opening).await;
        self.made = arrange(&host, &layout, std::mem::take(&mut self.made)).await;
        let node = self.nodes.get_mut(id).unwrap();
        let mut router = RpcRouter::default();
        host.route(&mut router);
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(1).enable_all().build().unwrap();
        let identity = node.identity.clone();
        let address = node.address;
        let binding = async move { RpcServer::bind(address, &identity).await.unwrap() };
        let server = runtime.spawn(binding).await.unwrap();
        runtime.spawn(server.serve(router));
        runtime.spawn(host.clone().run_gossip());
        runtime.spawn(host.clone().run_upkeep());
        node.running = Some(CrashableTestRuntime {
            host: Some(host),
            runtime: Some(runtime),
        });
    }

    /// Simulates a crash of the zone's node.
    pub(crate) fn kill(&mut self, zone: char) {
        let id = self.id(zone);
        self.nodes.get_mut(&id).unwrap().running = None;
    }

    pub(crate) async fn revive(&mut self, zone: char) {
        let id = self.id(zone);
        self.run(&id).await;
    }

    /// Simulates a simultaneous crash of all nodes, and restarts them.
    pub(crate) async fn restart(&mut self) {
        for zone in ZONES {
            self.kill(zone);
        }
        for zone in ZONES {
            self.revive(zone).await;
        }
    }

    pub(crate) async fn open(&self, epoch: u64) -> Result<WritableVolume, VolumeOpenError> {
        let options = VolumeOpenOptions {
            own: self.id('a'),
            epoch: VolumeEpoch(epoch),
            cache_bytes: 16 * PAGE_BYTES as usize,
        };
        let opening =
            WritableVolume::open(self.caller.clone(), self.layout.clone(), &options, drop);
        tokio::time::timeout(DEADLINE, opening).await.unwrap()
    }

    /// Creates another volume on the same nodes, with the same number of protection groups.
    pub(crate) async fn other_volume(&self) -> VolumeSegmentLayout {
        let layout = VolumeSegmentLayout {
            volume: VolumeId(String::from("cluster-OTHER")),
            ..self.layout.clone()
        };
        for node in self.nodes.values() {
            let host = node.running.as_ref().and_then(|r| r.host.as_ref());
            arrange(host.unwrap(), &layout, BTreeSet::new()).await;
        }
        layout
    }

    pub(crate) async fn open_other(
        &self,
        layout: &VolumeSegmentLayout,
        epoch: u64,
    ) -> WritableVolume {
        let options = VolumeOpenOptions {
            own: self.id('a'),
            epoch: VolumeEpoch(epoch),
            cache_bytes: 16 * PAGE_BYTES as usize,
        };
        let opening = WritableVolume::open(self.caller.clone(), layout.clone(), &options, drop);
        let opened = tokio::time::timeout(DEADLINE, opening).await.unwrap();
        opened.unwrap()
    }

    /// Clones a volume copy-on-write, as of a view. Every running node creates its segments, and those created before (`made`)
    /// serve. With `or_empty` they may start empty.
    pub(crate) async fn fork(
        &self,
        (view, id_of_view): (&VolumeReadView, u64),
        of: &VolumeSegmentLayout,
        made: &mut BTreeSet<SegmentId>,
        or_empty: bool,
    ) -> VolumeSegmentLayout {
        let layout = VolumeSegmentLayout {
            volume: VolumeId(String::from("cluster-FORK")),
            ..of.clone()
        };
        let complete = view.complete();
        for node in self.nodes.values() {
            let Some(host) = node.running.as_ref().and_then(|r| r.host.as_ref()) else {
                continue;
            };
            let of_node = |copies: &BTreeSet<SegmentId>| {
                let here = layout.groups.iter().flat_map(|(group, places)| {
                    let here = places
                        .places
                        .iter()
                        .filter(|(_, p)| p.address == node.address);
                    here.map(|(copy, _)| id(&layout, *group, *copy))
                });
                here.filter(|segment| !copies.contains(segment)).count()
            };
            let began = tokio::time::Instant::now();
            while of_node(made) > 0 {
                assert!(began.elapsed() < DEADLINE);
                let birth = |group, copy| match made.contains(&id(&layout, group, copy)) {
                    true => SegmentInitMode::Made,
                    false => SegmentInitMode::Fork(SegmentCloneSource {
                        source: id(of, group, copy),
                        complete: complete[&group],
                        view: id_of_view,
                        or_empty,
                    }),
                };
                let new = host.arrange(&layout, birth).await.unwrap();
                made.extend(new);
            }
            let served = host.arrange(&layout, |_, _| SegmentInitMode::Made).await;
            assert_eq!(served.unwrap(), []);
        }
        layout
    }

    /// The bytes of pages that a volume's segments take on a zone's node, excluding pages shared with a clone's source.
    pub(crate) fn page_bytes(&self, zone: char, layout: &VolumeSegmentLayout) -> u64 {
        let node = &self.nodes[&self.id(zone)];
        let host = node.running.as_ref().unwrap().host.as_ref().unwrap();
        let segments = host.segments(&layout.volume);
        let bytes = segments
            .iter()
            .map(|id| host.status(id).unwrap().page_bytes);
        bytes.sum()
    }

    /// Removes a volume's segments from every node.
    pub(crate) fn forget(&self, volume: &VolumeId) {
        for node in self.nodes.values() {
            let host = node.running.as_ref().and_then(|r| r.host.as_ref());
            host.unwrap().forget(volume).unwrap();
        }
    }

    /// Opens a read view that includes all acknowledged writes.
    pub(crate) async fn view_of(
        &self,
        layout: &VolumeSegmentLayout,
        id: u64,
    ) -> Result<VolumeReadView, PageIoError> {
        let caller = self.caller.clone();
        let layout = layout.clone();
        VolumeReadView::open_acknowledged(caller, layout, self.id('b'), id, DEADLINE).await
    }

    /// Creates a reader of the test volume's redo log, in zone b.
    pub(crate) fn redo(&self, id: u64) -> BackupRedoReader {
        let caller = self.caller.clone();
        let layout = self.layout.clone();
        BackupRedoReader::new(caller, layout, self.id('b'), id)
    }

    /// A read view built from the records of the surviving segments, without a writer.
    pub(crate) async fn surviving(&self, id: u64) -> Result<VolumeReadView, PageIoError> {
        let caller = self.caller.clone();
        let layout = self.layout.clone();
        VolumeReadView::open_surviving(caller, layout, self.id('b'), id, Duration::from_secs(2))
            .await
    }

    pub(crate) async fn view(&self, id: u64) -> Result<VolumeReadView, PageIoError> {
        VolumeReadView::open(self.caller.clone(), self.layout.clone(), self.id('b'), id).await
    }

    pub(crate) fn statuses(&self, zone: char) -> Vec<SegmentStatus> {
        let node = &self.nodes[&self.id(zone)];
        let host = node.running.as_ref().unwrap().host.as_ref().unwrap();
        let segments = host.segments(&self.layout.volume);
        segments
            .iter()
            .map(|segment| host.status(segment).unwrap())
            .collect()
    }

    /// Waits until every segment of the zone's node satisfies the predicate.
    pub(crate) async fn wait_for(&self, is: impl Fn(&SegmentStatus) -> bool, zone: char) {
        let all = async {
            while !self.statuses(zone).iter().all(&is) {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(DEADLINE, all).await.unwrap();
    }

    /// Waits until every segment has the whole log up to `vdl`.
    pub(crate) async fn wait_for_all(&self, vdl: quorate_volume::protocol::Lsn) {
        for zone in ZONES {
            self.wait_for(|status| status.complete.vdl >= vdl, zone)
                .await;
        }
    }

    /// Makes the nodes retain no obsolete log, from their next start on.
    pub(crate) fn keep_little_log(&mut self) {
        self.options.log_bytes_kept = 0;
        self.options.log_file_bytes = 4 << 10;
    }

    /// The node of that zone loses everything that it has on disk.
    pub(crate) fn lose(&mut self, zone: char) {
        let id = self.id(zone);
        let node = self.nodes.get_mut(&id).unwrap();
        node.running = None;
        node.folder = tempfile::tempdir().unwrap();
    }

    /// Flips a bit at the first occurrence of this text in a folder of the zone's node. The node must be stopped.
    pub(crate) fn damage(&self, zone: char, folder: &str, text: &[u8]) {
        let node = &self.nodes[&self.id(zone)];
        assert!(node.running.is_none());
        let mut folders = vec![node.folder.path().join(folder)];
        while let Some(folder) = folders.pop() {
            for entry in std::fs::read_dir(folder).unwrap() {
                let path = entry.unwrap().path();
                if path.is_dir() {
                    folders.push(path);
                    continue;
                }
                let mut bytes = std::fs::read(&path).unwrap();
                let found = opened::opened(&bytes)
                    .windows(text.len())
                    .position(|window| window == text);
                if let Some(at) = found {
                    bytes[at] ^= 1;
                    std::fs::write(path, bytes).unwrap();
                    return;
                }
            }
        }
        panic!("no file holds the text");
    }

    /// Waits until `text` occurs at least `times` times in the files of a folder on the zone's node.
    pub(crate) async fn wait_for_text(&self, zone: char, folder: &str, text: &[u8], times: u64) {
        let folder = self.nodes[&self.id(zone)].folder.path().join(folder);
        let count = || {
            let files = std::fs::read_dir(&folder).unwrap();
            let bytes: Vec<u8> = files
                .flat_map(|file| opened::opened(&std::fs::read(file.unwrap().path()).unwrap()))
                .collect();
            bytes
                .windows(text.len())
                .filter(|window| *window == text)
                .count() as u64
        };
        let all = async {
            while count() < times {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(DEADLINE, all).await.unwrap();
    }

    /// The segments that the zone's node was found to have lost.
    pub(crate) fn lost(&self, zone: char) -> Vec<SegmentId> {
        let node = &self.nodes[&self.id(zone)];
        let host = node.running.as_ref().unwrap().host.as_ref().unwrap();
        host.lost(&self.layout.volume)
    }

    /// Whether some node would remove a segment that this layout does not list.
    pub(crate) fn removes_some(&self, layout: &VolumeSegmentLayout) -> bool {
        let running = self.nodes.values().filter_map(|node| node.running.as_ref());
        let mut hosts = running.filter_map(|running| running.host.as_ref());
        hosts.any(|host| host.removes_some(layout))
    }

    /// Makes every running node apply its log records to its pages at once.
    pub(crate) async fn coalesce(&self) {
        for node in self.nodes.values() {
            if let Some(host) = node.running.as_ref().and_then(|r| r.host.as_ref()) {
                host.coalesce_now().await;
            }
        }
    }

    async fn arrange(&mut self) {
        for node in self.nodes.values() {
            if let Some(host) = node.running.as_ref().and_then(|r| r.host.as_ref()) {
                self.made = arrange(host, &self.layout, std::mem::take(&mut self.made)).await;
            }
        }
    }

    pub(crate) async fn grow_to(&mut self, groups: u32) {
        while self.layout.groups.len() < groups as usize {
            self.add_group();
        }
        self.arrange().await;
    }

    /// Starts replacing a copy of group 0 with a new copy on the same node.
    pub(crate) async fn replace(&mut self, suspect: u32, new: u32) {
        let group = self.layout.groups.get_mut(&GroupIndex(0)).unwrap();
        group.membership = group.membership.begin_replacement(suspect, new).unwrap();
        let place = group.places[&suspect].clone();
        group.places.insert(new, place);
        self.arrange().await;
    }

    /// Completes the replacement of a segment: the new copy stays, and the suspect copy leaves.
    pub(crate) async fn settle(&mut self) {
        let group = self.layout.groups.get_mut(&GroupIndex(0)).unwrap();
        group.membership = group.membership.end_replacement(true).unwrap();
        let copies = group.membership.copies();
        group.places.retain(|copy, _| copies.contains(copy));
        self.arrange().await;
    }
}
