//! Parser of memcached's replies: lines, some followed by data blocks. Pure.

use std::collections::VecDeque;

use super::DiscoveryNodes;
use super::requests::{PendingDiscoveryRelayRequest, number, words};
use crate::ecpu_meter::ECPU_BYTES;

/// The longest reply line that is parsed. Longer lines pass through unchanged.
const LINE_BYTES_MAX: usize = 512;

/// Incremental parser of memcached's replies.
#[derive(Debug, Default)]
pub(super) struct MemcachedReplyParser {
    /// The partial line, buffered while it may still need replacing.
    line: Vec<u8>,
    /// The current line is too long to need rewriting, and passes through unchanged.
    passing: bool,
    /// The bytes that remain of the current data block in Memcached's reply.
    data: u64,
    opaque: bool,
    /// The bytes of Memcached's returned values that are still to be charged as ElastiCache Processing Units (ECPUs). The first
    /// ECPU of each value was charged with its request.
    pub(super) unpaid_bytes: u64,
}

impl MemcachedReplyParser {
    /// Consumes memcached's reply bytes, and writes the bytes for the client to `out`. Each `MN` reply pops the pending request in
    /// `pending` that it answers.
    pub(super) fn take(
        &mut self,
        mut bytes: &[u8],
        out: &mut Vec<u8>,
        pending: &mut VecDeque<PendingDiscoveryRelayRequest>,
        cluster: Option<&DiscoveryNodes>,
    ) {
        // Detect the first byte of a response in Memcached's binary protocol (0x81), or of a TLS handshake (0x16).
        let starts = self.line.is_empty() && self.data == 0 && !self.passing;
        if starts
            && bytes
                .first()
                .is_some_and(|first| matches!(first, 0x81 | 0x16))
        {
            self.opaque = true;
        }
        if self.opaque {
            out.extend_from_slice(bytes);
            return;
        }
        while !bytes.is_empty() {
            if self.data > 0 {
                let left = usize::try_from(self.data).unwrap_or(usize::MAX);
                let taken = left.min(bytes.len());
                out.extend_from_slice(&bytes[..taken]);
                bytes = &bytes[taken..];
                self.data -= taken as u64;
                continue;
            }
            let end = bytes.iter().position(|byte| *byte == b'\n');
            let taken = end.map_or(bytes.len(), |end| end + 1);
            let piece = &bytes[..taken];
            bytes = &bytes[taken..];
            if self.passing {
                out.extend_from_slice(piece);
            } else {
                self.line.extend_from_slice(piece);
            }
            if end.is_some() {
                self.end_of_line(out, pending, cluster);
            } else if self.line.len() > LINE_BYTES_MAX {
                out.append(&mut self.line);
                self.passing = true;
            }
        }
    }

    fn end_of_line(
        &mut self,
        out: &mut Vec<u8>,
        pending: &mut VecDeque<PendingDiscoveryRelayRequest>,
        cluster: Option<&DiscoveryNodes>,
    ) {
        self.passing = false;
        let line = std::mem::take(&mut self.line);
        let words: Vec<&[u8]> = words(&line).collect();
        let size = match words[..] {
            [b"VALUE", _, _, size, ..] | [b"VA", size, ..] => number(size),
            _ => None,
        };
        self.data = size.map_or(0, |size| size + 2);
        self.unpaid_bytes += size.unwrap_or(0).saturating_sub(ECPU_BYTES);
        if words != [b"MN"] {
            out.extend_from_slice(&line);
            return;
        }
        match pending.pop_front() {
            Some(PendingDiscoveryRelayRequest::Config) => {
                write_config(out, "CONFIG cluster", cluster)
            }
            Some(PendingDiscoveryRelayRequest::Key) => {
                write_config(out, "VALUE AmazonElastiCache:cluster", cluster)
            }
            Some(PendingDiscoveryRelayRequest::NoOp) | None => out.extend_from_slice(&line),
        }
    }
}

/// Writes the auto discovery reply: the version, a line break, `host|address|port` of each with spaces between, a line break.
fn write_config(out: &mut Vec<u8>, head: &str, cluster: Option<&DiscoveryNodes>) {
    if let Some(cluster) = cluster {
        let node = |(index, at): (usize, &std::net::SocketAddr)| match cluster.names.get(index) {
            // Clients prefer the address if there is one.
            Some(name) => format!("{name}||{}", at.port()),
            None => format!("{0}|{0}|{1}", at.ip(), at.port()),
        };
        let nodes: Vec<String> = cluster.addresses.iter().enumerate().map(node).collect();
        let body = format!("{}\n{}\n", cluster.version, nodes.join(" "));
        let answer = format!("{head} 0 {}\r\n{body}\r\n", body.len());
        out.extend_from_slice(answer.as_bytes());
    }
    out.extend_from_slice(b"END\r\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_about_the_cluster_stand_where_the_no_ops_were() {
        let cluster = DiscoveryNodes {
            version: 12,
            addresses: vec![
                "127.0.0.1:7001".parse().unwrap(),
                "127.0.0.1:7002".parse().unwrap(),
            ],
            names: Vec::new(),
        };
        let input =
            b"VALUE a 0 6\r\nMN\r\nxy\r\nEND\r\nMN\r\nSTORED\r\nMN\r\nMN\r\nVA 4 t0\r\nMN\r\n\r\n";
        let body = "12\n127.0.0.1|127.0.0.1|7001 127.0.0.1|127.0.0.1|7002\n";
        let expected = format!(
            "VALUE a 0 6\r\nMN\r\nxy\r\nEND\r\nCONFIG cluster 0 {0}\r\n{body}\r\nEND\r\nSTORED\r\n\
             VALUE AmazonElastiCache:cluster 0 {0}\r\n{body}\r\nEND\r\nMN\r\nVA 4 t0\r\nMN\r\n\r\n",
            body.len()
        );
        for piece in [1, 2, 5, input.len()] {
            let mut requested = VecDeque::from([
                PendingDiscoveryRelayRequest::Config,
                PendingDiscoveryRelayRequest::Key,
                PendingDiscoveryRelayRequest::NoOp,
            ]);
            let mut replies = MemcachedReplyParser::default();
            let mut out = Vec::new();
            for bytes in input.chunks(piece) {
                replies.take(bytes, &mut out, &mut requested, Some(&cluster));
            }
            assert_eq!(String::from_utf8(out).unwrap(), expected);
        }
    }

    #[test]
    fn without_a_cluster_there_is_nothing_to_report() {
        let mut replies = MemcachedReplyParser::default();
        let mut out = Vec::new();
        replies.take(
            b"MN\r\n",
            &mut out,
            &mut VecDeque::from([PendingDiscoveryRelayRequest::Config]),
            None,
        );
        assert_eq!(out, b"END\r\n");
    }
}
