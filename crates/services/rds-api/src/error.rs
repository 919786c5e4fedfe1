//! Everything that an RDS call can be refused for, and AWS's code and status for each.
//!
//! Codes and status are those of the error traits in AWS's service model; sentences are AWS's where AWS has one.

use http::StatusCode;

use quorate_base::RegionName;
use quorate_control::{CatalogError, ConflictAwareError};
use quorate_wire::error::{INTERNAL, ParameterError, UNAVAILABLE, absent, bad};
use quorate_wire::error_table;
use quorate_wire::query::QueryParseError;
use quorate_wire::xml::XmlElement;

error_table! {
    RdsError {
        Query(error: QueryParseError) => (error.status(), error.code()), "{error}";
        Catalog(error: CatalogError) => if matches!(error, CatalogError::Unreadable { .. }) { INTERNAL } else { UNAVAILABLE }, "{error}";
        UnknownAction(name: String) => bad("InvalidAction"), "Could not find operation {name} for version 2014-10-31";
        InvalidValue(why: String) => bad("InvalidParameterValue"), "{why}";
        InvalidCombination(why: String) => bad("InvalidParameterCombination"), "{why}";
        InstanceNotFound(name: String) => absent("DBInstanceNotFound"), "DBInstance {name} not found.";
        InstanceAlreadyExists => bad("DBInstanceAlreadyExists"), "DB instance already exists";
        InvalidInstanceState(why: String) => bad("InvalidDBInstanceState"), "{why}";
        LogFileNotFound(name: String) => absent("DBLogFileNotFoundFault"), "DBLog File: {name}, is not found on the DB instance";
        NodeOutOfReach(why: String) => UNAVAILABLE, "{why}";
        InsufficientCapacity(why: String) => bad("InsufficientDBInstanceCapacity"), "{why}";
        InstanceQuotaExceeded(why: String) => bad("InstanceQuotaExceeded"), "{why}";
        StorageTypeNotSupported(name: String) => bad("StorageTypeNotSupported"), "Invalid storage type: {name}";
        CertificateNotFound(name: String) => absent("CertificateNotFound"), "CA certificate {name} not found.";
        SubscriptionNotFound(name: String) => absent("SubscriptionNotFound"), "Event subscription not found: {name}";
        SubscriptionAlreadyExists(name: String) => bad("SubscriptionAlreadyExist"), "Event subscription already exists: {name}";
        SubscriptionCategoryNotFound(name: String) => absent("SubscriptionCategoryNotFound"), "Event category not found: {name}";
        InvalidTopic(name: String) => bad("SNSInvalidTopic"), "Invalid SNS topic ARN: {name}";
        OptionGroupNotFound(name: String) => absent("OptionGroupNotFoundFault"), "Specified OptionGroupName: {name} not found.";
        OptionGroupAlreadyExists(name: String) => bad("OptionGroupAlreadyExistsFault"), "An option group with the name {name} already exists.";
        InvalidOptionGroupState(why: String) => bad("InvalidOptionGroupStateFault"), "{why}";
        InvalidNetworkState(why: String) => bad("InvalidVPCNetworkStateFault"), "{why}";
        ParameterGroupNotFound(name: String) => absent("DBParameterGroupNotFound"), "DBParameterGroup not found: {name}";
        ParameterGroupAlreadyExists(name: String) => bad("DBParameterGroupAlreadyExists"), "Parameter group {name} already exists";
        InvalidParameterGroupState(why: String) => bad("InvalidDBParameterGroupState"), "{why}";
        SubnetGroupNotFound(name: String) => absent("DBSubnetGroupNotFoundFault"), "DB subnet group '{name}' does not exist.";
        SubnetGroupAlreadyExists(name: String) => bad("DBSubnetGroupAlreadyExists"), "The DB subnet group '{name}' already exists.";
        InvalidSubnetGroupState(why: String) => bad("InvalidDBSubnetGroupStateFault"), "{why}";
        SubnetGroupCoversTooFewZones(zones: String) => bad("DBSubnetGroupDoesNotCoverEnoughAZs"), "The DB subnet group doesn't meet Availability Zone (AZ) coverage requirement. Current AZ coverage: {zones}. Add subnets to cover at least 2 AZs.";
        InvalidSubnet(name: String) => bad("InvalidSubnet"), "Invalid subnet: {name}";
        RegionStarting(region: RegionName) => UNAVAILABLE, "No node of region {region} has reported its engines yet; try again in a moment.";
        ClusterNotFound(name: String) => absent("DBClusterNotFoundFault"), "DBCluster {name} not found.";
        MemberNotFound(name: String) => absent("DBClusterNotFoundFault"), "DBCluster {name} not found in the global cluster. Name a cluster of another Region by its ARN.";
        ClusterAlreadyExists => bad("DBClusterAlreadyExistsFault"), "DB Cluster already exists";
        InstanceRoleExists(arn: String) => bad("DBInstanceRoleAlreadyExists"), "The role {arn}, or another one for its feature, is associated already.";
        InstanceRoleNotFound(arn: String) => absent("DBInstanceRoleNotFound"), "The role {arn} is not associated with this feature.";
        ClusterRoleExists(arn: String) => bad("DBClusterRoleAlreadyExists"), "The role {arn}, or another one for its feature, is associated already.";
        ClusterRoleNotFound(arn: String) => absent("DBClusterRoleNotFound"), "The role {arn} is not associated with this feature.";
        InvalidClusterState(why: String) => bad("InvalidDBClusterStateFault"), "{why}";
        // AWS has two error codes for a missing cluster parameter group: one if a cluster request names it, and one for requests
        // about the group itself.
        ClusterParameterGroupNotFound(name: String) => absent("DBClusterParameterGroupNotFound"), "DBClusterParameterGroup not found: {name}";
        ClusterGroupNotFound(name: String) => absent("DBParameterGroupNotFound"), "DBClusterParameterGroup not found: {name}";
        ClusterEndpointNotFound(name: String) => bad("DBClusterEndpointNotFoundFault"), "DBClusterEndpoint {name} not found.";
        ClusterEndpointAlreadyExists(name: String) => bad("DBClusterEndpointAlreadyExistsFault"), "DB Cluster Endpoint {name} already exists";
        ClusterEndpointQuotaExceeded(why: String) => (StatusCode::FORBIDDEN, "DBClusterEndpointQuotaExceededFault"), "{why}";
        GlobalClusterNotFound(name: String) => absent("GlobalClusterNotFoundFault"), "Global cluster {name} not found";
        GlobalClusterAlreadyExists(name: String) => bad("GlobalClusterAlreadyExistsFault"), "Global cluster {name} already exists";
        InvalidGlobalClusterState(why: String) => bad("InvalidGlobalClusterStateFault"), "{why}";
        SnapshotNotFound(name: String) => absent("DBSnapshotNotFound"), "DBSnapshot not found: {name}";
        ResourceNotFound(name: String) => absent("ResourceNotFoundFault"), "The specified resource {name} has no pending maintenance action.";
        NoAuroraCluster(arn: String) => absent("ResourceNotFoundFault"), "{arn} is no Aurora DB cluster of this region.";
        PointInTimeRestoreNotEnabled(name: String) => bad("PointInTimeRestoreNotEnabled"), "DB instance {name} has automated backups switched off: BackupRetentionPeriod is 0.";
        AutomatedBackupNotFound(name: String) => absent("DBInstanceAutomatedBackupNotFound"), "DB instance automated backup {name} not found.";
        InvalidAutomatedBackupState(name: String) => bad("InvalidDBInstanceAutomatedBackupState"), "The automated backup of DB instance {name} is active and cannot be deleted.";
        KeyNotAccessible(why: String) => bad("KMSKeyNotAccessibleFault"), "{why}";
        SnapshotAlreadyExists(name: String) => bad("DBSnapshotAlreadyExists"), "Cannot create the snapshot because a snapshot with the identifier {name} already exists.";
        InvalidSnapshotState(why: String) => bad("InvalidDBSnapshotState"), "{why}";
        ClusterSnapshotNotFound(name: String) => absent("DBClusterSnapshotNotFoundFault"), "DBClusterSnapshot not found: {name}";
        ClusterSnapshotAlreadyExists(name: String) => bad("DBClusterSnapshotAlreadyExistsFault"), "Cannot create the cluster snapshot because a snapshot with the identifier {name} already exists.";
        InvalidClusterSnapshotState(why: String) => bad("InvalidDBClusterSnapshotStateFault"), "{why}";
        SharedSnapshotQuotaExceeded(why: String) => bad("SharedSnapshotQuotaExceeded"), "{why}";
        InvalidRestore(why: String) => bad("InvalidRestoreFault"), "{why}";
        InsufficientStorageCapacity(why: String) => bad("InsufficientStorageClusterCapacity"), "{why}";
        ProxyNotFound(name: String) => absent("DBProxyNotFoundFault"), "DB proxy {name} not found.";
        ProxyAlreadyExists(name: String) => bad("DBProxyAlreadyExistsFault"), "The DB proxy {name} already exists.";
        ProxyQuotaExceeded(max: usize) => bad("DBProxyQuotaExceededFault"), "A region has at most {max} DB proxies.";
        ProxyEndpointNotFound(name: String) => absent("DBProxyEndpointNotFoundFault"), "DB proxy endpoint {name} not found.";
        ProxyEndpointAlreadyExists(name: String) => bad("DBProxyEndpointAlreadyExistsFault"), "The DB proxy endpoint {name} already exists.";
        ProxyEndpointQuotaExceeded(max: usize) => bad("DBProxyEndpointQuotaExceededFault"), "A DB proxy has at most {max} further endpoints.";
        ProxyTargetGroupNotFound(name: String) => absent("DBProxyTargetGroupNotFoundFault"), "Target group {name} not found.";
        ProxyTargetNotFound(name: String) => absent("DBProxyTargetNotFoundFault"), "{name} is not a target of this DB proxy.";
        ProxyTargetAlreadyRegistered(name: String) => bad("DBProxyTargetAlreadyRegisteredFault"), "The DB proxy already has a target: {name}.";
        DeploymentNotFound(name: String) => absent("BlueGreenDeploymentNotFoundFault"), "Blue/green deployment {name} not found.";
        DeploymentAlreadyExists(id: String) => bad("BlueGreenDeploymentAlreadyExistsFault"), "The blue/green deployment {id} already has this name or this database.";
        InvalidDeploymentState(why: String) => bad("InvalidBlueGreenDeploymentStateFault"), "{why}";
        SourceDatabaseNotSupported(why: String) => bad("SourceDatabaseNotSupportedFault"), "{why}";
        SourceClusterNotSupported(why: String) => bad("SourceClusterNotSupportedFault"), "{why}";
        NotOffered(why: String) => bad("InvalidAction"), "{why}";
    }
}

