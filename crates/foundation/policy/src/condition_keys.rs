//! The condition keys that Quorate's services supply. A service can name no other.

/// A condition key, as in `rds:MultiAz`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConditionKey(pub(crate) &'static str);

/// The prefix of condition keys that end in a user-chosen name, as in `aws:ResourceTag/`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TagConditionKeyPrefix(pub(crate) &'static str);

macro_rules! keys {
    ($($module:ident = $service:literal { $($key:ident)* $([$name:ident: $kind:ident = $text:literal])* })*) => {
        $(
            #[doc = concat!("The keys of `", $service, "`.")]
            #[allow(non_upper_case_globals, missing_docs, reason = "these are AWS's names")]
            pub mod $module {
                $(pub const $key: super::ConditionKey = super::ConditionKey(concat!($service, ":", stringify!($key)));)*
                $(pub const $name: super::$kind = super::$kind(concat!($service, ":", $text));)*
            }
        )*
        pub(crate) const OF_SERVICES: &[(&str, &[&str])] = &[$(($service, &[$(stringify!($key),)* $($text,)*]),)*];
    };
}

keys! {
    aws = "aws" {
        TagKeys
        [RequestTag: TagConditionKeyPrefix = "RequestTag/"] [ResourceTag: TagConditionKeyPrefix = "ResourceTag/"]
    }
    autoscaling = "application-autoscaling" {
        [ScalableDimension: ConditionKey = "scalable-dimension"]
        [ServiceNamespace: ConditionKey = "service-namespace"]
    }
    cloudtrail = "cloudtrail" {}
    cloudwatch = "cloudwatch" {
        AlarmActions AlarmTagsPropagationEnabled
        [Namespace: ConditionKey = "namespace"]
    }
    dynamodb = "dynamodb" {
        Attributes EnclosingOperation FirstPartitionKeyValues SecondPartitionKeyValues ThirdPartitionKeyValues
        FourthPartitionKeyValues FullTableScan LeadingKeys ReturnConsumedCapacity ReturnValues Select
    }
    elasticache = "elasticache" {
        AtRestEncryptionEnabled AuthTokenEnabled AutomaticFailoverEnabled CacheNodeType CacheParameterGroupName
        ClusterModeEnabled ConnectionType DataStorageUnit Durability EngineType EngineVersion KmsKeyId
        MaximumDataStorage MaximumECPUPerSecond MinimumDataStorage MinimumECPUPerSecond MultiAZEnabled NumNodeGroups
        ReplicasPerNodeGroup SnapshotRetentionLimit TransitEncryptionEnabled UserAuthenticationMode
    }
    fis = "fis" {}
    iam = "iam" {
        PassedToService PermissionsBoundary PolicyARN
        [ResourceTag: TagConditionKeyPrefix = "ResourceTag/"]
    }
    kms = "kms" {
        BypassPolicyLockoutSafetyCheck CallerAccount CustomerMasterKeySpec CustomerMasterKeyUsage EncryptionAlgorithm
        EncryptionContextKeys GrantConstraintType GranteePrincipal GrantIsForAWSResource GrantOperations KeyOrigin
        KeySpec KeyUsage MultiRegion PolicyName ReEncryptOnSameKey RequestAlias ResourceAliases RetiringPrincipal
        RotationPeriodInDays ScheduleKeyDeletionPendingWindowInDays ViaService
        [EncryptionContext: TagConditionKeyPrefix = "EncryptionContext:"]
    }
    quorate = "quorate" {}
    pi = "pi" { Dimensions }
    rds = "rds" {
        BackupTarget CopyOptionGroup DatabaseClass DatabaseEngine DatabaseName EndpointType ManageMasterUserPassword
        MultiAz Piops PubliclyAccessible StorageEncrypted StorageSize TagsFromRequest Vpc VpcNetworkingEnabled
        [ClusterPgTag: TagConditionKeyPrefix = "cluster-pg-tag/"] [ClusterSnapshotTag: TagConditionKeyPrefix = "cluster-snapshot-tag/"]
        [ClusterTag: TagConditionKeyPrefix = "cluster-tag/"] [DbTag: TagConditionKeyPrefix = "db-tag/"] [EsTag: TagConditionKeyPrefix = "es-tag/"]
        [OgTag: TagConditionKeyPrefix = "og-tag/"] [PgTag: TagConditionKeyPrefix = "pg-tag/"] [ReqTag: TagConditionKeyPrefix = "req-tag/"]
        [SnapshotTag: TagConditionKeyPrefix = "snapshot-tag/"] [SubgrpTag: TagConditionKeyPrefix = "subgrp-tag/"]
    }
    rds_data = "rds-data" {}
    rds_db = "rds-db" {}
    secretsmanager = "secretsmanager" {
        Description ForceDeleteWithoutRecovery KmsKeyArn KmsKeyId ModifyRotationRules Name RecoveryWindowInDays
        RotateImmediately SecretId VersionId VersionStage
        [ResourceTag: TagConditionKeyPrefix = "ResourceTag/"]
    }
    sts = "sts" { ExternalId RoleSessionName SourceIdentity TransitiveTagKeys }
}

/// The keys that Quorate supplies of a service whose other operations are forwarded. A policy may name any other key of it.
macro_rules! some_keys {
    ($($module:ident { $($key:ident)* })*) => {$(
        #[doc = concat!("The supplied keys of `", stringify!($module), "`.")]
        #[allow(non_upper_case_globals, missing_docs, reason = "these are AWS's names")]
        pub mod $module {
            $(pub const $key: super::ConditionKey = super::ConditionKey(concat!(stringify!($module), ":", stringify!($key)));)*
        }
    )*};
}

some_keys! {
    cloudformation { ChangeSetName ImportResourceTypes RoleArn StackPolicyUrl TemplateUrl }
    lambda { FunctionArn }
}
