//! Everything that an ElastiCache call can be refused for, and AWS's code and status for each.
//!
//! Codes and status are those of the error traits in AWS's service model; sentences are AWS's where AWS has one.

use http::StatusCode;

use quorate_base::RegionName;
use quorate_control::{CatalogError, ConflictAwareError};
use quorate_kms::KeyUseError;
use quorate_wire::error::{INTERNAL, ParameterError, UNAVAILABLE, absent, bad};
use quorate_wire::error_table;
use quorate_wire::query::QueryParseError;
use quorate_wire::xml::XmlElement;

/// The kind of a resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorResourceKind {
    /// A replication group.
    ReplicationGroup,
    /// A cache cluster.
    CacheCluster,
    /// A cache parameter group.
    ParameterGroup,
    /// A cache subnet group.
    SubnetGroup,
    /// A snapshot.
    Snapshot,
    /// A user.
    User,
    /// A user group.
    UserGroup,
    /// A serverless cache.
    ServerlessCache,
    /// A snapshot of a serverless cache.
    ServerlessSnapshot,
}

error_table! {
    ElastiCacheError {
        Query(error: QueryParseError) => (error.status(), error.code()), "{error}";
        Catalog(error: CatalogError) => if matches!(error, CatalogError::Unreadable { .. }) { INTERNAL } else { UNAVAILABLE }, "{error}";
        NotFound(kind: ErrorResourceKind, id: String) => not_found_code(*kind), "{}", not_found(*kind, id);
        AlreadyExists(kind: ErrorResourceKind, id: String) => bad(already_exists_code(*kind)), "{}", already_exists(*kind, id);
        InvalidState(kind: ErrorResourceKind, why: String) => bad(invalid_state_code(*kind)), "{why}";
        UnknownAction(name: String) => bad("InvalidAction"), "{}", quorate_wire::unsupported::ELASTICACHE.explain(name)
            .unwrap_or_else(|| format!("Could not find operation {name} for version 2015-02-02"));
        InvalidValue(why: String) => bad("InvalidParameterValue"), "{why}";
        InvalidCombination(why: String) => bad("InvalidParameterCombination"), "{why}";
        NodeGroupNotFound(name: String) => absent("NodeGroupNotFoundFault"), "Node group {name} not found.";
        NoOperation(why: String) => bad("NoOperationFault"), "{why}";
        TestFailoverNotAvailable(why: String) => bad("TestFailoverNotAvailableFault"), "{why}";
        SnapshotNotSupported => bad("SnapshotFeatureNotSupportedFault"), "Snapshots are not supported for cache clusters of engine memcached.";
        InsufficientCapacity(why: String) => bad("InsufficientCacheClusterCapacity"), "{why}";
        NodeQuota(why: String) => bad("NodeQuotaForClusterExceeded"), "{why}";
        ShardQuota(why: String) => bad("NodeGroupsPerReplicationGroupQuotaExceeded"), "{why}";
        InvalidSubnet(name: String) => bad("InvalidSubnet"), "Invalid subnet: {name}";
        SubnetGroupInUse(why: String) => bad("CacheSubnetGroupInUse"), "{why}";
        DefaultUserRequired => bad("DefaultUserRequired"), "User group needs to contain a user with the user name default.";
        DuplicateUserName(why: String) => bad("DuplicateUserName"), "{why}";
        DefaultUserAssociated(why: String) => bad("DefaultUserAssociatedToUserGroup"), "{why}";
        InvalidKey(why: String) => bad("InvalidKMSKeyFault"), "{why}";
        InvalidArn(name: String) => bad("InvalidARN"), "Invalid ARN: {name}";
        TagNotFound(name: String) => absent("TagNotFound"), "Tag with key {name} not found on the resource.";
        TagQuota => bad("TagQuotaPerResourceExceeded"), "A resource has at most 50 tags.";
        RegionStarting(region: RegionName) => UNAVAILABLE, "No node of region {region} has reported its engines yet; try again in a moment.";
    }
}

/// The result of a step of a handler.
pub(crate) type Result<T, E = ElastiCacheError> = std::result::Result<T, E>;
/// The result of a handler: the content of its answer's result element, which is empty for actions that have none.
pub(crate) type Reply = Result<Vec<XmlElement>>;

/// Refuses request parameters that conflict with each other or with the resource.
pub(crate) fn refused<T>(why: impl Into<String>) -> Result<T> {
    Err(ElastiCacheError::InvalidCombination(why.into()))
}

/// Refuses the value of a request parameter.
pub(crate) fn invalid<T>(why: impl Into<String>) -> Result<T> {
    Err(ElastiCacheError::InvalidValue(why.into()))
}

impl From<ParameterError> for ElastiCacheError {
    fn from(error: ParameterError) -> Self {
        match error {
            ParameterError::Query(error) => Self::Query(error),
            ParameterError::Invalid(why) => Self::InvalidValue(why),
            ParameterError::Refused(why) => Self::InvalidCombination(why),
            ParameterError::TooManyTags => Self::TagQuota,
        }
    }
}

impl From<CatalogError> for ElastiCacheError {
    fn from(error: CatalogError) -> Self {
        Self::Catalog(error)
    }
}

