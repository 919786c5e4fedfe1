//! The part of the metrics page that alerts read: catalog availability, each resource's overall health, disks and backups.

use std::collections::BTreeMap;

use quorate_base::{RegionName, UnixMillis};
use quorate_control::{CatalogError, NodeSessionStatus, RemoteCatalog};
use quorate_dynamodb::operator_table_status::TableStatusReport;
use quorate_network::REFUSALS_KEY;

use crate::metrics::backups::backups;
use crate::metrics::database_availability::ResourceMemberHealth;
use crate::metrics::disk_usage_report::{NodeDiskUsage, damaged_copies, retired_copies};
use crate::metrics::{family, kind_of};
use crate::status::RegionStatus;

/// A Prometheus gauge's name and help text.
type GaugeNameAndHelp = (&'static str, &'static str);

const CATALOG_UP: GaugeNameAndHelp = (
    "catalog_up",
    "Whether the region's catalog answered with a quorum.",
);
const TAKES_WRITES: GaugeNameAndHelp = (
    "resource_takes_writes",
    "Whether the resource has a running writer, or each of its partitions a leader.",
);
const COPIES: GaugeNameAndHelp = (
    "resource_copies",
    "Members, segments or replicas of partitions that the resource has a place for.",
);
const COPIES_READY: GaugeNameAndHelp = (
    "resource_ready_copies",
    "Copies of the resource that run and are in sync.",
);
const DISK_FREE: GaugeNameAndHelp = (
    "node_disk_free_bytes",
    "Free space of the file system that holds the node's folder.",
);
const DISK_SIZE: GaugeNameAndHelp = (
    "node_disk_size_bytes",
    "Size of the file system that holds the node's folder.",
);
const DAMAGED: GaugeNameAndHelp = (
    "node_damaged_copies",
    "Copies on the node that are known to be damaged, and are not yet replaced or removed.",
);
const RETIRED: GaugeNameAndHelp = (
    "node_retired_copies",
    "Copies on the node that were replaced within the last day, and are kept.",
);
const BACKUP_LAG: GaugeNameAndHelp = (
    "backup_lag_seconds",
    "Age of the latest point in time to which the resource can be restored.",
);
const BACKUP_FAILING: GaugeNameAndHelp = (
    "backup_failing",
    "Whether the last trial restore failed, or a table's backup is stuck.",
);

const ADDRESS_HELD: GaugeNameAndHelp = (
    "floating_address_held",
    "Whether a host answers at the floating address, and no other machine does.",
);
const ADDRESSES_SPARE: GaugeNameAndHelp = (
    "floating_addresses_spare",
    "Floating addresses that no endpoint uses.",
);
const NODE_REFUSALS: GaugeNameAndHelp = (
    "node_security_group_refusals_total",
    "Connections to engines' own ports that security groups refused.",
);

/// One region's health samples, each with its metric family, its labels other than the region, and its value.
pub(super) struct HealthGaugeSamples(Vec<(GaugeNameAndHelp, String, u64)>);

impl HealthGaugeSamples {
    /// The samples for a region whose catalog does not respond.
    pub(super) fn unanswered() -> HealthGaugeSamples {
        HealthGaugeSamples(vec![(CATALOG_UP, String::new(), 0)])
    }

