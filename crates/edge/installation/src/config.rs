//! Quorate's configuration file, which is parsed into one struct and validated before anything starts.

pub(crate) mod validation;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use quorate_archive::ArchiveConfig;
use quorate_base::DefaultBackupWindowHour;
use quorate_base::{AccountId, RegionName};
use quorate_control::{EndpointHostPolicy, LeaseConfig, name_patterns};
use quorate_dynamodb::routing::EventualReadPolicy;
use quorate_network::AddressRange;
use quorate_rds::decide::storage::StorageAutoscalingTiming;

use crate::data_key::RootKeySource;
use crate::forwarding_settings::ForwardedServiceEndpoint;

const ENDPOINT_ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const ENDPOINT_PORTS: (u16, u16) = (15_432, 16_431);
/// The endpoint port range of a container. It is small, because Docker starts a process for each published port.
const PUBLISHED_PORTS: (u16, u16) = (15_432, 15_463);
/// The default loopback addresses for endpoints that cannot share the common address. Nodes use those from 127.0.1.0 on.
const OWN_ADDRESSES: AddressRange = AddressRange::v4([127, 77, 0, 0], 24);

/// All of Quorate's configuration settings. Each has a default, so the file needs to name only those that differ.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct InstallationConfig {
    /// The account that owns all resources: twelve digits.
    pub account_id: AccountId,
    /// Where the API listens.
    pub api: SocketAddr,
    /// A PEM file with the API's certificate and its intermediates. Without one, the region's authority signs one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_certificate: Option<PathBuf>,
    /// A PEM file with that certificate's private key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_key: Option<PathBuf>,
    /// Further names of the API, for the region's certificate. `quorate env --tls` uses the first.
    pub tls_names: Vec<String>,
    /// The interval at which the region reissues the API's TLS certificate.
    pub tls_renew_every_ms: u64,
    /// Whether plain HTTP from other hosts is refused.
    pub tls_required: bool,
    /// Addresses and networks whose browsers the console serves, besides this host's.
    pub console_networks: Vec<AddressRange>,
    /// The IP address that endpoints share, as long as they use different ports.
    pub endpoint_address: IpAddr,
    /// Further addresses of this host, for endpoints whose port is already taken at `endpoint_address`. Without any, such
    /// endpoints get another port. The default is `OWN_ADDRESSES`, unless `endpoint_address` or `endpoint_ports` is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) endpoint_addresses: Option<Vec<AddressRange>>,
    /// First and last port given to an endpoint when no address has the one asked for.
    pub endpoint_ports: (u16, u16),
    /// Additional host names under which clients reach endpoints. They are included in the TLS certificates.
    pub endpoint_names: Vec<String>,
    /// The host that the API reports for endpoints: a name or an address that leads to every gateway.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint_host: Option<String>,
    /// Unused addresses of the hosts' network. Each new endpoint gets one, which follows its primary from host to host.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub floating_addresses: Vec<AddressRange>,
    /// The port of `endpoint_address` at which the gateway answers for the region's DNS zones. With it, the API reports names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delegated_dns_port: Option<u16>,
    /// Whether a database or cache without a defined security group admits only the region's own hosts.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub require_security_groups: bool,
    /// Whether the nearest installed engine version substitutes for a requested one that no host has.
    pub nearest_versions: bool,
    /// Whether policies are enforced, only logged, or off. They are enforced by default, except in test mode.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policies: Option<quorate_iam::PolicyEnforcementMode>,
    /// Whether Quorate serves the IAM API itself, even if `forward` has an upstream endpoint for it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub own_iam: bool,
    /// Whether CloudFormation stacks skip other services' resources that cannot be created.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub skip_other_types: bool,
    /// A Python that has AWS's `aws-sam-translator`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sam_python: Option<PathBuf>,
    /// Whether each access key has its own DynamoDB tables. Only test mode's command line can set this.
    #[serde(skip)]
    pub tables_per_key: bool,
    /// Whether changes of items and the Data API's calls leave audit records.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub audit_data_events: bool,
    /// The account that engines run as when Quorate is started as root; made when it is missing.
    pub engine_account: String,
    /// Further files and folders that the host's engines may read, such as libraries outside of their installation.
    pub engine_read_paths: Vec<PathBuf>,
    /// Whether requests for encrypted databases and caches are refused while a node's file system cannot encrypt their files.
    #[serde(alias = "require_encrypted_storage")]
    pub require_sealed_storage: bool,
    /// Folders with PostgreSQL's programs, besides Debian's and PATH.
    pub postgres_bin_dirs: Vec<PathBuf>,
    /// Folders with MariaDB's programs, besides Debian's and PATH.
    pub mariadb_bin_dirs: Vec<PathBuf>,
    /// Folders with MySQL's server `mysqld`, besides the usual ones and PATH.
    pub mysql_bin_dirs: Vec<PathBuf>,
    /// Folders with the programs of Redis, Valkey and Memcached, besides Debian's and PATH.
    pub cache_bin_dirs: Vec<PathBuf>,
    /// Where `quorate engine add` finds images whose names have no `/`.
    pub image_registry: String,
    /// How long a node may act on one renewal of its lease.
    pub(crate) lease_ms: u64,
    /// Extra time that the catalog's leader waits after a lease expires, to allow for clock drift.
    pub(crate) margin_ms: u64,
    /// How long a standby may be unresponsive before the primary stops waiting for it.
    pub(crate) standby_loss_ms: u64,
    /// How long a standby's zone may be down before the standby is rebuilt in another zone.
    pub standby_replace_after_ms: u64,
    /// The hour at which the default backup window begins. The default maintenance window begins an hour later on Sunday.
    pub window_hour_utc: DefaultBackupWindowHour,
    /// Whether connections reach databases on the gateway's own host without the relay, if the kernel's BPF steering is available.
    pub direct_connections: bool,
    /// The address of the DNS server for endpoint names, on UDP and TCP.
    pub dns: SocketAddr,
    /// How stale DNS answers are, to test an application against a lagging resolver.
    pub dns_stale_ms: u64,
    /// The percentage of DNS queries that fail, to test an application against a flapping resolver.
    pub dns_failing_percent: u8,
    /// How long a client's connection waits for a database that fails over.
    pub endpoint_wait_ms: u64,
    /// Bytes of items from which a DynamoDB partition is split in two.
    pub dynamodb_split_bytes: u64,
    /// Read units a second from which a DynamoDB partition is split, when that lasts for some seconds.
    pub dynamodb_split_heat_reads: u64,
    /// Write units a second from which a DynamoDB partition is split. The used fractions of the read and write limits add up.
    pub dynamodb_split_heat_writes: u64,
    /// How long a node may be down before its replicas of DynamoDB partitions are rebuilt on other nodes.
    pub dynamodb_replace_after_ms: u64,
    /// The replicas that serve DynamoDB's eventual reads.
    pub(crate) dynamodb_eventual_reads: EventualReadRouting,
    /// Artificial lag of DynamoDB's followers and GSIs, to test an application against stale reads.
    pub dynamodb_eventual_delay_ms: u64,
    /// How long DynamoDB's streams keep their records.
    pub dynamodb_stream_retention_ms: u64,
    /// The time between two full copies of a table that has point-in-time recovery.
    pub dynamodb_backup_every_ms: u64,
    /// The time between two checks of a node's copies against their checksums; 0: never.
    pub scrub_every_ms: u64,
    /// The source of this host's root key, which encrypts its nodes' data keys. Without one, a node's data key is stored
    /// unencrypted in its folder.
    pub root_key: Option<RootKeySource>,
    /// The previous root key, needed for one start to rotate to `root_key`.
    pub former_root_key: Option<RootKeySource>,
    /// How long a node may be down before the cache nodes that it runs are rebuilt elsewhere.
    pub cache_replace_after_ms: u64,
    /// How long a node may be down before its segments of Aurora's volumes, and its readers, are rebuilt on other nodes.
    pub aurora_replace_after_ms: u64,
    /// How long the log of an Aurora volume may wait before it goes to the archive, for PITR; 0: it is not archived, and no
    /// automated snapshots are taken.
    pub aurora_backup_every_ms: u64,
    /// Interval between trial restores of a DB instance's or cluster's backups; 0 disables them.
    pub backup_trial_every_ms: u64,
    /// Bytes that count as one GiB of a DB instance's `AllocatedStorage`: fewer to try an application against a full instance.
    pub storage_gib_bytes: u64,
    /// How long a DB instance's free storage must stay at 10% or less before storage autoscaling grows it.
    pub storage_growth_after_ms: u64,
    /// Minimum time from a change of a DB instance's storage to the next automatic one.
    pub storage_growth_apart_ms: u64,
    /// The size of a protection group, the unit by which an Aurora volume grows. Existing volumes keep their setting.
    pub aurora_group_bytes: u64,
    /// The page cache size of an Aurora instance's mount, besides the kernel's cache. A writer caches recently used pages, and a
    /// reader prefetched ones.
    pub aurora_cache_bytes: usize,
    /// The size of an Aurora reader's locally written pages (its overlay) at which it moves to a newer snapshot (view) of the
    /// volume.
    pub aurora_overlay_bytes: u64,
    /// How long idle sessions may stay on the replaced engine of an Aurora MySQL reader.
    pub aurora_drain_ms: u64,
    /// The bytes of pages that one trial restore of an Aurora cluster compares. Successive trials cover a larger volume piece by
    /// piece.
    pub aurora_trial_bytes: u64,
    /// Where snapshots and backups are kept: `folder = "/srv/quorate"`, or a table `[archive.s3]`. Without one it is the
    /// folder `archive` in the data folder of `quorate up`; nodes that run without `quorate up` have none, and snapshots
    /// fail there. Every node of a region must reach the same archive, and may write there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveConfig>,
    /// The seconds that count as a minute for metrics, auto scaling and the pauses of Aurora Serverless. Tests shorten it.
    pub scaling_minute_s: u64,
    /// The webhook URLs that CloudWatch alarms call, by the SNS topic names in their actions; `default` stands for all other
    /// topics.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub alarm_webhooks: BTreeMap<String, String>,
    /// The external endpoints to which other AWS services are forwarded, by SigV4 signing name; `default` stands for all the rest.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub forward: BTreeMap<String, ForwardedServiceEndpoint>,
    /// Whether this is test mode. Only the command line can ask for that.
    #[serde(skip)]
    pub is_for_tests: bool,
    /// Whether clients come through the published ports of a container.
    #[serde(skip)]
    pub is_published: bool,
    /// Whether a node and a gateway run in this one process, as under `quorate host`.
    #[serde(skip)]
    pub is_host: bool,
    /// The file that this was read from, for child processes. It is no setting.
    #[serde(skip)]
    pub file: Option<PathBuf>,
}