/// The result of a step of a handler.
pub(crate) type Result<T, E = RdsError> = std::result::Result<T, E>;
/// The result of a handler: the content of its answer's result element, which is empty for actions that have none.
pub(crate) type HandlerResult = Result<Vec<XmlElement>>;

/// The error for request parameters that conflict with each other or with the resource.
pub(crate) fn refused<T>(why: impl Into<String>) -> Result<T> {
    Err(RdsError::InvalidCombination(why.into()))
}

/// Refuses the value of a request parameter.
pub(crate) fn invalid<T>(why: impl Into<String>) -> Result<T> {
    Err(RdsError::InvalidValue(why.into()))
}

impl From<ParameterError> for RdsError {
    fn from(error: ParameterError) -> Self {
        match error {
            ParameterError::Query(error) => Self::Query(error),
            ParameterError::Invalid(why) => Self::InvalidValue(why),
            ParameterError::Refused(why) => Self::InvalidCombination(why),
            ParameterError::TooManyTags => Self::InvalidValue(error.to_string()),
        }
    }
}

impl From<CatalogError> for RdsError {
    fn from(error: CatalogError) -> Self {
        Self::Catalog(error)
    }
}

impl ConflictAwareError for RdsError {
    fn is_conflict(&self) -> bool {
        matches!(self, Self::Catalog(e) if e.is_conflict())
    }
}
