//! The notes that the request side of a connection sends to its reply side, through the engine.

use crate::requests::encode;

/// The commands that serverless caches lack ("Supported and restricted commands" in AWS's user guide).
/// The last two need an index by slot, which an engine without cluster mode does not keep.
#[rustfmt::skip]
pub(super) const MISSING: &[(&str, &str)] = &[
    ("acl", "log"), ("client", "caching"), ("client", "getredir"), ("client", "id"), ("client", "info"), ("client", "kill"),
    ("client", "list"), ("client", "no-evict"), ("client", "pause"), ("client", "tracking"), ("client", "trackinginfo"),
    ("client", "unblock"), ("client", "unpause"), ("cluster", "count-failure-reports"), ("cluster", "links"), ("commandlog", ""),
    ("fcall", ""), ("fcall_ro", ""), ("function", ""), ("keys", ""), ("lastsave", ""), ("latency", ""), ("memory", ""),
    ("monitor", ""), ("move", ""), ("object", ""), ("pfdebug", ""), ("pfselftest", ""), ("psubscribe", ""), ("pubsub", "numpat"),
    ("punsubscribe", ""), ("script", "kill"), ("slowlog", ""), ("swapdb", ""), ("wait", ""),
    ("cluster", "countkeysinslot"), ("cluster", "getkeysinslot"),
];

/// The answer that the front gives in the engine's place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    /// The command at the mark's index of [`MISSING`] is unknown.
    Missing,
    TooManyArguments,
    /// A `MOVED` redirect to the primary, for the slot that the mark carries.
    Moved,
    /// Replies with the number that the mark carries.
    Number,
    Ok,
    Hello,
    Info,
    Slots,
    Shards,
    Nodes,
    Replicas,
    ClusterInfo,
    NodeId,
    ShardId,
}

#[rustfmt::skip]
const ANSWERS: [Answer; 14] = [
    Answer::Missing, Answer::TooManyArguments, Answer::Moved, Answer::Number, Answer::Ok, Answer::Hello, Answer::Info,
    Answer::Slots, Answer::Shards, Answer::Nodes, Answer::Replicas, Answer::ClusterInfo, Answer::NodeId, Answer::ShardId,
];

/// An answer, with the number that some answers need.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Mark(pub(super) Answer, pub(super) i64);

impl Mark {
    /// The name that replaces a command's own. The engine refuses it as unknown, which also aborts an open transaction.
    pub(super) fn name(self) -> String {
        format!("front:{}:{}", self.0 as u8, self.1)
    }

    /// Parses the mark from the engine's unknown-command error for [`Mark::name`].
    pub(super) fn of_refusal(line: &[u8]) -> Option<Mark> {
        Mark::parse(line.strip_prefix(b"-ERR unknown command 'front:")?)
    }

    /// A command without effect that goes before the marked one. `HELLO` needs neither a login nor permissions.
    pub(super) fn prefix(self) -> Vec<u8> {
        encode(&[b"HELLO", b"2", self.name().as_bytes()])
    }

    /// The mark in the engine's reply to [`Mark::prefix`].
    pub(super) fn of_prefix(line: &[u8]) -> Option<Mark> {
        // A subscriber may not send `HELLO`, nor any marked command: the next error passes whatever the mark is.
        if line.starts_with(b"-ERR Can't execute 'hello'") {
            return Some(Mark(Answer::Ok, 0));
        }
        Mark::parse(line.strip_prefix(b"-ERR Syntax error in HELLO option 'front:")?)
    }

    fn parse(rest: &[u8]) -> Option<Mark> {
        let quoted = rest.split(|byte| *byte == b'\'').next()?;
        let (code, number) = str::from_utf8(quoted).ok()?.split_once(':')?;
        let code: u8 = code.parse().ok()?;
        let answer = ANSWERS.into_iter().find(|answer| *answer as u8 == code)?;
        Some(Mark(answer, number.parse().ok()?))
    }
}
