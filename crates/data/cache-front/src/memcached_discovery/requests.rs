//! Parser of memcached requests: lines, some followed by data blocks. Pure.

use crate::ecpu_meter::{ECPU_BYTES, EcpuCost};

/// After a longer line, the rest of the connection passes through unparsed.
const LINE_BYTES_MAX: usize = 64 << 10;
/// The Memcached commands that a serverless cache allows, and that take at most one key.
const DATA_COMMANDS: &str =
    "set add replace append prepend cas delete incr decr touch flush_all mg ms md ma";
/// The meta no-op, which memcached answers with `MN`.
pub(super) const NO_OP: &[u8] = b"mn\r\n";

/// A pending request whose reply the proxy must recognize.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PendingDiscoveryRelayRequest {
    /// A meta no-op (`mn`) that the client sent itself.
    NoOp,
    /// The auto discovery request `config get cluster`.
    Config,
    /// The auto discovery request `get AmazonElastiCache:cluster`, which clients of memcached before 1.4.14 send.
    Key,
}

#[derive(Debug, PartialEq, Eq)]
enum MemcachedParseState {
    /// The parser is inside a memcached command line. Holds the bytes buffered so far.
    Line(Vec<u8>),
    /// The parser is inside a data block, of which this many bytes are left.
    Data(u64),
    /// The rest of the connection passes through unparsed.
    Opaque,
}

/// Incremental parser of a client's requests.
#[derive(Debug)]
pub(super) struct MemcachedRequestParser {
    state: MemcachedParseState,
    first: bool,
    is_serverless: bool,
    cost: EcpuCost,
}

impl MemcachedRequestParser {
    pub(super) fn new(is_serverless: bool) -> MemcachedRequestParser {
        MemcachedRequestParser {
            state: MemcachedParseState::Line(Vec::new()),
            first: true,
            is_serverless,
            cost: EcpuCost::default(),
        }
    }

    /// The ECPU cost of the requests since the last call. None once the stream can no longer be parsed.
    pub(super) fn take_cost(&mut self) -> Option<EcpuCost> {
        (self.state != MemcachedParseState::Opaque).then(|| std::mem::take(&mut self.cost))
    }

    /// Prices a request to a serverless cache. A command that configures or inspects the engine becomes an unknown one.
    fn price_request(&mut self, line: &mut Vec<u8>) {
        let words: Vec<&[u8]> = words(line).collect();
        let keys = match words[..] {
            [b"version" | b"quit" | b"mn" | b"config", ..] | [b"stats"] | [b"stats", b"reset"] => {
                return;
            }
            [b"get" | b"gets", ref keys @ ..] | [b"gat" | b"gats", _, ref keys @ ..] => keys.len(),
            [name, ..]
                if DATA_COMMANDS
                    .split(' ')
                    .any(|known| known.as_bytes() == name) =>
            {
                1
            }
            _ => return *line = b"unsupported\r\n".to_vec(),
        };
        self.cost.commands += 1;
        self.cost.bytes += (keys as u64 * ECPU_BYTES).max(data_bytes(&words).unwrap_or(0));
    }

    /// Consumes client bytes, and writes the bytes for memcached to `out`. Queues in `pending` each request that memcached will
    /// answer with `MN`.
    pub(super) fn take(
        &mut self,
        mut bytes: &[u8],
        out: &mut Vec<u8>,
        pending: &mut Vec<PendingDiscoveryRelayRequest>,
    ) {
        if self.first && !bytes.is_empty() {
            self.first = false;
            // These first bytes start the binary protocol or a TLS handshake, which are not parsed.
            if matches!(bytes[0], 0x80 | 0x16) {
                self.state = MemcachedParseState::Opaque;
            }
        }
        while !bytes.is_empty() {
            match &mut self.state {
                MemcachedParseState::Opaque => {
                    out.extend_from_slice(bytes);
                    return;
                }
                MemcachedParseState::Data(left) => {
                    let taken = usize::try_from(*left)
                        .unwrap_or(usize::MAX)
                        .min(bytes.len());
                    out.extend_from_slice(&bytes[..taken]);
                    bytes = &bytes[taken..];
                    *left -= taken as u64;
                    if *left == 0 {
                        self.state = MemcachedParseState::Line(Vec::new());
                    }
                }
                MemcachedParseState::Line(line) => {
                    let end = bytes.iter().position(|byte| *byte == b'\n');
                    let taken = end.map_or(bytes.len(), |end| end + 1);
                    line.extend_from_slice(&bytes[..taken]);
                    bytes = &bytes[taken..];
                    if line.len() > LINE_BYTES_MAX {
                        out.append(line);
                        self.state = MemcachedParseState::Opaque;
                    } else if end.is_some() {
                        let mut line = std::mem::take(line);
                        if self.is_serverless {
                            self.price_request(&mut line);
                        }
                        self.state = end_of_line(&line, out, pending);
                    }
                }
            }
        }
    }
}

