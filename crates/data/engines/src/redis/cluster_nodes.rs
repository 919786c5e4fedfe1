//! Parses the output of CLUSTER NODES.
//!
//! Source of the format: the page of CLUSTER NODES in Redis's documentation. One invalid line fails the whole parse, because a
//! skipped node's slots would seem unassigned.

use std::net::SocketAddr;

use crate::error::EngineError;

/// The number of hash slots in a Redis cluster.
pub const SLOTS: u16 = 16_384;

/// A Redis cluster node id: forty hexadecimal digits. The server generates it, and keeps it as long as its folder.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RedisClusterNodeId(String);

impl RedisClusterNodeId {
    /// Parses a Redis cluster node id; none if the text is invalid.
    #[must_use]
    pub fn parse(text: &str) -> Option<RedisClusterNodeId> {
        let digits = text
            .bytes()
            .all(|b| b.is_ascii_digit() || (b'a'..=b'f').contains(&b));
        (text.len() == 40 && digits).then(|| RedisClusterNodeId(text.to_owned()))
    }

    /// The node id as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// One node of a Redis cluster, as a line of `CLUSTER NODES` describes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedisClusterNode {
    /// The node's id in the cluster.
    pub id: RedisClusterNodeId,
    /// The address at which clients reach the node; none if it is no longer known.
    pub address: Option<SocketAddr>,
    /// Whether this node is the server that answered `CLUSTER NODES`.
    pub myself: bool,
    /// Whether the node is a primary, with or without slots.
    pub leads: bool,
    /// Whether the node is still in the handshake, so that its id and role are unknown.
    pub handshake: bool,
    /// Whether the queried server considers the node down (`fail?`).
    pub suspected: bool,
    /// Whether a majority of primaries considers the node down (`fail`).
    pub failed: bool,
    /// For a replica, its primary.
    pub follows: Option<RedisClusterNodeId>,
    /// The config epoch at which the node got its slots. A replica reports its primary's.
    pub config_epoch: u64,
    /// Whether the cluster bus link to the node is up.
    pub linked: bool,
    /// The node's hash slots, as inclusive ranges.
    pub slots: Vec<(u16, u16)>,
    /// Slots migrating to another node. Reported only for the queried server itself.
    pub migrating: Vec<(u16, RedisClusterNodeId)>,
    /// Slots being imported from another node.
    pub importing: Vec<(u16, RedisClusterNodeId)>,
}

impl RedisClusterNode {
    /// Reads the answer of CLUSTER NODES.
    ///
    /// # Errors
    /// [`EngineError::Unexpected`] with the first line that cannot be read.
    pub fn parse_all(text: &str) -> Result<Vec<RedisClusterNode>, EngineError> {
        let lines = text.lines().filter(|line| !line.is_empty());
        let nodes = lines.map(|line| {
            RedisClusterNode::parse(line).ok_or_else(|| EngineError::Unexpected {
                doing: String::from("CLUSTER NODES"),
                answer: line.escape_default().to_string(),
            })
        });
        nodes.collect()
    }

    pub(crate) fn parse(line: &str) -> Option<RedisClusterNode> {
        let mut words = line.split(' ');
        let id = RedisClusterNodeId::parse(words.next()?)?;
        let address = parse_address(words.next()?)?;
        let flags: Vec<&str> = words.next()?.split(',').collect();
        let has = |flag: &str| flags.contains(&flag);
        let follows = match words.next()? {
            "-" => None,
            primary => Some(RedisClusterNodeId::parse(primary)?),
        };
        let _ping = words.next()?;
        let _pong = words.next()?;
        let config_epoch = words.next()?.parse().ok()?;
        let linked = match words.next()? {
            "connected" => true,
            "disconnected" => false,
            _ => return None,
        };
        let mut node = RedisClusterNode {
            id,
            address: address.filter(|_| !has("noaddr")),
            myself: has("myself"),
            leads: has("master"),
            handshake: has("handshake"),
            suspected: has("fail?"),
            failed: has("fail"),
            follows,
            config_epoch,
            linked,
            slots: Vec::new(),
            migrating: Vec::new(),
            importing: Vec::new(),
        };
        for word in words {
            node.add_slots(word)?;
        }
        Some(node)
    }

