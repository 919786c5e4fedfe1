//! The cluster that clients see: the main port is the primary of all slots, and the reader port is its replica.
//!
//! It stays the same through failovers, because the gateway moves both ports.

use super::reply_substitution::{MISSING, ReplySubstitutionTag, SubstituteReply};
use super::request_metering::ARGUMENTS_MAX;
use crate::client_access_policy::ServerlessFrontSettings;

const SLOTS: u16 = 16_384;
const PRIMARY: usize = 0;
const REPLICA: usize = 1;
const SHARD: usize = 2;
const CLUSTER_INFO: &str = "cluster_state:ok\r\ncluster_slots_assigned:16384\r\ncluster_slots_ok:16384\r\n\
    cluster_slots_pfail:0\r\ncluster_slots_fail:0\r\ncluster_known_nodes:2\r\ncluster_size:1\r\n\
    cluster_current_epoch:1\r\ncluster_my_epoch:1\r\n";

/// A serverless cache's topology, as the proxy reports it to one client connection.
pub(crate) struct AdvertisedServerlessTopology<'a> {
    pub(crate) cache: &'a ServerlessFrontSettings,
    /// The host name in the client's TLS handshake (SNI), which the client is known to reach and verify.
    pub(crate) called: Option<&'a str>,
}

impl AdvertisedServerlessTopology<'_> {
    /// Builds the proxy's reply to a tagged request; none for tags that only edit the engine's reply. `has_maps`: the client
    /// speaks RESP3.
    pub(super) fn answer(
        &self,
        ReplySubstitutionTag(answer, number): ReplySubstitutionTag,
        has_maps: bool,
    ) -> Option<String> {
        Some(match answer {
            SubstituteReply::Missing => match MISSING.get(usize::try_from(number).ok()?)? {
                (name, "") => format!("-ERR unknown command '{name}'\r\n"),
                (_, verb) => format!("-ERR unknown subcommand '{verb}'\r\n"),
            },
            SubstituteReply::TooManyArguments => format!(
                "-ERR a request to a serverless cache has at most {ARGUMENTS_MAX} arguments\r\n"
            ),
            SubstituteReply::Moved => format!(
                "-MOVED {number} {}:{}\r\n",
                self.host(),
                self.cache.ports[PRIMARY]
            ),
            SubstituteReply::Number => format!(":{number}\r\n"),
            SubstituteReply::Ok => String::from("+OK\r\n"),
            SubstituteReply::Slots => self.slots(has_maps),
            SubstituteReply::Shards => self.shards(has_maps),
            SubstituteReply::Nodes => {
                text(&format!("{}\n{}\n", self.line(PRIMARY), self.line(REPLICA)))
            }
            SubstituteReply::Replicas => list(&[text(&self.line(REPLICA))]),
            SubstituteReply::ClusterInfo => text(CLUSTER_INFO),
            SubstituteReply::NodeId => text(&self.id(self.own())),
            SubstituteReply::ShardId => text(&self.id(SHARD)),
            SubstituteReply::Hello | SubstituteReply::Info => return None,
        })
    }

    fn host(&self) -> &str {
        self.called.unwrap_or(&self.cache.host)
    }

    fn own(&self) -> usize {
        if self.cache.leads { PRIMARY } else { REPLICA }
    }

    fn id(&self, part: usize) -> String {
        format!("{:0<39.39}{part}", self.cache.id)
    }

    fn slots(&self, has_maps: bool) -> String {
        let node = |node: usize| {
            list(&[
                text(self.host()),
                integer(self.cache.ports[node]),
                text(&self.id(node)),
                map(&[], has_maps),
            ])
        };
        list(&[list(&[
            integer(0),
            integer(SLOTS - 1),
            node(PRIMARY),
            node(REPLICA),
        ])])
    }

    fn shards(&self, has_maps: bool) -> String {
        let nodes = [(PRIMARY, "master"), (REPLICA, "replica")].map(|(node, role)| {
            let fields = [
                ("id", text(&self.id(node))),
                ("port", integer(self.cache.ports[node])),
                ("tls-port", integer(self.cache.ports[node])),
                ("ip", text(self.host())),
                ("endpoint", text(self.host())),
                ("role", text(role)),
                ("replication-offset", integer(0)),
                ("health", text("online")),
            ];
            map(&fields, has_maps)
        });
        let slots = list(&[integer(0), integer(SLOTS - 1)]);
        list(&[map(&[("slots", slots), ("nodes", list(&nodes))], has_maps)])
    }

    /// Formats the line for the serverless cache's primary or replica in a `CLUSTER NODES` reply.
    fn line(&self, node: usize) -> String {
        let myself = if node == self.own() { "myself," } else { "" };
        let role = match node {
            PRIMARY => format!("master - 0 0 1 connected 0-{}", SLOTS - 1),
            _ => format!("slave {} 0 0 1 connected", self.id(PRIMARY)),
        };
        format!(
            "{} {}:{}@16379 {myself}{role}",
            self.id(node),
            self.host(),
            self.cache.ports[node]
        )
    }
}

/// The slot of a key: CRC-16/XMODEM of its hash tag, or of all of it (Redis's cluster specification).
pub(super) fn slot_of(key: &[u8]) -> u16 {
    let tag = key.iter().position(|byte| *byte == b'{').and_then(|open| {
        let after = &key[open + 1..];
        Some(&after[..after.iter().position(|byte| *byte == b'}')?])
    });
    let hashed = tag.filter(|tag| !tag.is_empty()).unwrap_or(key);
    let shift = |crc: u16, _| (crc << 1) ^ if crc & 0x8000 == 0 { 0 } else { 0x1021 };
    hashed.iter().fold(0, |crc, byte| {
        (0..8).fold(crc ^ (u16::from(*byte) << 8), shift)
    }) % SLOTS
}

fn text(text: &str) -> String {
    format!("${}\r\n{text}\r\n", text.len())
}

fn integer(number: u16) -> String {
    format!(":{number}\r\n")
}

fn list(items: &[String]) -> String {
    format!("*{}\r\n{}", items.len(), items.concat())
}

fn map(fields: &[(&str, String)], has_maps: bool) -> String {
    let body: String = fields
        .iter()
        .map(|(name, value)| text(name) + value)
        .collect();
    match has_maps {
        true => format!("%{}\r\n{body}", fields.len()),
        false => format!("*{}\r\n{body}", 2 * fields.len()),
    }
}
