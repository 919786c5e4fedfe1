//! Marks: tags that the proxy injects into requests and the engine echoes in errors, so that the proxy knows which reply to
//! rewrite.

use crate::redis_request_parser::encode;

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

/// The reply that the proxy sends instead of the engine's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SubstituteReply {
    /// The proxy replies with an unknown-command error. The request's tag holds the command's index in [`MISSING`].
    Missing,
    TooManyArguments,
    /// A `MOVED` redirect to the primary, for the slot that the request was tagged with.
    Moved,
    /// An integer reply, with the number that the request was tagged with.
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
const ANSWERS: [SubstituteReply; 14] = [
    SubstituteReply::Missing, SubstituteReply::TooManyArguments, SubstituteReply::Moved, SubstituteReply::Number, SubstituteReply::Ok, SubstituteReply::Hello, SubstituteReply::Info,
    SubstituteReply::Slots, SubstituteReply::Shards, SubstituteReply::Nodes, SubstituteReply::Replicas, SubstituteReply::ClusterInfo, SubstituteReply::NodeId, SubstituteReply::ShardId,
];

/// A tag that the cache proxy puts on a Redis request, and that the engine echoes. It holds the reply that the proxy must send
/// instead of the engine's, and a number for that reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ReplySubstitutionTag(pub(super) SubstituteReply, pub(super) i64);

impl ReplySubstitutionTag {
    /// The fake command name that carries this tag in place of the real command. The engine rejects it as unknown, which also
    /// aborts an open transaction.
    pub(super) fn name(self) -> String {
        format!("front:{}:{}", self.0 as u8, self.1)
    }

    /// Recovers the proxy's request tag from the server's unknown-command error, which quotes the fake command of
    /// [`ReplySubstitutionTag::name`].
    pub(super) fn of_refusal(line: &[u8]) -> Option<ReplySubstitutionTag> {
        ReplySubstitutionTag::parse(line.strip_prefix(b"-ERR unknown command 'front:")?)
    }

    /// Encodes a `HELLO` command that has no effect and carries this tag. The proxy sends it before a client's command. When the
    /// engine echoes the tag, the proxy rewrites the next reply. `HELLO` needs neither a login nor permissions.
    pub(super) fn prefix(self) -> Vec<u8> {
        encode(&[b"HELLO", b"2", self.name().as_bytes()])
    }

    /// Parses the tag that the engine echoes in its reply to [`ReplySubstitutionTag::prefix`].
    pub(super) fn of_prefix(line: &[u8]) -> Option<ReplySubstitutionTag> {
        // Redis refuses both the proxy's `HELLO` and the client's next command on a connection that has pub/sub subscriptions. The
        // next reply is therefore an error too, and the proxy never rewrites errors.
        if line.starts_with(b"-ERR Can't execute 'hello'") {
            return Some(ReplySubstitutionTag(SubstituteReply::Ok, 0));
        }
        ReplySubstitutionTag::parse(
            line.strip_prefix(b"-ERR Syntax error in HELLO option 'front:")?,
        )
    }

    fn parse(rest: &[u8]) -> Option<ReplySubstitutionTag> {
        let quoted = rest.split(|byte| *byte == b'\'').next()?;
        let (code, number) = str::from_utf8(quoted).ok()?.split_once(':')?;
        let code: u8 = code.parse().ok()?;
        let answer = ANSWERS.into_iter().find(|answer| *answer as u8 == code)?;
        Some(ReplySubstitutionTag(answer, number.parse().ok()?))
    }
}