    pub(super) async fn gather(
        status: &RegionStatus,
        remote: &std::sync::Arc<RemoteCatalog>,
    ) -> Result<HealthGaugeSamples, CatalogError> {
        let mut samples = HealthGaugeSamples(vec![(CATALOG_UP, String::new(), 1)]);
        for session in remote.sessions().await?.sessions {
            let labels = format!(",node=\"{}\"", session.node);
            let disk = NodeDiskUsage::of(&session);
            samples.add(DISK_FREE, &labels, disk.as_ref().map(|d| d.free_bytes));
            samples.add(DISK_SIZE, &labels, disk.map(|d| d.size_bytes));
            samples.add(DAMAGED, &labels, damaged_copies(&session));
            samples.add(RETIRED, &labels, retired_copies(&session));
            samples.add_refusals(&labels, &session);
        }
        let network = &status.network;
        samples.add(
            ADDRESSES_SPARE,
            "",
            network.api.map(|_| network.spare as u64),
        );
        for it in &network.addresses {
            let is_held = it.holder.is_some() && it.rival.is_none();
            samples.add(
                ADDRESS_HELD,
                &format!(",address=\"{}\"", it.address),
                Some(is_held.into()),
            );
        }
        let catalog = remote.catalog();
        let now = UnixMillis::now();
        for resource in ResourceMemberHealth::all(status, catalog.view())? {
            if !resource.is_at_rest() {
                let copies = (resource.copies(), resource.copies_ready());
                let labels = labels(resource.kind, &resource.id);
                samples.add_resource(&labels, resource.takes_writes(), copies);
            }
        }
        for table in &status.tables {
            samples.add_table(table);
        }
        for ((kind, id), health) in backups(catalog.view(), now)? {
            let lag_s = health.latest.map(|at| now.millis_since(at) / 1_000);
            let labels = labels(kind, &id);
            samples.add(BACKUP_LAG, &labels, lag_s);
            samples.add(BACKUP_FAILING, &labels, health.is_failing.map(u64::from));
        }
        Ok(samples)
    }

    fn add(&mut self, family: GaugeNameAndHelp, labels: &str, value: Option<u64>) {
        let sample = value.map(|value| (family, labels.to_owned(), value));
        self.0.extend(sample);
    }

    fn add_refusals(&mut self, labels: &str, session: &NodeSessionStatus) {
        let report = session.observed.get(REFUSALS_KEY).filter(|_| session.alive);
        let counts = report.and_then(|it| serde_json::from_slice::<BTreeMap<String, u64>>(it).ok());
        for (resource, count) in counts.into_iter().flatten() {
            self.add(
                NODE_REFUSALS,
                &format!("{labels},resource=\"{resource}\""),
                Some(count),
            );
        }
    }

    fn add_resource(&mut self, labels: &str, writes: Option<bool>, (all, ready): (usize, usize)) {
        self.add(TAKES_WRITES, labels, writes.map(u64::from));
        self.add(COPIES, labels, Some(all as u64));
        self.add(COPIES_READY, labels, Some(ready as u64));
    }

    fn add_table(&mut self, table: &TableStatusReport) {
        if matches!(table.status, "CREATING" | "DELETING") {
            return;
        }
        let partitions = || table.partitions.iter().filter(|p| p.state != "creating");
        let replicas = || partitions().flat_map(|partition| &partition.replicas);
        let copies = (replicas().count(), replicas().filter(|r| r.answers).count());
        let mut own = partitions().filter(|partition| partition.index.is_none());
        let takes_writes =
            own.all(|p| p.leader.is_some() && p.missing.len() * 2 < p.replicas.len());
        self.add_resource(&labels("table", &table.name), Some(takes_writes), copies);
    }
}

fn labels(kind: &str, id: &str) -> String {
    format!(",kind=\"{kind}\",id=\"{id}\"")
}

/// Appends all health metric families to the page.
pub(super) fn families(page: &mut String, regions: &BTreeMap<RegionName, HealthGaugeSamples>) {
    for wanted @ (name, help) in [
        CATALOG_UP,
        TAKES_WRITES,
        COPIES,
        COPIES_READY,
        DISK_FREE,
        DISK_SIZE,
        DAMAGED,
        RETIRED,
        BACKUP_LAG,
        BACKUP_FAILING,
        ADDRESS_HELD,
        ADDRESSES_SPARE,
        NODE_REFUSALS,
    ] {
        let values = regions.iter().flat_map(|(region, samples)| {
            let own = samples.0.iter().filter(move |sample| sample.0 == wanted);
            own.map(move |(_, labels, value)| (format!("{{region=\"{region}\"{labels}}}"), *value))
        });
        family(page, name, help, kind_of(name), values);
    }
}
