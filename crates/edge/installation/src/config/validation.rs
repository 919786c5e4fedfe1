//! Refuses settings that are malformed or out of range.

use std::net::IpAddr;

use anyhow::ensure;

use super::InstallationConfig;

pub(crate) const OWN_ADDRESSES_MAX: usize = 1_024;

impl InstallationConfig {
    /// Validates the settings. Call it again after applying command-line overrides.
    pub fn validate(&self) -> anyhow::Result<()> {
        self.forward
            .iter()
            .try_for_each(|(service, to)| to.url_for(service).map(drop))?;
        let is_name = |host: &str| {
            host.split('.').all(|label| {
                !label.is_empty()
                    && label
                        .chars()
                        .all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
            })
        };
        ensure!(
            self.endpoint_host
                .as_deref()
                .is_none_or(|host| is_name(host) || host.parse::<IpAddr>().is_ok()),
            "endpoint_host: must be a host name or an address, without a port"
        );
        ensure!(
            !self.engine_account.is_empty(),
            "engine_account: must name an account"
        );
        self.validate_tls()?;
        self.validate_network()?;
        ensure!(
            self.engine_read_paths
                .iter()
                .all(|path| path.is_absolute() && path.parent().is_some()),
            "engine_read_paths: each must be an absolute path below /"
        );
        self.validate_bounds()
    }

    fn validate_bounds(&self) -> anyhow::Result<()> {
        self.lease().validate().map_err(anyhow::Error::msg)?;
        let (first, last) = self.endpoint_ports;
        ensure!(
            first > 0 && first <= last,
            "endpoint_ports: {first} to {last} is not a valid range"
        );
        let own = self.own_ranges().map(|range| range.size());
        ensure!(
            own.fold(0, usize::saturating_add) <= OWN_ADDRESSES_MAX,
            "endpoint_addresses: must have at most {OWN_ADDRESSES_MAX} addresses: every certificate lists all of them"
        );
        ensure!(
            self.dns_failing_percent <= 100,
            "dns_failing_percent: must be at most 100"
        );
        ensure!(
            self.standby_loss_ms >= 200,
            "standby_loss_ms: must be at least 200: a shorter time treats every pause as a loss"
        );
        ensure!(
            self.dynamodb_split_bytes >= 1 << 16,
            "dynamodb_split_bytes: must be at least 65536: a smaller size splits a partition with each item"
        );
        ensure!(
            self.dynamodb_split_heat_reads >= 10 && self.dynamodb_split_heat_writes >= 10,
            "dynamodb_split_heat_reads, dynamodb_split_heat_writes: must be at least 10: a lower rate splits a \
             partition with each request"
        );
        for (service, ms) in [
            ("dynamodb", self.dynamodb_replace_after_ms),
            ("cache", self.cache_replace_after_ms),
            ("aurora", self.aurora_replace_after_ms),
        ] {
            ensure!(
                ms >= 1_000,
                "{service}_replace_after_ms: must be at least 1000: a shorter time treats every node restart as a loss"
            );
        }
        ensure!(
            self.dynamodb_eventual_delay_ms <= 10_000,
            "dynamodb_eventual_delay_ms: must be at most 10000: with a longer delay a new leader takes too long to catch up"
        );
        ensure!(
            self.dynamodb_stream_retention_ms >= 1_000,
            "dynamodb_stream_retention_ms: must be at least 1000: a shorter time removes records before they can be read"
        );
        ensure!(
            self.backup_trial_every_ms == 0 || self.backup_trial_every_ms >= 1_000,
            "backup_trial_every_ms: must be at least 1000: a shorter time keeps nodes busy with trial restores"
        );
        ensure!(
            (1 << 20..=1 << 30).contains(&self.storage_gib_bytes),
            "storage_gib_bytes: must be between 1048576 and 1073741824 (one GiB)"
        );
        ensure!(
            [1, 5, 10, 30, 60].contains(&self.scaling_minute_s),
            "scaling_minute_s: must be 1, 5, 10, 30 or 60"
        );
        ensure!(
            self.aurora_backup_every_ms == 0 || self.aurora_backup_every_ms >= 500,
            "aurora_backup_every_ms: must be at least 500: a shorter time fills the archive with small files"
        );
        ensure!(
            self.aurora_group_bytes >= 1 << 20,
            "aurora_group_bytes: must be at least 1048576: a smaller size grows the volume with each file"
        );
        ensure!(
            self.aurora_trial_bytes >= 1 << 20,
            "aurora_trial_bytes: must be at least 1048576: with a smaller size, trial restores compare almost nothing"
        );
        ensure!(
            self.aurora_overlay_bytes >= 32 << 20,
            "aurora_overlay_bytes: must be at least 33554432: a smaller size restarts readers all the time"
        );
        if let Some(archive) = &self.archive {
            archive.validate()?;
        }
        Ok(())
    }
}
