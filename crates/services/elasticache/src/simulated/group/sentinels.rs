//! Three Sentinels, one beside each member, and what they do to the servers that they watch. After Redis's `sentinel.c` with the
//! periods that `quorate_engines::sentinel` sets; their agents introduce them to each other.

use rand::RngExt;
use rand::rngs::StdRng;

use crate::simulated::data::{MEMBERS, SimulatedEngineData};

/// The Sentinel's down-after timeout. This and the following times are in steps of 100 ms.
const DOWN_AFTER: u64 = 10;
/// The total simulation steps that a Sentinel waits before a failover. It waits for the primary's port to close, or while its agent
/// probes the silent node.
const GONE_AFTER: u64 = 30;
const FAILOVER_TIMEOUT: u64 = 20;
/// The maximum jitter of a Sentinel's retry.
const DESYNC_MAX: u64 = 10;
const INFO_PERIOD: u64 = 10;
/// A replica is promotable only if it has answered within this many simulation steps, which is five pings.
const FRESH: u64 = 20;
/// How many simulation steps a server may follow the wrong primary before a Sentinel reconfigures it.
const CONTRADICTION_MAX: u64 = FAILOVER_TIMEOUT;
/// Sentinels do not promote a replica whose link was already down for this long when its primary failed: ten times `DOWN_AFTER`.
const UNLINKED_MAX: u64 = 10 * DOWN_AFTER;

#[derive(Debug, Clone, Copy, Default)]
struct SimulatedSentinelServerView {
    /// When the server last answered this Sentinel.
    heard: u64,
    /// When the server last reported its replication state.
    reported_at: u64,
    follows: Option<usize>,
    /// Since when the server has reported its current primary.
    follows_since: u64,
    offset: usize,
    promotable: bool,
    unlinked_since: Option<u64>,
}

#[derive(Debug, Clone, Copy)]
struct SimulatedSentinelFailover {
    epoch: u64,
    since: u64,
    promoted: usize,
}

/// A simulated Sentinel's monitoring state for the replication group.
#[derive(Debug, Clone)]
pub(super) struct SimulatedSentinelMonitor {
    pub(super) primary: usize,
    pub(super) config_epoch: u64,
    pub(super) replicas: [bool; MEMBERS],
    pub(super) down_since: Option<u64>,
    /// How many Sentinels must agree for this one to lead a failover.
    pub(super) quorum: u16,
    known: [SimulatedSentinelServerView; MEMBERS],
    failover: Option<SimulatedSentinelFailover>,
    /// When this Sentinel last tried to lead a failover, or voted for another Sentinel to lead one.
    tried: Option<u64>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct SimulatedSentinel {
    pub(super) runs: bool,
    pub(super) watch: Option<SimulatedSentinelMonitor>,
    /// The newest election epoch that this Sentinel knows. The next field is the newest epoch in which it has voted.
    epoch: u64,
    voted: u64,
}

impl SimulatedSentinel {
    pub(super) fn start(&mut self) {
        self.runs = true;
        self.watch = None;
        // A restarted Sentinel's epoch is one above those in its configuration file.
        self.epoch = self.epoch.max(self.voted) + 1;
        self.voted = self.epoch;
    }

    pub(super) fn watch(&mut self, primary: usize, elected: u64, now: u64) {
        self.epoch = self.epoch.max(elected);
        let known = SimulatedSentinelServerView {
            heard: now,
            reported_at: now,
            follows_since: now,
            ..SimulatedSentinelServerView::default()
        };
        self.watch = Some(SimulatedSentinelMonitor {
            primary,
            config_epoch: elected,
            replicas: [false; MEMBERS],
            down_since: None,
            quorum: u16::MAX,
            known: [known; MEMBERS],
            failover: None,
            tried: None,
        });
    }

    /// Tells this Sentinel of a primary, as its agent or another Sentinel's failover does.
    pub(super) fn learn_primary(&mut self, primary: usize, config_epoch: u64, now: u64) {
        self.epoch = self.epoch.max(config_epoch);
        if let Some(watch) = self
            .watch
            .as_mut()
            .filter(|w| w.config_epoch < config_epoch)
        {
            watch.switch(primary, config_epoch, now);
        }
    }

