//! Meters a serverless cache's requests in ECPUs, and tags those that the proxy answers. Values stream through unbuffered.

use super::advertised_topology::slot_of;
use super::reply_substitution::{MISSING, ReplySubstitutionTag, SubstituteReply};
use crate::client_access_policy::ServerlessFrontSettings;
use crate::ecpu_meter::{ECPU_BYTES, EcpuCost, EcpuMeter};
use crate::redis_request_parser::{HELD_BYTES_MAX, ParseStopReason, argument, count, is, line};

/// A replica's agent sends this to the primary's front proxy, with the ECPUs used since its last call. The reply is the ECPU
/// balance.
pub const SETTLE_COMMAND: &str = "quorate-settle";
/// Maximum arguments of a command, as in AWS.
pub(super) const ARGUMENTS_MAX: usize = 3_999;
/// Commands that cost no ECPUs. Clients use them to connect and for health checks, which must work while a cache is throttled.
const FREE: [&str; 12] = [
    "asking",
    "auth",
    "client",
    "cluster",
    "command",
    "hello",
    "info",
    "ping",
    "quit",
    "readonly",
    "readwrite",
    "select",
];
/// The commands whose leading arguments the proxy inspects, each with the number of those arguments.
const READ_AHEAD: [(&str, usize); 9] = [
    ("acl", 1),
    ("auth", 2),
    ("client", 2),
    ("cluster", 2),
    ("publish", 1),
    ("pubsub", 1),
    ("script", 1),
    ("spublish", 1),
    (SETTLE_COMMAND, 1),
];
const ABOUT_CLUSTER: [(&str, SubstituteReply); 8] = [
    ("slots", SubstituteReply::Slots),
    ("shards", SubstituteReply::Shards),
    ("nodes", SubstituteReply::Nodes),
    ("replicas", SubstituteReply::Replicas),
    ("slaves", SubstituteReply::Replicas),
    ("info", SubstituteReply::ClusterInfo),
    ("myid", SubstituteReply::NodeId),
    ("myshardid", SubstituteReply::ShardId),
];
/// Makes the engine report a protocol error and close the connection, both between commands and between arguments.
const MALFORMED: &[u8] = b"*x\r\n";

/// The kind of peer that is connected to a serverless cache's proxy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum ServerlessPeerKind {
    #[default]
    Client,
    /// An internal peer: Quorate's agent, a Sentinel or a replica. Its commands are neither filtered nor charged ECPUs.
    Inner,
    /// A replica that has asked for the replication stream.
    Replica,
    /// A client that has violated the protocol.
    Broken,
}

/// Incremental parser that meters and filters a serverless cache's requests.
#[derive(Debug, Default)]
pub(crate) struct ServerlessRequestFilter {
    held: Vec<u8>,
    /// The bytes left of the current argument, and the number of arguments after it.
    bytes: usize,
    arguments: usize,
    /// Remaining bytes of the current command that incur no further ECPU charge.
    prepaid: u64,
    cost: EcpuCost,
    peer: ServerlessPeerKind,
    /// Whether the client is inside `MULTI`. The server would then queue the command that the proxy injects to tag a reply.
    in_transaction: bool,
    /// Set after `CLIENT REPLY SKIP`. If the proxy injected a command next, the server would skip the reply to that one instead of
    /// the client's.
    skips_reply: bool,
}

impl ServerlessRequestFilter {
    pub(crate) fn peer(&self) -> ServerlessPeerKind {
        self.peer
    }

    /// Consumes request bytes, appends those for the engine to `out`, and returns their ECPU cost.
    pub(crate) fn take(
        &mut self,
        bytes: &[u8],
        out: &mut Vec<u8>,
        cache: &ServerlessFrontSettings,
        meter: &EcpuMeter,
    ) -> EcpuCost {
        let mut joined = std::mem::take(&mut self.held);
        joined.extend_from_slice(bytes);
        let mut rest = &joined[..];
        while !rest.is_empty() && self.peer != ServerlessPeerKind::Broken {
            match self.step(rest, out, cache, meter) {
                Ok(taken) => {
                    self.cost.bytes += (taken as u64).saturating_sub(self.prepaid);
                    self.prepaid = self.prepaid.saturating_sub(taken as u64);
                    rest = &rest[taken..];
                }
                Err(ParseStopReason::Incomplete) if rest.len() <= HELD_BYTES_MAX => {
                    self.held = rest.to_vec();
                    break;
                }
                Err(_) => {
                    out.extend_from_slice(MALFORMED);
                    self.peer = ServerlessPeerKind::Broken;
                }
            }
        }
        std::mem::take(&mut self.cost)
    }

    /// Parses the next part of the client's input, and returns the number of bytes consumed.
    fn step(
        &mut self,
        all: &[u8],
        out: &mut Vec<u8>,
        cache: &ServerlessFrontSettings,
        meter: &EcpuMeter,
    ) -> Result<usize, ParseStopReason> {
        let mut rest = all;
        if self.bytes > 0 {
            let passed = rest.len().min(self.bytes);
            self.bytes -= passed;
            rest = &rest[passed..];
        } else if self.arguments > 0 {
            self.bytes = count(&mut rest, b'$')? + 2;
            self.arguments -= 1;
        } else {
            let (words, unread) = first_words(&mut rest)?;
            self.arguments = unread;
            if let Some(mark) = self.begin(&words, out, cache, meter) {
                let name = mark.name();
                out.extend_from_slice(
                    format!("*{}\r\n${}\r\n{name}\r\n", unread + 1, name.len()).as_bytes(),
                );
                return Ok(all.len() - rest.len());
            }
        }
        let taken = all.len() - rest.len();
        out.extend_from_slice(&all[..taken]);
        Ok(taken)
    }

