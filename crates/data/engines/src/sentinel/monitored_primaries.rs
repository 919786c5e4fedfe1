//! Configures and queries the primaries that a Sentinel monitors.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use super::{BUSY_MAX_MS, FAILOVER_TIMEOUT_MS};
use crate::error::EngineError;
use crate::redis::{HIDDEN_CONFIG, RedisClient, SENTINEL_ACCOUNT};

/// The channel on which Sentinels announce themselves.
const HELLO_CHANNEL: &str = "__sentinel__:hello";

/// A primary counts as unresponsive once a Sentinel's ping has been unanswered for this long.
const SILENT_AFTER_MS: u64 = 200;

/// The settings with which a Sentinel monitors a primary.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SentinelMonitorSettings {
    /// The name by which clients ask the Sentinel for the primary: letters, digits, `.`, `-` and `_`.
    pub name: String,
    /// The address of the primary to monitor.
    pub primary: SocketAddr,
    /// How many Sentinels must agree that the primary is gone.
    pub quorum: u16,
    /// The password with which the Sentinel logs in to the monitored servers, as the account `sentinel`.
    pub password: String,
    /// Whether the monitored servers have renamed CONFIG.
    pub hides_config: bool,
}

/// A primary's state, as a Sentinel reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SentinelPrimaryStatus {
    /// The name under which the Sentinel monitors the primary.
    pub name: String,
    /// The primary's address.
    pub address: SocketAddr,
    /// How many Sentinels must agree that the primary is down before this Sentinel starts a failover.
    pub quorum: u16,
    /// The epoch in which the primary was elected; 0 if it never was.
    pub config_epoch: u64,
    /// Whether the Sentinels are in the middle of a failover.
    pub failing_over: bool,
    /// Whether this Sentinel considers the primary down.
    pub down: bool,
    /// How long this Sentinel has considered the primary down.
    pub down_ms: u64,
    /// Whether the primary has left a ping unanswered, or takes no connection.
    pub is_silent: bool,
    /// How long the primary may be unresponsive before this Sentinel considers it down.
    pub down_after_ms: u32,
    /// The number of other Sentinels that this Sentinel knows.
    pub other_sentinels: u16,
    /// The number of promotable replicas that the Sentinel knows.
    pub replicas: u16,
}

impl SentinelPrimaryStatus {
    /// A primary of which only the name, address and epoch are known.
    #[must_use]
    pub fn at_epoch(name: &str, address: SocketAddr, config_epoch: u64) -> SentinelPrimaryStatus {
        SentinelPrimaryStatus {
            name: name.to_owned(),
            address,
            quorum: 0,
            config_epoch,
            failing_over: false,
            down: false,
            down_ms: 0,
            is_silent: false,
            down_after_ms: BUSY_MAX_MS,
            other_sentinels: 0,
            replicas: 0,
        }
    }
}

/// A replica's state, as a Sentinel reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SentinelReplicaStatus {
    /// The replica's address.
    pub address: SocketAddr,
    /// Whether this Sentinel considers the replica down.
    pub down: bool,
    /// Whether the replica's link to the primary is up.
    pub linked: bool,
    /// Whether the replica's priority allows the Sentinel to promote it.
    pub promotable: bool,
    /// The replication offset in the replica's last INFO, by which the Sentinel ranks it for promotion.
    pub offset: u64,
}

impl RedisClient {
    /// Has a Sentinel watch a primary.
    ///
    /// # Errors
    /// [`EngineError::Redis`]; the partial setup is rolled back.
    pub async fn watch(&self, what: &SentinelMonitorSettings) -> Result<(), EngineError> {
        let ip = what.primary.ip().to_string();
        let port = what.primary.port().to_string();
        let quorum = what.quorum.to_string();
        let monitor = ["SENTINEL", "MONITOR", &what.name, &ip, &port, &quorum];
        self.ask::<()>(&monitor).await?;
        let down = BUSY_MAX_MS.to_string();
        let failover = FAILOVER_TIMEOUT_MS.to_string();
        let settings = [
            ("auth-user", SENTINEL_ACCOUNT),
            ("auth-pass", what.password.as_str()),
            ("down-after-milliseconds", &down),
            ("failover-timeout", &failover),
            ("parallel-syncs", "5"),
        ];
        let mut words = vec!["SENTINEL", "SET", &what.name];
        words.extend(settings.iter().flat_map(|(name, value)| [*name, *value]));
        if what.hides_config {
            words.extend(["rename-command", "CONFIG", HIDDEN_CONFIG]);
        }
        let set = self.ask::<()>(&words).await;
        if set.is_err() {
            self.unwatch(&what.name).await?;
        }
        set
    }

