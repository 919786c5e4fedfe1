//! The durability gate's connection to the engine, which reads the replication offsets of the engine and its replicas.

use std::io;
use std::net::SocketAddr;
use std::path::Path;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;

use crate::redis_request_parser::encode;

/// The timeout of one Redis `WAIT` command. The proxy then checks whether durability still depends on the same replicas.
const WAIT_MS: u32 = 50;
/// The size of `REPLCONF GETACK *`, which `WAIT` adds to the replication stream.
const GETACK_BYTES: u64 = 37;

/// A Redis server's replication state: the fields of `INFO replication stats` needed to confirm that writes are durable.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ReplicationInfo {
    /// The replication ID to which offsets refer.
    pub(crate) history: String,
    pub(crate) offset: u64,
    pub(crate) leads: bool,
    /// The primary's address, if the replication link is up.
    pub(crate) linked_to: Option<SocketAddr>,
    /// The server's replicas, with the offsets that they have acknowledged.
    pub(crate) replicas: Vec<(SocketAddr, u64)>,
    /// Full resyncs that the engine has begun to serve since it started.
    pub(crate) full_copies: u64,
}

impl ReplicationInfo {
    fn parse(text: &str) -> ReplicationInfo {
        let mut position = ReplicationInfo::default();
        let mut host = "";
        let mut port = "";
        let mut is_linked = false;
        for (name, value) in text.lines().filter_map(|line| line.split_once(':')) {
            match name {
                "role" => position.leads = value == "master",
                "master_replid" => value.clone_into(&mut position.history),
                "master_repl_offset" => position.offset = value.parse().unwrap_or(u64::MAX),
                "sync_full" => position.full_copies = value.parse().unwrap_or(u64::MAX),
                "master_host" => host = value,
                "master_port" => port = value,
                "master_link_status" => is_linked = value == "up",
                _ if name.starts_with("slave") => position.replicas.extend(replica(value)),
                _ => {}
            }
        }
        position.linked_to = address(host, port).filter(|_| is_linked);
        position
    }

    /// Whether this replica has confirmed an offset.
    pub(crate) fn has(&self, replica: SocketAddr, offset: u64) -> bool {
        let mut replicas = self.replicas.iter();
        replicas.any(|(at, confirmed)| *at == replica && *confirmed >= offset)
    }
}

fn address(ip: &str, port: &str) -> Option<SocketAddr> {
    Some(SocketAddr::new(ip.parse().ok()?, port.parse().ok()?))
}

/// Reads `ip=10.0.0.1,port=6379,state=online,offset=42,lag=0`.
fn replica(line: &str) -> Option<(SocketAddr, u64)> {
    let field = |name: &str| line.split(',').find_map(|field| field.strip_prefix(name));
    let at = address(field("ip=")?, field("port=")?)?;
    (field("state=")? == "online").then_some((at, field("offset=")?.parse().ok()?))
}

/// The result of asking the replicas to acknowledge a replication offset.
pub(crate) struct ReplicaOffsetProbeResult {
    /// The replication offset that the replicas were asked to acknowledge.
    pub(crate) offset: u64,
    pub(crate) after: ReplicationInfo,
}

impl ReplicaOffsetProbeResult {
    /// Whether the replication stream advanced only by the acknowledgement request itself, so that no client wrote meanwhile.
    pub(crate) fn was_quiet(&self) -> bool {
        self.after.offset == self.offset + GETACK_BYTES
    }
}

pub(crate) struct ReplicationOffsetReader(BufReader<UnixStream>);

impl ReplicationOffsetReader {
    pub(crate) async fn connect(
        engine: &Path,
        account: &str,
        password: &str,
    ) -> io::Result<ReplicationOffsetReader> {
        let mut probe = ReplicationOffsetReader(BufReader::new(UnixStream::connect(engine).await?));
        let login = encode(&[b"AUTH", account.as_bytes(), password.as_bytes()]);
        probe.0.write_all(&login).await?;
        probe.reply().await?;
        Ok(probe)
    }

    /// Reads the replication state, without `full_copies`.
    pub(crate) async fn position(&mut self) -> io::Result<ReplicationInfo> {
        self.0.write_all(b"INFO replication\r\n").await?;
        Ok(ReplicationInfo::parse(&self.reply().await?))
    }

    /// Waits briefly until this number of replicas has acknowledged all writes so far.
    ///
    /// `WAIT` covers only its own connection's last write, so a `PING` is written to the replicas first. That write would disturb a
    /// planned failover, which needs a fixed offset. So an empty script goes first: during a failover the server blocks it, and the
    /// commands after it.
    pub(crate) async fn ask_replicas(
        &mut self,
        replicas: usize,
    ) -> io::Result<ReplicaOffsetProbeResult> {
        let commands = format!(
            "EVAL return 0\r\nDEBUG REPLICATE PING\r\nINFO replication\r\n\
             WAIT {replicas} {WAIT_MS}\r\nINFO replication stats\r\n"
        );
        self.0.write_all(commands.as_bytes()).await?;
        self.reply().await?;
        self.reply().await?;
        let offset = ReplicationInfo::parse(&self.reply().await?).offset;
        self.reply().await?;
        let after = ReplicationInfo::parse(&self.reply().await?);
        Ok(ReplicaOffsetProbeResult { offset, after })
    }

    /// The text of the next reply. After an error the connection is out of sync.
    async fn reply(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.0.read_line(&mut line).await?;
        let (kind, text) = line.trim_end().split_at_checked(1).unwrap_or_default();
        match (kind, text.parse::<usize>()) {
            ("$", Ok(length)) => {
                let mut body = vec![0; length + 2];
                self.0.read_exact(&mut body).await?;
                String::from_utf8(body).map_err(io::Error::other)
            }
            ("$" | "+" | ":", _) => Ok(text.to_owned()),
            _ => Err(io::Error::other(format!("the engine answered `{text}`"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_replicas_that_are_online_have_confirmed_anything() {
        let position = ReplicationInfo::parse(
            "role:master\r\nslave0:ip=127.0.0.2,port=1,state=online,offset=40,lag=0\r\n\
             slave1:ip=127.0.0.3,port=1,state=wait_bgsave,offset=90,lag=0\r\nmaster_repl_offset:90\r\nsync_full:2\r\n",
        );
        let [online, copying] = ["127.0.0.2:1", "127.0.0.3:1"].map(|at| at.parse().unwrap());
        assert!(position.has(online, 40) && !position.has(online, 41) && !position.has(copying, 1));
        assert_eq!(
            (position.leads, position.offset, position.full_copies),
            (true, 90, 2)
        );
        assert_eq!(
            encode(&[b"REPLCONF", b"GETACK", b"*"]).len() as u64,
            GETACK_BYTES
        );
    }
}