impl From<KeyUseError> for ElastiCacheError {
    fn from(error: KeyUseError) -> Self {
        match error {
            KeyUseError::Locked(_) => Self::InvalidKey(error.to_string()),
            KeyUseError::Catalog(error) => Self::Catalog(error),
        }
    }
}

impl ConflictAwareError for ElastiCacheError {
    fn is_conflict(&self) -> bool {
        matches!(self, Self::Catalog(e) if e.is_conflict())
    }
}

fn not_found(kind: ErrorResourceKind, id: &str) -> String {
    match kind {
        ErrorResourceKind::ReplicationGroup => format!("ReplicationGroup {id} not found."),
        ErrorResourceKind::CacheCluster => format!("CacheCluster not found: {id}"),
        ErrorResourceKind::ParameterGroup => format!("CacheParameterGroup not found: {id}"),
        ErrorResourceKind::SubnetGroup => format!("Cache Subnet Group {id} does not exist."),
        ErrorResourceKind::Snapshot => format!("Snapshot {id} not found."),
        ErrorResourceKind::User => format!("User {id} not found."),
        ErrorResourceKind::UserGroup => format!("User Group {id} not found."),
        ErrorResourceKind::ServerlessCache => format!("Serverless cache {id} not found."),
        ErrorResourceKind::ServerlessSnapshot => {
            format!("Serverless cache snapshot {id} not found.")
        }
    }
}

fn already_exists(kind: ErrorResourceKind, id: &str) -> String {
    match kind {
        ErrorResourceKind::ReplicationGroup => format!("Replication group {id} already exists."),
        ErrorResourceKind::CacheCluster => format!("Cache cluster {id} already exists."),
        ErrorResourceKind::ParameterGroup => format!("CacheParameterGroup {id} already exists."),
        ErrorResourceKind::SubnetGroup => format!("Cache subnet group {id} already exists."),
        ErrorResourceKind::Snapshot => format!("Snapshot with specified name {id} already exists."),
        ErrorResourceKind::User => format!("User {id} already exists."),
        ErrorResourceKind::UserGroup => format!("User Group {id} already exists."),
        ErrorResourceKind::ServerlessCache => format!("A cache named {id} already exists."),
        ErrorResourceKind::ServerlessSnapshot => format!("A snapshot named {id} already exists."),
    }
}

fn not_found_code(kind: ErrorResourceKind) -> (StatusCode, &'static str) {
    match kind {
        ErrorResourceKind::ReplicationGroup => absent("ReplicationGroupNotFoundFault"),
        ErrorResourceKind::CacheCluster => absent("CacheClusterNotFound"),
        ErrorResourceKind::ParameterGroup => absent("CacheParameterGroupNotFound"),
        ErrorResourceKind::SubnetGroup => bad("CacheSubnetGroupNotFoundFault"),
        ErrorResourceKind::Snapshot => absent("SnapshotNotFoundFault"),
        ErrorResourceKind::User => absent("UserNotFound"),
        ErrorResourceKind::UserGroup => absent("UserGroupNotFound"),
        ErrorResourceKind::ServerlessCache => absent("ServerlessCacheNotFoundFault"),
        ErrorResourceKind::ServerlessSnapshot => absent("ServerlessCacheSnapshotNotFoundFault"),
    }
}

fn already_exists_code(kind: ErrorResourceKind) -> &'static str {
    match kind {
        ErrorResourceKind::ReplicationGroup => "ReplicationGroupAlreadyExists",
        ErrorResourceKind::CacheCluster => "CacheClusterAlreadyExists",
        ErrorResourceKind::ParameterGroup => "CacheParameterGroupAlreadyExists",
        ErrorResourceKind::SubnetGroup => "CacheSubnetGroupAlreadyExists",
        ErrorResourceKind::Snapshot => "SnapshotAlreadyExistsFault",
        ErrorResourceKind::User => "UserAlreadyExists",
        ErrorResourceKind::UserGroup => "UserGroupAlreadyExists",
        ErrorResourceKind::ServerlessCache => "ServerlessCacheAlreadyExistsFault",
        ErrorResourceKind::ServerlessSnapshot => "ServerlessCacheSnapshotAlreadyExistsFault",
    }
}

fn invalid_state_code(kind: ErrorResourceKind) -> &'static str {
    match kind {
        ErrorResourceKind::ReplicationGroup => "InvalidReplicationGroupState",
        ErrorResourceKind::CacheCluster => "InvalidCacheClusterState",
        ErrorResourceKind::ParameterGroup => "InvalidCacheParameterGroupState",
        ErrorResourceKind::SubnetGroup => "CacheSubnetGroupInUse",
        ErrorResourceKind::Snapshot => "InvalidSnapshotState",
        ErrorResourceKind::User => "InvalidUserState",
        ErrorResourceKind::UserGroup => "InvalidUserGroupState",
        ErrorResourceKind::ServerlessCache => "InvalidServerlessCacheStateFault",
        ErrorResourceKind::ServerlessSnapshot => "InvalidServerlessCacheSnapshotStateFault",
    }
}