    fn add_slots(&mut self, word: &str) -> Option<()> {
        if let Some(open) = word.strip_prefix('[') {
            let open = open.strip_suffix(']')?;
            if let Some((slot, to)) = open.split_once("->-") {
                let moved = (parse_slot(slot)?, RedisClusterNodeId::parse(to)?);
                self.migrating.push(moved);
            } else {
                let (slot, from) = open.split_once("-<-")?;
                let moved = (parse_slot(slot)?, RedisClusterNodeId::parse(from)?);
                self.importing.push(moved);
            }
            return Some(());
        }
        let (first, last) = word.split_once('-').unwrap_or((word, word));
        let first = parse_slot(first)?;
        let last = parse_slot(last)?;
        (first <= last).then(|| self.slots.push((first, last)))
    }

    /// Whether the node owns this hash slot.
    #[must_use]
    pub fn has_slot(&self, slot: u16) -> bool {
        let mut ranges = self.slots.iter();
        ranges.any(|(first, last)| (*first..=*last).contains(&slot))
    }
}

/// Parses a node's address in `CLUSTER NODES`: `ip:port@bus`, optionally followed by a comma and more. The IP is empty if it is
/// unknown.
fn parse_address(word: &str) -> Option<Option<SocketAddr>> {
    let (address, bus) = word.split_once('@')?;
    let bus = bus.split_once(',').map_or(bus, |(bus, _)| bus);
    bus.parse::<u16>().ok()?;
    let (ip, port) = address.rsplit_once(':')?;
    let port: u16 = port.parse().ok()?;
    if ip.is_empty() {
        return Some(None);
    }
    let ip = ip.trim_start_matches('[').trim_end_matches(']');
    Some(Some(SocketAddr::new(ip.parse().ok()?, port)))
}

fn parse_slot(text: &str) -> Option<u16> {
    text.parse().ok().filter(|slot| *slot < SLOTS)
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: &str = "07c37dfeb235213a872192d90877d0cd55635b91";
    const B: &str = "e7d1eecce10fd6bb5eb35b9f99a514335d9ba9ca";

    #[test]
    fn primaries_replicas_and_open_slots_are_read() {
        let text = format!(
            "{A} 127.0.1.1:20001@10001,host myself,master - 0 0 7 connected 0-5460 5462 [77->-{B}] [93-<-{B}]\n\
             {B} 127.0.2.1:20002@10002 slave,fail? {A} 0 1426238317239 4 disconnected\n\
             {B} :0@0 master,noaddr,fail - 0 0 0 disconnected\n"
        );
        let nodes = RedisClusterNode::parse_all(&text).unwrap();
        let a = RedisClusterNodeId::parse(A).unwrap();
        let b = RedisClusterNodeId::parse(B).unwrap();
        let own = &nodes[0];
        assert!(own.myself && own.leads && own.linked && own.follows.is_none());
        assert_eq!(own.address, Some("127.0.1.1:20001".parse().unwrap()));
        assert_eq!(own.slots, [(0, 5460), (5462, 5462)]);
        assert!(own.has_slot(5462) && !own.has_slot(5461));
        assert_eq!(own.migrating, [(77, b.clone())]);
        assert_eq!(own.importing, [(93, b)]);
        let replica = &nodes[1];
        assert!(!replica.leads && replica.suspected && !replica.failed && !replica.linked);
        assert_eq!((&replica.follows, replica.config_epoch), (&Some(a), 4));
        assert!(nodes[2].failed && nodes[2].address.is_none());
    }

    #[test]
    fn an_answer_that_is_cut_or_garbage_is_an_error() {
        let whole = format!("{A} 127.0.1.1:20001@10001 master - 0 0 7 connected 0-5460");
        assert!(RedisClusterNode::parse_all(&whole).is_ok());
        for cut in 1..whole.rfind(" 0-").unwrap() {
            assert!(RedisClusterNode::parse_all(&whole[..cut]).is_err(), "{cut}");
        }
        for garbage in [
            "\0",
            "\0\0 \0 \0",
            "x",
            &whole.replace("20001@10001", "20001"),
            &whole.replace(" 7 ", " -7 "),
            &whole.replace("0-5460", "5460-0"),
            &whole.replace("0-5460", "0-16384"),
            &whole.replace("0-5460", "[5->-\0]"),
            &whole.replace(A, &A.to_uppercase()),
            &whole.replace("connected", "maybe"),
        ] {
            assert!(RedisClusterNode::parse_all(garbage).is_err(), "{garbage:?}");
        }
    }
}
