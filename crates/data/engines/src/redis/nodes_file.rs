//! `nodes.conf`: the role and slots with which a cluster's server starts. Its lines are those of CLUSTER NODES, and others.
//!
//! A primary that was replaced while it was down would restart as a primary. If its config epoch collides with another primary's,
//! Redis raises one of the two, by node id. It could then outrank its successor, take its slots back, and lose the writes made
//! since. So its `nodes.conf` is rewritten before it starts. Source: `clusterHandleConfigEpochCollision` of Redis 7, and its
//! observed behaviour.

use std::net::SocketAddr;

use crate::redis::RedisClusterNode;

/// The state of a Redis cluster server whose `nodes.conf` makes it start as a primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodesConfPrimaryState {
    /// The server's config epoch.
    pub epoch: u64,
    /// Whether the server owns slots. A primary without any may really be a replica whose `nodes.conf` update was lost in a power
    /// cut.
    pub has_slots: bool,
}

/// Whether a server with this `nodes.conf` comes up as a primary.
pub(crate) fn starts_as_primary(file: &str) -> Option<NodesConfPrimaryState> {
    let mut nodes = file.lines().filter_map(RedisClusterNode::parse);
    let own = nodes.find(|node| node.myself && node.leads)?;
    Some(NodesConfPrimaryState {
        epoch: own.config_epoch,
        has_slots: !own.slots.is_empty(),
    })
}

/// Rewrites `nodes.conf` so that the server starts as a replica of `primary`, which took over its slots at `epoch`. None if the
/// file does not list `primary`.
pub(crate) fn with_successor(file: &str, primary: SocketAddr, epoch: u64) -> Option<String> {
    let is_successor =
        |line: &&str| RedisClusterNode::parse(line).is_some_and(|n| n.address == Some(primary));
    let is_own = |line: &&str| RedisClusterNode::parse(line).is_some_and(|n| n.myself);
    let own = file.lines().find(is_own)?;
    let successor = file.lines().find(is_successor).filter(|s| !is_own(s))?;
    let id = successor.split(' ').next()?;
    let slots = words_of_slots(own);
    let lines = file.lines().map(|line| {
        if line == successor && slots.is_empty() {
            line.to_owned()
        } else if line == own {
            as_role(line, ("master", "slave"), id, epoch, &[])
        } else if line == successor {
            as_role(line, ("slave", "master"), "-", epoch, &slots)
        } else {
            line.to_owned()
        }
    });
    Some(lines.map(|line| line + "\n").collect())
}

/// The hash slots in a node's line of `nodes.conf`, excluding migrating and importing ones.
fn words_of_slots(line: &str) -> Vec<&str> {
    let words = line.split(' ').skip(8);
    words.filter(|word| !word.starts_with('[')).collect()
}

fn as_role(
    line: &str,
    (old, new): (&str, &str),
    primary: &str,
    epoch: u64,
    slots: &[&str],
) -> String {
    let mut words: Vec<&str> = line.split(' ').take(8).collect();
    let epoch = epoch.to_string();
    let flags = words[2].split(',');
    let flags: Vec<&str> = flags
        .map(|flag| if flag == old { new } else { flag })
        .collect();
    let flags = flags.join(",");
    (words[2], words[3], words[6]) = (&flags, primary, &epoch);
    words.extend(slots);
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: &str = "07c37dfeb235213a872192d90877d0cd55635b91";
    const B: &str = "e7d1eecce10fd6bb5eb35b9f99a514335d9ba9ca";
    const C: &str = "67ed2db8d677e59ec4a4cefb06858cf2a1a89fa1";

    fn file(own: &str, replica: &str) -> String {
        format!(
            "{C} 127.0.3.1:20003@10003,,tls-port=0 master - 0 0 5 connected 5463-16383\n\
             {B} 127.0.2.1:20002@10002 {replica}\n\
             {A} 127.0.1.1:20001@10001 myself,{own}\n\
             vars currentEpoch 5 lastVoteEpoch 0\n"
        )
    }

    #[test]
    fn a_server_comes_up_as_what_its_file_says() {
        let lead = |own| starts_as_primary(&file(own, "slave - 0 0 4 connected"));
        let with = |has_slots| {
            let epoch = 4;
            Some(NodesConfPrimaryState { epoch, has_slots })
        };
        assert_eq!(lead("master - 0 0 4 connected 0-5460"), with(true));
        assert_eq!(lead("master - 0 0 4 connected"), with(false));
        assert_eq!(lead(&format!("slave {B} 0 0 4 connected")), None);
        assert_eq!(starts_as_primary(""), None);
    }

    #[test]
    fn who_was_replaced_comes_up_as_its_successors_replica() {
        let at = "127.0.2.1:20002".parse().unwrap();
        let before = file(
            &format!("master - 0 9 4 connected 0-5460 5462 [77->-{C}]"),
            &format!("slave {A} 0 8 4 connected"),
        );
        let after = file(
            &format!("slave {B} 0 9 6 connected"),
            "master - 0 8 6 connected 0-5460 5462",
        );
        assert_eq!(with_successor(&before, at, 6), Some(after));
        let stray = file(
            "master - 0 9 0 connected",
            "master - 0 8 3 connected 0-5460",
        );
        let back = file(
            &format!("slave {B} 0 9 6 connected"),
            "master - 0 8 3 connected 0-5460",
        );
        assert_eq!(with_successor(&stray, at, 6), Some(back));
        for unknown in ["127.0.2.1:20009", "127.0.1.1:20001"] {
            assert_eq!(with_successor(&before, unknown.parse().unwrap(), 6), None);
        }
    }
}