    /// Charges ECPUs for a command and tracks the connection's state. If the proxy answers the command itself, returns the tag that
    /// is sent to the server in its place.
    fn begin(
        &mut self,
        words: &[&[u8]],
        out: &mut Vec<u8>,
        cache: &ServerlessFrontSettings,
        meter: &EcpuMeter,
    ) -> Option<ReplySubstitutionTag> {
        self.prepaid = u64::MAX;
        let name = words.first()?;
        if self.peer != ServerlessPeerKind::Client {
            if is(name, "psync") || is(name, "sync") {
                self.peer = ServerlessPeerKind::Replica;
            }
            let ecpus = words.get(1).filter(|_| is(name, SETTLE_COMMAND))?;
            let ecpus = str::from_utf8(ecpus).ok()?.parse().ok()?;
            return Some(ReplySubstitutionTag(
                SubstituteReply::Number,
                meter.settle(ecpus),
            ));
        }
        let is_skipped = std::mem::take(&mut self.skips_reply);
        if let Some(refusal) = refusal(words, self.arguments, cache) {
            return Some(refusal);
        }
        if !FREE.iter().any(|free| is(name, free)) {
            self.prepaid = ECPU_BYTES;
            self.cost.commands += 1;
            self.cost.bytes += ECPU_BYTES;
        }
        if let Some(mark) = rewrite(words).filter(|_| !self.in_transaction && !is_skipped) {
            out.extend_from_slice(&mark.prefix());
        }
        match words {
            _ if self.arguments > 0 => {}
            [_] if is(name, "multi") => self.in_transaction = true,
            [_] if ["exec", "discard", "reset"].iter().any(|end| is(name, end)) => {
                self.in_transaction = false
            }
            [_, verb, how] if is(name, "client") => {
                self.skips_reply = is(verb, "reply") && is(how, "skip")
            }
            [_, _, password]
                if is(name, "auth") && is_same(password, cache.inner_password.as_bytes()) =>
            {
                self.peer = ServerlessPeerKind::Inner
            }
            _ => {}
        }
        None
    }
}

/// Parses a command's name and the leading arguments that the proxy inspects. Also returns the number of remaining arguments.
fn first_words<'b>(rest: &mut &'b [u8]) -> Result<(Vec<&'b [u8]>, usize), ParseStopReason> {
    if !rest.starts_with(b"*") {
        let words = line(rest)?.split(u8::is_ascii_whitespace);
        return Ok((words.filter(|word| !word.is_empty()).collect(), 0));
    }
    let Some(arguments) = count(rest, b'*')?.checked_sub(1) else {
        return Ok((Vec::new(), 0));
    };
    let mut words = vec![argument(rest, HELD_BYTES_MAX)?];
    let known = READ_AHEAD.iter().find(|(name, _)| is(words[0], name));
    let ahead = known.map_or(0, |(_, ahead)| arguments.min(*ahead));
    for _ in 0..ahead {
        words.push(argument(rest, HELD_BYTES_MAX)?);
    }
    Ok((words, arguments - ahead))
}

/// For a command that the server must not run, the tag that tells the proxy which reply to give instead.
fn refusal(
    words: &[&[u8]],
    unread: usize,
    cache: &ServerlessFrontSettings,
) -> Option<ReplySubstitutionTag> {
    let (name, arguments) = words.split_first()?;
    if arguments.len() + unread > ARGUMENTS_MAX {
        return Some(ReplySubstitutionTag(SubstituteReply::TooManyArguments, 0));
    }
    // Redirect a publish to the primary: a replica would deliver the message only to its own subscribers.
    if !cache.leads && (is(name, "publish") || is(name, "spublish")) {
        return Some(ReplySubstitutionTag(
            SubstituteReply::Moved,
            slot_of(arguments.first()?).into(),
        ));
    }
    let has =
        |verb: &str| verb.is_empty() || arguments.first().is_some_and(|first| is(first, verb));
    let (index, _) = (0..)
        .zip(MISSING)
        .find(|(_, (command, verb))| is(name, command) && has(verb))?;
    Some(ReplySubstitutionTag(SubstituteReply::Missing, index))
}

/// The tag that says how the proxy rewrites this command's reply, if it does.
fn rewrite(words: &[&[u8]]) -> Option<ReplySubstitutionTag> {
    let answer = match words {
        [name, ..] if is(name, "hello") => SubstituteReply::Hello,
        [name, ..] if is(name, "info") => SubstituteReply::Info,
        [name]
            if ["readonly", "readwrite", "asking"]
                .iter()
                .any(|word| is(name, word)) =>
        {
            SubstituteReply::Ok
        }
        [name, verb, key] if is(name, "cluster") && is(verb, "keyslot") => {
            return Some(ReplySubstitutionTag(
                SubstituteReply::Number,
                slot_of(key).into(),
            ));
        }
        [name, verb, ..] if is(name, "cluster") => {
            ABOUT_CLUSTER.iter().find(|(known, _)| is(verb, known))?.1
        }
        _ => return None,
    };
    Some(ReplySubstitutionTag(answer, 0))
}

/// Constant-time comparison.
fn is_same(given: &[u8], secret: &[u8]) -> bool {
    let differences = given
        .iter()
        .zip(secret)
        .fold(0, |all, (a, b)| all | (a ^ b));
    given.len() == secret.len() && differences == 0
}
