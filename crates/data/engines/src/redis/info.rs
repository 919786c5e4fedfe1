//! Parses the output of INFO.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

/// A server's state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedisServerInfo {
    /// An id that changes with each server start.
    pub run_id: String,
    /// Whether the server is still loading its data.
    pub loading: bool,
    /// The server's primary and the state of its replication link; none unless it is a replica.
    pub replica: Option<ReplicaLinkStatus>,
    /// Bytes of the replication stream written, or applied.
    pub offset: u64,
    /// Bytes of memory in use.
    pub memory_bytes: u64,
    /// Replicas that are connected.
    pub replicas: u32,
    /// Whether a background save is in progress.
    pub saving: bool,
    /// Whether the last background save worked.
    pub save_ok: bool,
    /// Whether the server has a complete append-only file. False while the file is being rewritten.
    pub is_logging: bool,
    /// The replicas that have finished their initial sync and receive the replication stream.
    pub followers: Vec<ConnectedReplica>,
    /// Full resyncs that the server has begun to serve since it started.
    pub full_copies: u64,
}

/// A replica as its primary sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectedReplica {
    /// The address that the replica announces.
    pub address: SocketAddr,
    /// Whole seconds since the replica last acknowledged an offset, which it normally does every second.
    pub silent_s: u64,
}

impl ConnectedReplica {
    /// Reads `ip=10.0.0.1,port=6379,state=online,offset=42,lag=0`.
    fn parse(line: &str) -> Option<ConnectedReplica> {
        let field = |name: &str| line.split(',').find_map(|field| field.strip_prefix(name));
        let follower = ConnectedReplica {
            address: SocketAddr::new(field("ip=")?.parse().ok()?, field("port=")?.parse().ok()?),
            silent_s: field("lag=")?.parse().ok()?,
        };
        (field("state=")? == "online").then_some(follower)
    }
}

/// A replica's side of replication.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaLinkStatus {
    /// The replica's primary.
    pub primary: Option<SocketAddr>,
    /// Whether the replication link to the primary is up.
    pub linked: bool,
    /// Whether a full resync is in progress.
    pub copying: bool,
    /// Whether the replica has been connected to a primary since it started or was demoted. If not, it may have lost writes that
    /// it had acknowledged.
    pub was_linked: bool,
}

impl RedisServerInfo {
    /// Parses the output of Redis's `INFO`. Missing fields get default values.
    #[must_use]
    pub fn parse(text: &str) -> RedisServerInfo {
        let fields: BTreeMap<&str, &str> = text
            .lines()
            .filter_map(|line| line.trim().split_once(':'))
            .collect();
        let number = |name: &str| -> u64 {
            let field = fields.get(name);
            field.and_then(|value| value.parse().ok()).unwrap_or(0)
        };
        let is = |name: &str, value: &str| fields.get(name) == Some(&value);
        let primary = || {
            let ip: IpAddr = fields.get("master_host")?.parse().ok()?;
            Some(SocketAddr::new(
                ip,
                fields.get("master_port")?.parse().ok()?,
            ))
        };
        let replica = is("role", "slave").then(|| ReplicaLinkStatus {
            primary: primary(),
            linked: is("master_link_status", "up"),
            copying: is("master_sync_in_progress", "1"),
            was_linked: !is("master_link_down_since_seconds", "-1"),
        });
        // A replica with paused writes that loses its link forgets its primary, and shows offset 1. Its backlog's offset still
        // shows what it has applied.
        let has_forgotten = is("slave_repl_offset", "1") && !is("cluster_enabled", "1");
        let offset = match &replica {
            Some(link) if has_forgotten && !link.copying => number("master_repl_offset").max(1),
            Some(_) => number("slave_repl_offset"),
            None => number("master_repl_offset"),
        };
        RedisServerInfo {
            run_id: fields.get("run_id").copied().unwrap_or_default().to_owned(),
            loading: is("loading", "1"),
            replica,
            offset,
            memory_bytes: number("used_memory"),
            replicas: u32::try_from(number("connected_slaves")).unwrap_or(u32::MAX),
            saving: is("rdb_bgsave_in_progress", "1"),
            save_ok: is("rdb_last_bgsave_status", "ok"),
            is_logging: is("aof_enabled", "1")
                && is("aof_rewrite_in_progress", "0")
                && is("aof_rewrite_scheduled", "0")
                && is("aof_last_bgrewrite_status", "ok"),
            followers: fields
                .values()
                .copied()
                .filter_map(ConnectedReplica::parse)
                .collect(),
            full_copies: number("sync_full"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fenced_replica_keeps_its_offset_when_its_link_closes() {
        let text =
            "role:slave\nmaster_link_status:down\nslave_repl_offset:1\nmaster_repl_offset:140\n";
        assert_eq!(RedisServerInfo::parse(text).offset, 140);
        let copying = format!("{text}master_sync_in_progress:1");
        assert_eq!(RedisServerInfo::parse(&copying).offset, 1);
    }

    #[test]
    fn a_replica_and_a_primary_are_distinguished() {
        let text = "# Replication\r\nrole:slave\r\nmaster_host:127.0.1.1\r\nmaster_port:20001\r\n\
            master_link_status:up\r\nmaster_sync_in_progress:0\r\nslave_repl_offset:140\r\n\
            master_last_io_seconds_ago:3\r\nmaster_repl_offset:140\r\n# Memory\r\nused_memory:1024\r\nloading:0\r\n";
        let info = RedisServerInfo::parse(text);
        let replica = info.replica.unwrap();
        assert_eq!(replica.primary, Some("127.0.1.1:20001".parse().unwrap()));
        assert!(replica.was_linked);
        assert!(replica.linked && !replica.copying && !info.loading);
        assert_eq!((info.offset, info.memory_bytes), (140, 1024));
        let info =
            RedisServerInfo::parse("role:master\r\nconnected_slaves:2\r\nmaster_repl_offset:9\r\n");
        assert_eq!((info.replica, info.replicas, info.offset), (None, 2, 9));
        let strange = RedisServerInfo::parse("\u{0}garbage\nrole\n:::");
        assert_eq!((strange.replica, strange.offset), (None, 0));
    }
}