    /// Changes how many Sentinels must agree before this one starts a failover. It still votes for other Sentinels' failovers.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn set_quorum(&self, name: &str, quorum: u16) -> Result<(), EngineError> {
        self.ask(&["SENTINEL", "SET", name, "quorum", &quorum.to_string()])
            .await
    }

    /// Changes after how much silence a Sentinel considers a primary down. The silence so far counts.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn set_down_after(&self, name: &str, ms: u32) -> Result<(), EngineError> {
        self.ask(&[
            "SENTINEL",
            "SET",
            name,
            "down-after-milliseconds",
            &ms.to_string(),
        ])
        .await
    }

    /// Makes a Sentinel stop monitoring a primary.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn unwatch(&self, name: &str) -> Result<(), EngineError> {
        self.ask(&["SENTINEL", "REMOVE", name]).await
    }

    /// Sends a Sentinel a hello message on behalf of a peer that monitors the same primary. If the message has a newer epoch, the
    /// Sentinel adopts and spreads its primary. Format: `sentinelProcessHelloMessage` of Redis 7.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn introduce(
        &self,
        master: &SentinelPrimaryStatus,
        id: &str,
        at: SocketAddr,
    ) -> Result<(), EngineError> {
        let hello = format!(
            "{},{},{id},{},{},{},{},{}",
            at.ip(),
            at.port(),
            master.config_epoch,
            master.name,
            master.address.ip(),
            master.address.port(),
            master.config_epoch
        );
        self.ask::<()>(&["PUBLISH", HELLO_CHANNEL, &hello]).await
    }

    /// Lists the primaries that a Sentinel monitors.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn watched(&self) -> Result<Vec<SentinelPrimaryStatus>, EngineError> {
        let said: Vec<BTreeMap<String, String>> = self.ask(&["SENTINEL", "MASTERS"]).await?;
        let mut masters: Vec<SentinelPrimaryStatus> = said.iter().filter_map(master).collect();
        for master in masters.iter_mut().filter(|master| master.replicas > 0) {
            let replicas = self.watched_replicas(&master.name).await?;
            let promotable = replicas.iter().filter(|replica| replica.promotable).count();
            master.replicas = u16::try_from(promotable).unwrap_or(u16::MAX);
        }
        Ok(masters)
    }

    /// The replicas of a watched primary, as a Sentinel knows them.
    ///
    /// # Errors
    /// [`EngineError::Redis`].
    pub async fn watched_replicas(
        &self,
        name: &str,
    ) -> Result<Vec<SentinelReplicaStatus>, EngineError> {
        let said: Vec<BTreeMap<String, String>> = self.ask(&["SENTINEL", "REPLICAS", name]).await?;
        Ok(said.iter().filter_map(replica).collect())
    }
}

type SentinelReplyFields = BTreeMap<String, String>;

fn address(fields: &SentinelReplyFields) -> Option<SocketAddr> {
    let ip: IpAddr = fields.get("ip")?.parse().ok()?;
    Some(SocketAddr::new(ip, fields.get("port")?.parse().ok()?))
}

fn has_flag(fields: &SentinelReplyFields, wanted: &str) -> bool {
    let flags = fields.get("flags").map_or("", String::as_str);
    flags.split(',').any(|flag| flag == wanted)
}

fn number<N: std::str::FromStr + Default>(fields: &SentinelReplyFields, name: &str) -> N {
    let value = fields.get(name).and_then(|value| value.parse().ok());
    value.unwrap_or_default()
}

fn master(fields: &SentinelReplyFields) -> Option<SentinelPrimaryStatus> {
    Some(SentinelPrimaryStatus {
        name: fields.get("name")?.clone(),
        address: address(fields)?,
        quorum: number(fields, "quorum"),
        config_epoch: number(fields, "config-epoch"),
        failing_over: has_flag(fields, "failover_in_progress"),
        down: has_flag(fields, "s_down") || has_flag(fields, "o_down"),
        down_ms: number(fields, "s-down-time"),
        is_silent: has_flag(fields, "disconnected")
            || number::<u64>(fields, "last-ping-sent") > SILENT_AFTER_MS,
        down_after_ms: number(fields, "down-after-milliseconds"),
        other_sentinels: number(fields, "num-other-sentinels"),
        replicas: number(fields, "num-slaves"),
    })
}

fn replica(fields: &SentinelReplyFields) -> Option<SentinelReplicaStatus> {
    Some(SentinelReplicaStatus {
        address: address(fields)?,
        down: has_flag(fields, "s_down") || has_flag(fields, "disconnected"),
        linked: fields
            .get("master-link-status")
            .is_some_and(|status| status == "ok"),
        promotable: number::<u32>(fields, "slave-priority") > 0,
        offset: number(fields, "slave-repl-offset"),
    })
}
