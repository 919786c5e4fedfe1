//! Counts of users' connections and commands. An engine's own totals include the agent, Sentinels and replicas.

use std::collections::BTreeMap;

use quorate_engines::EngineError;
use quorate_engines::redis::{AGENT_ACCOUNT, REPLICA_ACCOUNT, RedisClient, SENTINEL_ACCOUNT};

/// AWS's metrics of commands, with the ACL category that each counts.
pub(super) const COMMAND_METRICS: [(&str, &str); 12] = [
    ("GetTypeCmds", "read"),
    ("SetTypeCmds", "write"),
    ("KeyBasedCmds", "keyspace"),
    ("StringBasedCmds", "string"),
    ("HashBasedCmds", "hash"),
    ("ListBasedCmds", "list"),
    ("SetBasedCmds", "set"),
    ("SortedSetBasedCmds", "sortedset"),
    ("HyperLogLogBasedCmds", "hyperloglog"),
    ("StreamBasedCmds", "stream"),
    ("GeoSpatialBasedCmds", "geo"),
    ("EvalBasedCmds", "scripting"),
];

/// Reads a Redis server's cumulative command statistics, grouped into AWS's metrics. Each metric has its call count under its name,
/// and its microseconds under that name plus `Latency`.
pub(super) async fn command_totals(
    client: &RedisClient,
) -> Result<BTreeMap<String, f64>, EngineError> {
    let info: String = client.ask(&["INFO", "commandstats"]).await?;
    let stats = BTreeMap::from_iter(
        info.lines()
            .filter_map(|line| line.strip_prefix("cmdstat_")?.split_once(':')),
    );
    let mut totals = BTreeMap::new();
    for (metric, category) in COMMAND_METRICS {
        let commands: Vec<String> = client.ask(&["ACL", "CAT", category]).await?;
        for (name, prefix) in [
            (metric.to_owned(), "calls="),
            (format!("{metric}Latency"), "usec="),
        ] {
            let counts = commands.iter().filter_map(|command| {
                field(stats.get(command.as_str())?, ',', prefix)?
                    .parse::<u64>()
                    .ok()
            });
            totals.insert(name, counts.sum::<u64>() as f64);
        }
    }
    Ok(totals)
}

fn field<'a>(line: &'a str, separator: char, prefix: &str) -> Option<&'a str> {
    line.split(separator)
        .find_map(|field| field.strip_prefix(prefix))
}

/// Counts Quorate's own connections to an engine since it started, as far as polls have seen them.
#[derive(Clone, Copy, Default)]
pub(super) struct InternalConnectionCounter {
    pub(super) total: u64,
    last_id: u64,
}

impl InternalConnectionCounter {
    /// Parses the reply to `CLIENT LIST`. Returns the number of users' connections.
    pub(super) fn count(&mut self, list: &str) -> usize {
        let is_own = |line: &&str| {
            field(line, ' ', "user=").is_some_and(|user| {
                [AGENT_ACCOUNT, REPLICA_ACCOUNT, SENTINEL_ACCOUNT].contains(&user)
            })
        };
        // A replica lists the connection that it has made to its primary.
        let accepted = list
            .lines()
            .filter(|line| field(line, ' ', "flags=").is_some_and(|flags| !flags.contains('M')));
        let (mut own, mut users): (Vec<&str>, Vec<&str>) = accepted.partition(is_own);
        // Each replica's agent keeps an idle connection to the primary to detect its death. That connection never logs in, and must
        // not count as a user's.
        let replicas = own
            .iter()
            .filter(|line| field(line, ' ', "user=") == Some(REPLICA_ACCOUNT))
            .count();
        own.extend(
            users
                .extract_if(.., |line| field(line, ' ', "cmd=") == Some("NULL"))
                .take(replicas),
        );
        let new = Vec::from_iter(
            own.iter()
                .filter_map(|line| field(line, ' ', "id=")?.parse().ok())
                .filter(|id: &u64| *id > self.last_id),
        );
        self.total += new.len() as u64;
        self.last_id = new.into_iter().max().unwrap_or(self.last_id);
        users.len()
    }
}