/// The replicas that serve DynamoDB's eventual reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EventualReadRouting {
    /// Any replica serves eventual reads, but the leader serves items that were just written through the same gateway.
    Near,
    /// The partition's leader serves eventual reads, as long as it answers.
    Leader,
}

impl Default for InstallationConfig {
    fn default() -> InstallationConfig {
        let lease = LeaseConfig::default();
        let growth = StorageAutoscalingTiming::default();
        InstallationConfig {
            account_id: AccountId::default(),
            api: SocketAddr::from((Ipv4Addr::LOCALHOST, 4566)),
            tls_certificate: None,
            tls_key: None,
            tls_names: Vec::new(),
            tls_renew_every_ms: 86_400_000,
            tls_required: false,
            console_networks: Vec::new(),
            endpoint_address: ENDPOINT_ADDRESS,
            endpoint_addresses: None,
            endpoint_ports: ENDPOINT_PORTS,
            endpoint_names: Vec::new(),
            direct_connections: true,
            dns: SocketAddr::from((Ipv4Addr::LOCALHOST, 4567)),
            dns_stale_ms: 0,
            dns_failing_percent: 0,
            engine_account: String::from(quorate_engines::DEFAULT_ACCOUNT),
            engine_read_paths: Vec::new(),
            require_sealed_storage: false,
            postgres_bin_dirs: Vec::new(),
            mariadb_bin_dirs: Vec::new(),
            mysql_bin_dirs: Vec::new(),
            cache_bin_dirs: Vec::new(),
            image_registry: String::from("docker.io/library"),
            lease_ms: lease.lease_ms,
            margin_ms: lease.margin_ms,
            standby_loss_ms: 1_500,
            standby_replace_after_ms: 60_000,
            window_hour_utc: DefaultBackupWindowHour::default(),
            endpoint_wait_ms: 30_000,
            dynamodb_split_bytes: 1 << 30,
            dynamodb_split_heat_reads: 48_000,
            dynamodb_split_heat_writes: 16_000,
            dynamodb_replace_after_ms: 300_000,
            dynamodb_eventual_reads: EventualReadRouting::Near,
            dynamodb_eventual_delay_ms: 0,
            dynamodb_stream_retention_ms: 86_400_000,
            dynamodb_backup_every_ms: 86_400_000,
            scrub_every_ms: 86_400_000,
            root_key: None,
            former_root_key: None,
            scaling_minute_s: 60,
            alarm_webhooks: BTreeMap::new(),
            cache_replace_after_ms: 60_000,
            aurora_replace_after_ms: 300_000,
            aurora_backup_every_ms: 5_000,
            backup_trial_every_ms: 86_400_000,
            storage_gib_bytes: 1 << 30,
            storage_growth_after_ms: growth.after_ms,
            storage_growth_apart_ms: growth.apart_ms,
            aurora_group_bytes: 10 << 30,
            aurora_cache_bytes: 256 << 20,
            aurora_overlay_bytes: 4 << 30,
            aurora_drain_ms: 3_600_000,
            aurora_trial_bytes: 4 << 30,
            archive: None,
            file: None,
            endpoint_host: None,
            floating_addresses: Vec::new(),
            delegated_dns_port: None,
            require_security_groups: false,
            nearest_versions: false,
            policies: None,
            own_iam: false,
            skip_other_types: false,
            sam_python: None,
            tables_per_key: false,
            audit_data_events: false,
            forward: BTreeMap::new(),
            is_for_tests: false,
            is_published: false,
            is_host: false,
        }
    }
}