    /// Asks this simulated Sentinel to vote for a failover leader in `epoch`. Returns true if it grants the vote, which it does
    /// unless it has voted in that epoch or a later one.
    fn votes(&mut self, epoch: u64, tried: Option<u64>) -> bool {
        self.epoch = self.epoch.max(epoch);
        let is_first = self.voted < epoch;
        if is_first {
            self.voted = epoch;
            if let Some(watch) = &mut self.watch {
                watch.tried = tried;
            }
        }
        is_first
    }
}

impl SimulatedSentinelMonitor {
    /// Whether this Sentinel knows the server as a replica that it may promote.
    pub(super) fn may_promote(&self, member: usize) -> bool {
        self.replicas[member] && self.known[member].promotable
    }

    fn looks_sane(&self, now: u64) -> bool {
        let known = &self.known[self.primary];
        known.follows.is_none()
            && self.down_since.is_none()
            && now - known.reported_at < 2 * INFO_PERIOD
    }

    /// Updates the Sentinel's view of a server from that server's status.
    fn ask(&mut self, member: usize, servers: &[SimulatedEngineData], now: u64) {
        let known = &mut self.known[member];
        let data = &servers[member];
        known.heard = now;
        if now - known.reported_at < INFO_PERIOD {
            return;
        }
        if known.follows != data.follows {
            (known.follows, known.follows_since) = (data.follows, now);
        }
        (known.reported_at, known.offset) = (now, data.log.len());
        known.promotable = data.promotable;
        known.unlinked_since = data.unlinked_since;
        if member == self.primary && data.follows.is_none() {
            for (replica, data) in servers.iter().enumerate() {
                self.replicas[replica] |= data.linked && data.follows == Some(member);
            }
        }
    }

    /// Chooses the replica that the simulated Sentinel would promote: the eligible one with the highest replication offset.
    fn best(&self, now: u64) -> Option<usize> {
        let down_for = self.down_since.map_or(0, |since| now - since);
        let fits = |member: &usize| {
            let known = &self.known[*member];
            let unlinked = known.unlinked_since.map_or(0, |since| now - since);
            *member != self.primary
                && self.may_promote(*member)
                && now - known.heard <= DOWN_AFTER
                && now - known.reported_at <= FRESH
                && unlinked <= down_for + UNLINKED_MAX
        };
        let able = (0..MEMBERS).filter(fits);
        able.max_by_key(|member| (self.known[*member].offset, MEMBERS - member))
    }