/// Forwards a complete command line to memcached, and returns the parser's next state. An auto discovery request is replaced by a
/// no-op.
fn end_of_line(
    line: &[u8],
    out: &mut Vec<u8>,
    pending: &mut Vec<PendingDiscoveryRelayRequest>,
) -> MemcachedParseState {
    let words: Vec<&[u8]> = words(line).collect();
    let question = match words[..] {
        [b"config", b"get", b"cluster"] => Some(PendingDiscoveryRelayRequest::Config),
        [b"get" | b"gets", b"AmazonElastiCache:cluster"] => Some(PendingDiscoveryRelayRequest::Key),
        [b"mn", ..] => Some(PendingDiscoveryRelayRequest::NoOp),
        _ => None,
    };
    match question {
        Some(PendingDiscoveryRelayRequest::NoOp) | None => out.extend_from_slice(line),
        Some(_) => out.extend_from_slice(NO_OP),
    }
    pending.extend(question);
    match data_bytes(&words) {
        // A data block is followed by its own CRLF, which takes two more bytes.
        Some(bytes) => MemcachedParseState::Data(bytes + 2),
        None => MemcachedParseState::Line(Vec::new()),
    }
}

/// The size in bytes of the data block that follows this memcached command line, if the command has one.
fn data_bytes(words: &[&[u8]]) -> Option<u64> {
    let at = match *words.first()? {
        b"set" | b"add" | b"replace" | b"append" | b"prepend" | b"cas" => 4,
        b"ms" => 2,
        _ => return None,
    };
    number(words.get(at)?)
}

/// Splits a memcached command line at white space.
pub(super) fn words(line: &[u8]) -> impl Iterator<Item = &[u8]> {
    let space = |byte: &u8| byte.is_ascii_whitespace();
    line.split(space).filter(|word| !word.is_empty())
}

/// Parses a block size. Values above 1 GiB are invalid.
pub(super) fn number(word: &[u8]) -> Option<u64> {
    let text = std::str::from_utf8(word).ok()?;
    text.parse().ok().filter(|size| *size <= 1 << 30)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(input: &[u8], piece: usize) -> (Vec<u8>, Vec<PendingDiscoveryRelayRequest>) {
        let mut out = Vec::new();
        let mut requested = Vec::new();
        let mut requests = MemcachedRequestParser::new(false);
        for bytes in input.chunks(piece) {
            requests.take(bytes, &mut out, &mut requested);
        }
        (out, requested)
    }

    #[test]
    fn questions_about_the_cluster_become_no_ops_and_all_else_passes() {
        let input = b"get a\r\nconfig get cluster\r\nset k 0 0 21\r\nconfig get cluster\r\nx\r\n\
                      get AmazonElastiCache:cluster\r\nmn\r\nms k 4 T0\r\nmn\r\n\r\nquit\r\n";
        let expected = b"get a\r\nmn\r\nset k 0 0 21\r\nconfig get cluster\r\nx\r\nmn\r\nmn\r\nms k 4 T0\r\nmn\r\n\r\nquit\r\n";
        for piece in [1, 2, 7, input.len()] {
            let (out, requested) = sent(input, piece);
            assert_eq!(
                String::from_utf8(out).unwrap(),
                String::from_utf8(expected.to_vec()).unwrap()
            );
            assert_eq!(
                requested,
                [
                    PendingDiscoveryRelayRequest::Config,
                    PendingDiscoveryRelayRequest::Key,
                    PendingDiscoveryRelayRequest::NoOp
                ]
            );
        }
    }

    #[test]
    fn what_is_no_text_passes_unread() {
        for first in [0x80, 0x16] {
            let mut input = vec![first];
            input.extend_from_slice(b"\nconfig get cluster\r\n");
            assert_eq!(sent(&input, 3), (input, Vec::new()));
        }
        let mut long = vec![b'a'; LINE_BYTES_MAX + 1];
        long.extend_from_slice(b"\nconfig get cluster\r\n");
        let (out, requested) = sent(&long, 1_000);
        assert!(out == long && requested.is_empty());
    }
}
