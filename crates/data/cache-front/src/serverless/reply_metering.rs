//! Meters a serverless cache's replies in ECPUs, and rewrites those of tagged requests. Other values stream through unbuffered.

use super::advertised_topology::AdvertisedServerlessTopology;
use super::reply_substitution::{ReplySubstitutionTag, SubstituteReply};
use crate::ecpu_meter::ECPU_BYTES;

/// Maximum size of a reply that is buffered for rewriting.
const HELD_BYTES_MAX: usize = 1 << 20;
/// Bytes kept from the start of a reply line: enough to parse its type, its number or an echoed rewrite tag.
const HEAD_BYTES_MAX: usize = 128;
const NO_CLUSTER: &[u8] = b"-ERR This instance has cluster support disabled";

/// Incremental parser of the engine's replies.
#[derive(Debug, Default)]
pub(crate) struct ServerlessReplyParser {
    /// The first bytes of the reply line being parsed.
    head: Vec<u8>,
    /// The bytes left of the current bulk string, and the number of values left in the current reply.
    bytes: usize,
    values: usize,
    /// The size of the current reply so far.
    size: u64,
    /// The current reply, buffered if the proxy may replace it.
    held: Option<Vec<u8>>,
    /// The tag that says how to rewrite the next reply.
    mark: Option<ReplySubstitutionTag>,
    has_maps: bool,
}

impl ServerlessReplyParser {
    /// Consumes reply bytes, and appends the client's bytes to `out`. Returns how many bytes are still to be charged as ECPUs.
    pub(crate) fn take(
        &mut self,
        mut rest: &[u8],
        out: &mut Vec<u8>,
        topology: &AdvertisedServerlessTopology<'_>,
    ) -> u64 {
        let mut unpaid = 0;
        while let Some(first) = rest.first() {
            if self.values == 0 {
                // Do not rewrite a RESP3 push message. It may arrive between the server's echo of the proxy's tag and the reply
                // that the tag applies to.
                let holds = *first == b'-' || (self.mark.is_some() && *first != b'>');
                (self.values, self.size, self.held) = (1, 0, holds.then(Vec::new));
            }
            let (piece, after) = rest.split_at(self.advance(rest));
            rest = after;
            self.size += piece.len() as u64;
            self.held.as_mut().unwrap_or(out).extend_from_slice(piece);
            if let Some(mut long) = self.held.take_if(|held| held.len() > HELD_BYTES_MAX) {
                out.append(&mut long);
                self.mark = None;
            }
            if self.values == 0 {
                match self.held.take() {
                    Some(reply) => out.append(&mut self.rewritten(reply, topology)),
                    None => unpaid += self.size.saturating_sub(ECPU_BYTES),
                }
            }
        }
        unpaid
    }

    /// Reads up to the end of a line or a string. Returns how many bytes that took.
    fn advance(&mut self, rest: &[u8]) -> usize {
        if self.bytes > 0 {
            let taken = rest.len().min(self.bytes);
            self.bytes -= taken;
            self.values -= usize::from(self.bytes == 0);
            return taken;
        }
        let end = rest.iter().position(|byte| *byte == b'\n');
        let taken = end.map_or(rest.len(), |end| end + 1);
        self.head
            .extend_from_slice(&rest[..taken.min(HEAD_BYTES_MAX - self.head.len())]);
        if end.is_some() {
            let number = str::from_utf8(self.head[1..].trim_ascii_end()).ok();
            let number = number.and_then(|digits| digits.parse::<u32>().ok());
            match (self.head[0], number.map(|number| number as usize)) {
                (b'$' | b'=' | b'!', Some(length)) => self.bytes = length + 2,
                (b'*' | b'~' | b'>', Some(items)) => self.values = self.values + items - 1,
                (b'%', Some(pairs)) => self.values = self.values + 2 * pairs - 1,
                (b'|', Some(pairs)) => self.values += 2 * pairs,
                _ => self.values -= 1,
            }
            self.has_maps &= self.head != b"+RESET\r\n";
            self.head.clear();
        }
        taken
    }

    fn rewritten(
        &mut self,
        reply: Vec<u8>,
        topology: &AdvertisedServerlessTopology<'_>,
    ) -> Vec<u8> {
        let answer = match self.mark.take() {
            Some(mark) if reply.starts_with(NO_CLUSTER) => topology.answer(mark, self.has_maps),
            Some(_) if reply.starts_with(b"-") => None,
            Some(ReplySubstitutionTag(SubstituteReply::Hello, _)) => {
                self.has_maps = reply.starts_with(b"%");
                let text = str::from_utf8(&reply).ok();
                text.map(|text| text.replace("$10\r\nstandalone\r\n", "$7\r\ncluster\r\n"))
            }
            Some(ReplySubstitutionTag(SubstituteReply::Info, _)) => info(&reply),
            Some(_) => None,
            None => {
                self.mark = ReplySubstitutionTag::of_prefix(&reply);
                match self.mark {
                    Some(_) => Some(String::new()),
                    None => ReplySubstitutionTag::of_refusal(&reply)
                        .and_then(|mark| topology.answer(mark, self.has_maps)),
                }
            }
        };
        answer.map_or(reply, String::into_bytes)
    }
}

/// Rewrites a standalone cache server's `INFO` reply so that it reports cluster mode.
fn info(reply: &[u8]) -> Option<String> {
    let reply = String::from_utf8_lossy(reply);
    let (head, text) = reply.strip_suffix("\r\n")?.split_once("\r\n")?;
    let kind = head.get(..1).filter(|kind| matches!(*kind, "$" | "="))?;
    let text = text
        .replace("_mode:standalone", "_mode:cluster")
        .replace("cluster_enabled:0", "cluster_enabled:1");
    Some(format!("{kind}{}\r\n{text}\r\n", text.len()))
}