    /// Switches the Sentinel's view to a new primary, with all other servers as its replicas.
    fn switch(&mut self, primary: usize, config_epoch: u64, now: u64) {
        self.config_epoch = config_epoch;
        self.failover = None;
        if self.primary != primary {
            self.replicas[self.primary] = true;
            self.replicas[primary] = false;
            self.primary = primary;
            // The Sentinel forgets the servers' states, as `sentinelResetMasterAndChangeAddress` does, and queries them again at
            // once.
            self.known = [SimulatedSentinelServerView {
                heard: now,
                follows_since: now,
                ..SimulatedSentinelServerView::default()
            }; MEMBERS];
            self.down_since = None;
        }
    }
}

/// Advances all Sentinels by one step, and describes any promotion. `reached` says which hosts are reachable.
pub(super) fn step(
    all: &mut [SimulatedSentinel],
    servers: &mut [SimulatedEngineData],
    reached: [bool; MEMBERS],
    now: u64,
    rng: &mut StdRng,
) -> Option<String> {
    let mut reported = None;
    for own in 0..MEMBERS {
        let meets = |other: usize| other == own || (reached[own] && reached[other]);
        let Some(mut watch) = all[own].watch.take().filter(|_| all[own].runs) else {
            continue;
        };
        for member in (0..MEMBERS).filter(|member| meets(*member) && servers[*member].runs) {
            if member == watch.primary || watch.replicas[member] {
                watch.ask(member, servers, now);
            }
        }
        notice_down(&mut watch, now);
        if watch.failover.is_none() {
            correct(&watch, servers, &meets, now);
        }
        let others: Vec<usize> = (0..MEMBERS)
            .filter(|other| *other != own && meets(*other) && all[*other].runs)
            .collect();
        if let Some(failover) = elect(all, own, &others, &mut watch, now, rng) {
            let promoted = failover.promoted;
            let epoch = failover.epoch;
            reported = Some(format!("Sentinel {own} promotes {promoted} in {epoch}"));
            servers[promoted].turn(None);
            watch.failover = Some(failover);
        }
        let before = watch.config_epoch;
        finish(&mut watch, servers, &meets, now);
        for other in others.into_iter().filter(|_| watch.config_epoch > before) {
            all[other].learn_primary(watch.primary, watch.config_epoch, now);
        }
        all[own].watch = Some(watch);
    }
    reported
}

/// Requests votes once another Sentinel also considers the primary down. With a majority, returns the replica to promote.
fn elect(
    all: &mut [SimulatedSentinel],
    own: usize,
    others: &[usize],
    watch: &mut SimulatedSentinelMonitor,
    now: u64,
    rng: &mut StdRng,
) -> Option<SimulatedSentinelFailover> {
    let watches = |sentinel: &SimulatedSentinel, is_down: bool| {
        let theirs = sentinel.watch.as_ref();
        theirs.is_some_and(|w| w.primary == watch.primary && (!is_down || w.down_since.is_some()))
    };
    let tried = watch.tried;
    let may_try = tried.is_none_or(|tried| now >= tried + 2 * FAILOVER_TIMEOUT)
        && usize::from(watch.quorum) <= MEMBERS;
    let is_down =
        watch.down_since.is_some() && others.iter().any(|other| watches(&all[*other], true));
    if watch.failover.is_some() || !is_down || !may_try {
        return None;
    }
    let requested = others.iter().filter(|other| watches(&all[**other], false));
    let requested: Vec<usize> = requested.copied().collect();
    watch.tried = Some(now + rng.random_range(0..DESYNC_MAX));
    let epoch = all[own].epoch + 1;
    let own_vote = all[own].votes(epoch, watch.tried);
    let votes = requested
        .into_iter()
        .filter(|other| all[*other].votes(epoch, watch.tried));
    let elected = votes.count() > 0 && own_vote;
    watch
        .best(now)
        .filter(|_| elected)
        .map(|promoted| SimulatedSentinelFailover {
            epoch,
            since: now,
            promoted,
        })
}

/// Finishes a simulated Sentinel's failover: once the promoted server reports that it is primary, points the other servers at it.
fn finish(
    watch: &mut SimulatedSentinelMonitor,
    servers: &mut [SimulatedEngineData],
    meets: &impl Fn(usize) -> bool,
    now: u64,
) {
    let Some(failover) = watch.failover else {
        return;
    };
    let known = watch.known[failover.promoted];
    if known.follows.is_none() && known.reported_at > failover.since {
        watch.switch(failover.promoted, failover.epoch, now);
        for member in (0..MEMBERS).filter(|member| meets(*member)) {
            if watch.replicas[member] && servers[member].runs {
                servers[member].turn(Some(failover.promoted));
            }
        }
    } else if now - failover.since > FAILOVER_TIMEOUT {
        watch.failover = None;
    }
}

/// Marks the primary as down if it is silent, or has long reported itself as a replica.
fn notice_down(watch: &mut SimulatedSentinelMonitor, now: u64) {
    let known = &watch.known[watch.primary];
    let demoted =
        known.follows.is_some() && now - known.follows_since > DOWN_AFTER + 2 * INFO_PERIOD;
    let gone = now - known.heard > GONE_AFTER || demoted;
    watch.down_since = gone.then(|| watch.down_since.unwrap_or(now));
}

/// Makes a simulated Sentinel reconfigure the replicas that have followed the wrong primary for too long.
fn correct(
    watch: &SimulatedSentinelMonitor,
    servers: &mut [SimulatedEngineData],
    meets: &impl Fn(usize) -> bool,
    now: u64,
) {
    if !watch.looks_sane(now) {
        return;
    }
    for member in (0..MEMBERS).filter(|member| watch.replicas[*member] && meets(*member)) {
        let known = &watch.known[member];
        let is_heard = now - known.heard <= DOWN_AFTER && servers[member].runs;
        let contradicts = known.reported_at == now
            && known.follows.is_some_and(|other| other != watch.primary)
            && now - known.follows_since > CONTRADICTION_MAX;
        if is_heard && contradicts {
            servers[member].turn(Some(watch.primary));
        }
    }
}
