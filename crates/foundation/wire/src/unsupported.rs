//! Features that AWS has and Quorate lacks, so that their operations do not look like typos.

/// A table of unsupported AWS features. Each row has substrings of operation names, and the advice for callers. The first match
/// counts.
pub struct UnsupportedFeatures(&'static [(&'static [&'static str], &'static str)]);

impl UnsupportedFeatures {
    /// The message for an operation that is not offered. None if AWS has no such feature either.
    #[must_use]
    pub fn explain(&self, operation: &str) -> Option<String> {
        let (_, advice) = self
            .0
            .iter()
            .find(|(parts, _)| parts.iter().any(|part| operation.contains(part)))?;
        Some(format!(
            "AWS's {operation:.128} is not offered yet by Quorate. {advice}"
        ))
    }
}

/// The unsupported features of RDS and Aurora.
#[rustfmt::skip]
pub const RDS: UnsupportedFeatures = UnsupportedFeatures(&[
    (&["SwitchoverReadReplica"], "Create a read replica in the other region, and promote it."),
    (&["Backtrack", "Branch"], "Use RestoreDBClusterToPointInTime."),
    (&["DBSecurityGroup"], "Use the hosts' firewall."),
    (&["Reserved", "CapacityReservation", "AccountAttributes"], "Nothing is billed or reserved here."),
    (&["ExportTask", "FromS3"], "Use pg_dump or mysqldump."),
    (&["CustomDBEngineVersion"], "Use `quorate engine add`."),
    (&["ClusterGroup", "ShardGroup", "DataGroup"], "Use separate DB clusters."),
    (&["Integration"], "Use the engine's logical replication."),
    (&["TenantDatabase"], "Use CREATE DATABASE."),
    (&["CopyOptionGroup"], "Use CreateOptionGroup."),
    (&["DBClusterAutomatedBackup"], "DescribeDBClusters shows the restorable times."),
    (&["MajorEngineVersions", "PlatformVersions"], "Use DescribeDBEngineVersions."),
    (&["ValidDBInstanceModifications"], "Use DescribeOrderableDBInstanceOptions."),
    (&["Recommendation"], "Use `quorate doctor`."),
    (&["SourceRegions"], "Any linked region can be a source."),
    (&["ModifyActivityStream"], "Use the engine's audit log."),
    (&["ModifyCertificates"], "A region has one certificate authority: see `quorate ca`."),
    (&["CurrentDBClusterCapacity"], "Use ModifyDBCluster with ServerlessV2ScalingConfiguration."),
]);

/// The unsupported features of ElastiCache.
#[rustfmt::skip]
pub const ELASTICACHE: UnsupportedFeatures = UnsupportedFeatures(&[
    (&["GlobalReplicationGroup"], "Create a replication group in each region."),
    (&["CacheSecurityGroup"], "Use the hosts' firewall."),
    (&["Reserved"], "Nothing is billed or reserved here."),
    (&["UpdateAction", "ServiceUpdates"], "Use ModifyReplicationGroup with EngineVersion."),
    (&["Migration"], "Copy the keys with DUMP and RESTORE."),
]);

/// The unsupported features of DynamoDB.
#[rustfmt::skip]
pub const DYNAMODB: UnsupportedFeatures = UnsupportedFeatures(&[
    (&["GlobalTable"], "Use UpdateTable with ReplicaUpdates."),
    (&["BulkOperation", "BulkPutItems"], "Use ImportTable or BatchWriteItem."),
    (&["SearchVectors"], "Use pgvector on PostgreSQL."),
]);
