//! A host's timeouts, limits and configuration.

use std::sync::Arc;
use std::time::Duration;

use quorate_cipher::Cipher;

use crate::host::faults::InjectedFaults;
use crate::single_group_types::{VoterId, VoterNodeAddress};

/// How long a follower refuses its vote to others after it confirmed a leader, by its own clock.
pub(crate) const PROMISE: Duration = Duration::from_millis(500);
/// The leader's read lease: how long it may serve reads after a quorum confirmed it, counted from before it asked. It is a fifth
/// shorter than the followers' promise not to vote (`PROMISE`), so clock rates may differ by 10 %.
pub(crate) const LEASE: Duration = Duration::from_millis(400);
/// A read renews the leader's lease early when less than this remains.
pub(crate) const LEASE_RENEWED_BELOW: Duration = Duration::from_millis(150);
/// Timeout for one voter to confirm the leader's leadership.
pub(crate) const CONFIRM_TIMEOUT: Duration = Duration::from_millis(400);

/// Longest wait for a peer's answer to appended entries.
pub(crate) const APPEND_TIMEOUT_MS: u64 = 3_000;
/// The timeout of a vote request, which needs two fsyncs. After each append, openraft also refuses votes for this long plus one
/// millisecond, so it must be well below the election timeout.
pub(crate) const VOTE_TIMEOUT_MS: u64 = 500;
/// The time limit for a peer to handle one Raft message of a batch, so that it does not hold up the rest. A slower message is
/// retried, and has finished by then.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);

/// Backoff after the first attempt to form a group whose other voters are not up yet. It grows linearly, because each attempt
/// cancels the previous one.
pub(crate) const FORM_RETRY_MS: std::ops::Range<u64> = 25..45;
/// The number of quick election attempts by a new group's preferred leader, before it falls back to normal election timeouts.
pub(crate) const FORM_TRIES_MAX: u32 = 16;
/// The number of quick election attempts after a Raft leader is known to be dead. Their first backoff is four times that of a new
/// group.
pub(crate) const SUCCEED_TRIES: u32 = FORM_TRIES_MAX - 3;
/// The range of the random election delay after the leader's process has restarted or exited.
pub(crate) const REELECT_MS: std::ops::Range<u64> = 20..320;
/// Multiplier of the election timeout for a replica whose log is known to be behind another's.
pub(crate) const OUTRANKED_FACTOR: u32 = 3;
/// How often the host polls for groups that need an election.
pub(crate) const POLL_EVERY: Duration = Duration::from_millis(50);

/// Maximum queued proposals in one Raft group; more are refused as unavailable.
pub(crate) const PROPOSALS_WAITING_MAX: usize = 8_192;
/// Maximum commands in one log entry.
pub(crate) const COMMANDS_PER_ENTRY_MAX: usize = 512;
/// Bytes of commands in one log entry; a larger command has an entry to itself.
pub(crate) const ENTRY_BYTES_MAX: usize = 1 << 20;
/// Maximum log entries in flight for one group. Commands that arrive meanwhile are batched into the next. Allowing two shrinks
/// the batches, and was measured to cost a fifth of a core's throughput.
pub(crate) const ENTRIES_IN_FLIGHT_MAX: usize = 1;

/// Maximum entries in one message to a follower.
pub(crate) const APPEND_ENTRIES_MAX: u64 = 256;
/// Bytes of entries in one message to a follower, but one entry at least.
pub(crate) const APPEND_BYTES_MAX: usize = 4 << 20;
/// Newest entries that one group keeps in memory.
pub(crate) const CACHED_ENTRIES_MAX: usize = 256;
/// Bytes of newest entries that one group keeps in memory.
pub(crate) const CACHED_BYTES_MAX: usize = 2 << 20;

/// Maximum batches of Raft messages in flight to one peer.
pub(crate) const BUNDLES_IN_FLIGHT_MAX: usize = 2;
/// Maximum Raft messages in one batched RPC.
pub(crate) const BUNDLE_MESSAGES_MAX: usize = 256;
/// Maximum queued messages for one peer. Further ones are dropped, as a network might.
pub(crate) const MESSAGES_WAITING_MAX: usize = 16_384;
/// How long the leader delays sending its commit index to followers when more writes are queued. The next append carries the index
/// anyway.
pub(crate) const NOTICE_DELAY: Duration = Duration::from_millis(15);
/// A group whose appends are closer together than this is busy.
pub(crate) const BUSY_WITHIN: Duration = Duration::from_millis(5);
/// How long a busy group delays sending its commit index when no writes are queued, in case the next append carries it.
pub(crate) const BUSY_NOTICE_DELAY: Duration = Duration::from_millis(4);
/// In a busy Raft group, the delay between appends to a follower that the last commit's quorum did not need. That follower then
/// gets larger batches.
pub(crate) const SPARE_FOLLOWER_PAUSE: Duration = Duration::from_millis(8);
/// The backoff before the leader resends a lost commit index update.
pub(crate) const NOTICE_AGAIN_AFTER: Duration = Duration::from_millis(400);

/// The size of one chunk of a snapshot transfer.
pub(crate) const SNAPSHOT_PIECE_BYTES: usize = 1 << 20;
/// Timeout for sending one snapshot chunk to a peer.
pub(crate) const SNAPSHOT_PIECE_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest wait for a peer to load a snapshot.
pub(crate) const SNAPSHOT_LOAD_TIMEOUT: Duration = Duration::from_secs(300);
/// Snapshots that a host sends at a time; others wait.
pub(crate) const SNAPSHOTS_SENT_MAX: usize = 2;
/// An incoming snapshot transfer that is idle for this long counts as abandoned.
pub(crate) const SNAPSHOT_IDLE_MAX: Duration = Duration::from_secs(60);

/// Timeouts and limits of a node's multi-Raft host.
#[derive(Debug, Clone)]
pub struct RaftHostConfig {
    /// Encrypts the log and incoming snapshots.
    pub cipher: Cipher,
    /// The interval between a host's heartbeats to each peer host.
    pub pulse_ms: u64,
    /// The minimum election timeout: how long the leader's host must be silent.
    pub silence_ms_min: u64,
    /// The maximum election timeout. Each replica picks a random one between the minimum and this.
    pub silence_ms_max: u64,
    /// The number of log entries after which a group's state machine is flushed, so that its log can be truncated.
    pub flush_every_entries: u64,
    /// Bytes of a group's entries after which its state machine is flushed.
    pub flush_every_bytes: u64,
    /// The number of Raft log entries kept below the last flush, so that a replica that was briefly down needs no snapshot.
    pub keep_entries: u64,
    /// An artificial apply delay on followers, for observing replication lag.
    pub follower_delay: Duration,
    /// The injected network and disk faults, for tests and drills.
    #[doc(hidden)]
    pub faults: Arc<InjectedFaults>,
}

impl Default for RaftHostConfig {
    fn default() -> RaftHostConfig {
        RaftHostConfig {
            cipher: Cipher::ephemeral(),
            pulse_ms: 150,
            silence_ms_min: 900,
            silence_ms_max: 1_200,
            flush_every_entries: 4_096,
            flush_every_bytes: 32 << 20,
            keep_entries: 1_024,
            follower_delay: Duration::ZERO,
            faults: Arc::default(),
        }
    }
}

/// The initial voters of a Raft group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InitialVoters {
    /// All initial voters, including this one.
    pub voters: Vec<VoterNodeAddress>,
    /// The voter that starts the first election at once.
    pub preferred_leader: VoterId,
    /// Whether the group is known to have had a leader. If so, a voter with an empty log must not treat the group as new.
    pub has_served: bool,
}