impl InstallationConfig {
    /// Reads and validates the configuration file at `path`. Without a path, returns the defaults.
    pub fn load(path: Option<&Path>) -> anyhow::Result<InstallationConfig> {
        let mut config: InstallationConfig = match path {
            None => InstallationConfig::default(),
            Some(path) => {
                let text = std::fs::read_to_string(path)
                    .with_context(|| format!("cannot read the configuration {}", path.display()))?;
                toml::from_str(&text)
                    .with_context(|| format!("{} is not a valid configuration", path.display()))?
            }
        };
        config.validate()?;
        config.file = path.map(std::path::absolute).transpose()?;
        Ok(config)
    }

    /// The duration and safety margin of nodes' leases.
    pub fn lease(&self) -> LeaseConfig {
        LeaseConfig {
            lease_ms: self.lease_ms,
            margin_ms: self.margin_ms,
        }
    }

    /// The replicas that serve eventual reads. With artificial replica lag, recently written items are not routed to the leader.
    pub fn eventual_reads(&self) -> EventualReadPolicy {
        match self.dynamodb_eventual_reads {
            EventualReadRouting::Leader => EventualReadPolicy::Leader,
            EventualReadRouting::Near if self.dynamodb_eventual_delay_ms > 0 => {
                EventualReadPolicy::Any
            }
            EventualReadRouting::Near if self.is_for_tests => EventualReadPolicy::Fresh,
            EventualReadRouting::Near => EventualReadPolicy::Near,
        }
    }

