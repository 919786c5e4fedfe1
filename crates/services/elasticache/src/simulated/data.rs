//! A model of the engines' data and of its replication.

use quorate_base::Epoch;
use quorate_engines::redis::RedisServerInfo;

use crate::decide::fixture;
use crate::model::{MemberReport, ReplicationLink, ReportedEngineState};

pub(super) const MEMBERS: usize = 3;

/// A model engine's data and replication state.
#[derive(Debug, Clone)]
pub(super) struct SimulatedEngineData {
    pub(super) runs: bool,
    /// The ids of the writes that the simulated server has in memory.
    pub(super) log: Vec<u32>,
    /// The ids of the writes on the simulated server's disk, which it loads at a start.
    pub(super) disk: Vec<u32>,
    /// The primary from which the simulated server replicates; none if it is a primary.
    pub(super) follows: Option<usize>,
    pub(super) linked: bool,
    /// When the replication link broke. The engine reports that until it has a new link.
    pub(super) unlinked_since: Option<u64>,
    /// Since when the engine's data has been complete, because it synced or served after its start.
    pub(super) whole_since: Option<u64>,
    /// When the simulated server synced from its latest primary.
    pub(super) copied_since: u64,
    /// Whether the server's agent lets Sentinels promote it.
    pub(super) promotable: bool,
    /// The simulation steps left until the server's full sync completes.
    copying: Option<u64>,
}

impl AsMut<SimulatedEngineData> for SimulatedEngineData {
    fn as_mut(&mut self) -> &mut SimulatedEngineData {
        self
    }
}

impl SimulatedEngineData {
    /// The state of a running engine with complete data.
    pub(super) fn new(follows: Option<usize>) -> SimulatedEngineData {
        SimulatedEngineData {
            runs: true,
            log: Vec::new(),
            disk: Vec::new(),
            follows,
            linked: follows.is_some(),
            unlinked_since: None,
            whole_since: Some(0),
            copied_since: 0,
            promotable: true,
            copying: None,
        }
    }

    /// The state of a simulated server that is stopped and has lost its data.
    pub(super) fn lost() -> SimulatedEngineData {
        SimulatedEngineData {
            runs: false,
            linked: false,
            whole_since: None,
            ..SimulatedEngineData::new(None)
        }
    }

    pub(super) fn start(&mut self) {
        self.runs = true;
        self.log = self.disk.clone();
        (self.linked, self.unlinked_since, self.copying) = (false, None, None);
    }

    pub(super) fn end(&mut self, in_order: bool) {
        if in_order {
            self.disk = self.log.clone();
        }
        (self.runs, self.linked) = (false, false);
        self.whole_since = self.whole_since.filter(|_| in_order);
    }

    pub(super) fn turn(&mut self, follows: Option<usize>) {
        self.follows = follows;
        (self.linked, self.unlinked_since, self.copying) = (false, None, None);
    }

    pub(super) fn is_copying(&self) -> bool {
        self.copying.is_some()
    }

    /// The agent's report on this engine. `lost_ms`: for how long it has been without its primary.
    pub(super) fn report(
        &self,
        engine: ReportedEngineState,
        epoch: Epoch,
        is_whole: bool,
        lost_ms: Option<u64>,
    ) -> MemberReport {
        MemberReport {
            engine,
            epoch,
            started: 0,
            link: self.follows.map(|_| ReplicationLink {
                up: self.linked,
                copying: self.is_copying(),
                lag_bytes: None,
            }),
            offset: self.log.len() as u64,
            memory_bytes: 0,
            primary_lost: lost_ms.is_some(),
            primary_lost_ms: lost_ms.unwrap_or(0),
            primary_dead: false,
            uncovered: false,
            is_whole,
            has_epoch: 0,
            measured_for: None,
            detail: None,
        }
    }

    /// The answer to `INFO`.
    pub(super) fn info(&self) -> RedisServerInfo {
        RedisServerInfo::parse(&match self.follows {
            None => String::from("role:master\n"),
            Some(primary) => format!(
                "role:slave\nmaster_host:{}\nmaster_port:{}\nmaster_link_status:{}\nmaster_sync_in_progress:{}\n",
                fixture::at(number(primary)).ip(),
                fixture::at(number(primary)).port(),
                if self.linked { "up" } else { "down" },
                u8::from(self.copying.is_some())
            ),
        })
    }
}

/// Converts a simulated server's index to its member number in the catalog record, which counts from 1.
pub(super) fn number(member: usize) -> u16 {
    u16::try_from(member).expect("few members") + 1
}

/// Starts or advances the replicas' full syncs.
pub(super) fn replicate(
    all: &mut [impl AsMut<SimulatedEngineData>],
    reached: [bool; MEMBERS],
    copy_steps: u64,
    now: u64,
) {
    for (own, is_reached) in reached.into_iter().enumerate() {
        let Some(primary) = all[own].as_mut().follows else {
            continue;
        };
        let Ok([server, source]) = all.get_disjoint_mut([own, primary]) else {
            continue;
        };
        let server = server.as_mut();
        let source = source.as_mut();
        let able = source.runs && (source.follows.is_none() || source.linked);
        if !(server.runs && able && is_reached && reached[primary]) {
            let broke = server.linked.then_some(now);
            server.unlinked_since = broke.or(server.unlinked_since);
            (server.linked, server.copying) = (false, None);
            continue;
        }
        if server.linked {
            // A linked replica needs no catching up: the model adds each write to both logs at once.
            continue;
        }
        if !source.log.starts_with(&server.log) {
            let left = server.copying.unwrap_or(copy_steps);
            server.copying = left.checked_sub(1);
            if server.copying.is_some() {
                continue;
            }
        }
        (server.linked, server.unlinked_since, server.copying) = (true, None, None);
        server.copied_since = now;
        server.log.clone_from(&source.log);
        let whole = source.whole_since.is_some();
        server.whole_since = whole.then(|| server.whole_since.unwrap_or(now));
    }
}

/// Applies a write at `primary` and its replicas. Returns whether any replica got it.
pub(super) fn write(
    all: &mut [impl AsMut<SimulatedEngineData>],
    primary: usize,
    write: u32,
    now: u64,
) -> bool {
    let mut has = [false; MEMBERS];
    has[primary] = true;
    // Repeat once per member, because replication may be chained.
    for _ in 0..MEMBERS {
        for (member, server) in all.iter_mut().enumerate() {
            let data = server.as_mut();
            has[member] |= data.linked && data.follows.is_some_and(|primary| has[primary]);
        }
    }
    let mut copies = 0;
    for server in all.iter_mut().zip(has).filter(|(_, has)| *has) {
        let data = server.0.as_mut();
        data.log.push(write);
        copies += u32::from(data.linked && data.follows == Some(primary));
    }
    all[primary].as_mut().whole_since.get_or_insert(now);
    copies > 0
}