    /// The networks that may reach the console, besides loopback. They include the API's own address, from which a local browser
    /// connects.
    pub fn console_networks(&self) -> Vec<IpNet> {
        let configured = self.console_networks.iter().map(|range| range.network());
        configured.chain([IpNet::from(self.api.ip())]).collect()
    }

    /// How long a primary waits for a silent standby.
    pub fn standby_loss(&self) -> Duration {
        Duration::from_millis(self.standby_loss_ms)
    }

    pub(crate) fn own_ranges(&self) -> impl Iterator<Item = AddressRange> {
        let is_unset =
            self.endpoint_address == ENDPOINT_ADDRESS && self.endpoint_ports == ENDPOINT_PORTS;
        let default = || is_unset.then_some(OWN_ADDRESSES).into_iter().collect();
        let ranges: Vec<AddressRange> = self.endpoint_addresses.clone().unwrap_or_else(default);
        ranges.into_iter()
    }

    /// Addresses for endpoints whose port is taken at `endpoint_address`.
    pub fn own_endpoint_addresses(&self) -> Vec<IpAddr> {
        let all = self.own_ranges().flat_map(AddressRange::addresses);
        all.filter(|own| *own != self.endpoint_address).collect()
    }

    /// Listens on all addresses, with the ports that a container publishes.
    pub fn publish(&mut self) {
        self.is_published = true;
        self.direct_connections = false;
        self.endpoint_addresses = Some(Vec::new());
        if self.api.ip().is_loopback() {
            self.api.set_ip(Ipv4Addr::UNSPECIFIED.into());
        }
        if self.endpoint_ports == ENDPOINT_PORTS {
            self.endpoint_ports = PUBLISHED_PORTS;
        }
    }

    /// The host that the API reports for endpoints.
    pub fn reported_host(&self) -> EndpointHostPolicy {
        match &self.endpoint_host {
            Some(host) => EndpointHostPolicy::Fixed(host.clone()),
            None if self.is_published => EndpointHostPolicy::Called,
            None => EndpointHostPolicy::Own,
        }
    }

    /// The configured host names by which clients reach endpoints, besides each endpoint's own DNS name.
    pub fn further_names(&self) -> Vec<String> {
        self.endpoint_names
            .iter()
            .chain(&self.endpoint_host)
            .cloned()
            .collect()
    }

    /// All names and addresses that the certificates of a region's endpoints must hold.
    pub fn certificate_names(&self, region: &RegionName) -> Vec<String> {
        let mut names = vec![self.endpoint_address.to_string()];
        let own = self
            .own_endpoint_addresses()
            .into_iter()
            .chain(self.floating_pool());
        names.extend(own.map(|address| address.to_string()));
        names.extend(name_patterns(region));
        names.extend(self.further_names());
        names
    }
}

#[cfg(test)]
#[path = "config_tests.rs"]
mod tests;
