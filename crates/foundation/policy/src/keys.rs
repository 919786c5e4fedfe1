//! The condition keys that can be judged, and their values in one call.

use std::borrow::Cow;

use crate::document::Malformed;
use crate::need::Need;
use crate::rights::{Circumstances, Principal, Rights};

/// Global keys that do not depend on the service. A name that ends with `/` or `:` is a prefix.
const OF_CALLER: &str = "CurrentTime EpochTime PrincipalAccount PrincipalArn PrincipalIsAWSService PrincipalTag/ PrincipalType \
    RequestedRegion ResourceAccount SecureTransport SourceIdentity SourceIp TokenIssueTime UserAgent userid username ViaAWSService \
    MultiFactorAuthPresent";

/// Global keys that no call has: there are no VPC endpoints, organizations, MFA devices or calls by AWS's services.
const ABSENT: &str = "CalledVia CalledViaFirst CalledViaLast FederatedProvider MultiFactorAuthAge PrincipalOrgID PrincipalOrgPaths \
    PrincipalServiceName PrincipalServiceNamesList ResourceOrgID ResourceOrgPaths SourceAccount SourceArn SourceOrgID SourceOrgPaths \
    SourceOwner SourceVpc SourceVpcArn SourceVpce VpcSourceIp VpceAccount VpceOrgID VpceOrgPaths Ec2InstanceSourceVpc \
    Ec2InstanceSourcePrivateIPv4";

/// The keys of Quorate's services. Those of other services are accepted, and count as unknown in a forwarded call.
const OF_SERVICES: &[(&str, &str)] = &[
    ("aws", "RequestTag/ ResourceTag/ TagKeys"),
    (
        "application-autoscaling",
        "scalable-dimension service-namespace",
    ),
    ("cloudtrail", ""),
    ("cloudwatch", "AlarmActions namespace"),
    (
        "dynamodb",
        "Attributes EnclosingOperation FirstPartitionKeyValues SecondPartitionKeyValues ThirdPartitionKeyValues \
        FourthPartitionKeyValues FullTableScan LeadingKeys ReturnConsumedCapacity ReturnValues Select",
    ),
    (
        "elasticache",
        "AtRestEncryptionEnabled AuthTokenEnabled AutomaticFailoverEnabled CacheNodeType CacheParameterGroupName \
        DataStorageUnit EngineType EngineVersion KmsKeyId MaximumDataStorage MaximumECPUPerSecond MinimumDataStorage \
        MinimumECPUPerSecond MultiAZEnabled NumNodeGroups ReplicasPerNodeGroup SnapshotRetentionLimit TransitEncryptionEnabled \
        UserAuthenticationMode ClusterModeEnabled",
    ),
    ("fis", ""),
    (
        "iam",
        "AssociatedResourceArn AWSServiceName OrganizationsPolicyId PassedToService PermissionsBoundary PolicyARN ResourceTag/",
    ),
    (
        "kms",
        "CallerAccount EncryptionContext: EncryptionContextKeys GrantIsForAWSResource ViaService BypassPolicyLockoutSafetyCheck \
        CustomerMasterKeySpec CustomerMasterKeyUsage EncryptionAlgorithm GrantConstraintType GranteePrincipal GrantOperations KeyOrigin \
        KeySpec KeyUsage MultiRegion RequestAlias ResourceAliases RetiringPrincipal RotationPeriodInDays \
        ScheduleKeyDeletionPendingWindowInDays DataKeyPairSpec ExpirationModel MacAlgorithm MessageType MultiRegionKeyType PrimaryRegion \
        RecipientAttestation: ReplicaRegion SigningAlgorithm ValidTo WrappingAlgorithm WrappingKeySpec",
    ),
    ("quorate", ""),
    (
        "rds",
        "DatabaseClass DatabaseEngine DatabaseName ManageMasterUserPassword MultiAz Piops PubliclyAccessible StorageEncrypted \
        StorageSize Vpc EndpointType cluster-pg-tag/ cluster-snapshot-tag/ cluster-tag/ db-tag/ es-tag/ og-tag/ pg-tag/ req-tag/ \
        snapshot-tag/ subgrp-tag/ ri-tag/ secgrp-tag/",
    ),
    ("rds-data", ""),
    ("rds-db", ""),
    (
        "secretsmanager",
        "Description ForceDeleteWithoutRecovery KmsKeyId Name RecoveryWindowInDays ResourceTag/ SecretId VersionId \
        VersionStage resource/AllowRotationLambdaArn",
    ),
    (
        "sts",
        "AWSServiceName ExternalId RoleSessionName SourceIdentity TransitiveTagKeys",
    ),
];

/// The name of a condition key, in small letters.
#[derive(Debug, Clone)]
pub(crate) struct Key {
    name: String,
    /// Whether a service supplies it.
    pub(crate) is_of_request: bool,
}

impl Key {
    /// A Deny on a key that nobody supplies would never hold, so such a key is refused.
    pub(crate) fn parse(text: &str) -> Result<Key, Malformed> {
        let name = text.to_ascii_lowercase();
        let unknown = || {
            Malformed(format!(
                "Quorate cannot judge the condition key {text:.128}."
            ))
        };
        let (service, rest) = name.split_once(':').ok_or_else(unknown)?;
        let is_among = |list: &str| {
            let list = list.to_ascii_lowercase();
            list.split_whitespace().any(|known| {
                rest == known || (known.ends_with(['/', ':']) && rest.starts_with(known))
            })
        };
        let is_of_request = !(service == "aws" && (is_among(OF_CALLER) || is_among(ABSENT)));
        if is_of_request
            && OF_SERVICES
                .iter()
                .any(|(own, keys)| *own == service && !is_among(keys))
        {
            return Err(unknown());
        }
        Ok(Key {
            name,
            is_of_request,
        })
    }
}

/// One need of one call.
pub(crate) struct Facts<'a> {
    pub(crate) rights: &'a Rights,
    pub(crate) need: &'a Need,
    pub(crate) circumstances: &'a Circumstances<'a>,
}

impl Facts<'_> {
    /// Empty if the key is absent.
    pub(crate) fn values(&self, key: &Key) -> Vec<Cow<'_, str>> {
        let (rights, call) = (self.rights, self.circumstances);
        let one: Option<Cow<'_, str>> = match (key.name.as_str(), &rights.principal) {
            ("aws:epochtime", _) => Some(call.now_s.to_string().into()),
            ("aws:currenttime", _) => jiff::Timestamp::from_second(call.now_s.cast_signed())
                .ok()
                .map(|at| at.to_string().into()),
            ("aws:requestedregion", _) => Some(call.region.into()),
            ("aws:securetransport", _) => Some(call.is_secure.to_string().into()),
            ("aws:sourceip", _) => call.source.map(|ip| ip.to_canonical().to_string().into()),
            ("aws:useragent", _) => call.user_agent.map(Cow::from),
            ("aws:principalaccount" | "aws:resourceaccount" | "kms:calleraccount", _) => {
                Some(Cow::from(&rights.account))
            }
            ("aws:principalarn", Principal::Role(text))
            | ("aws:username", Principal::User(text)) => Some(text.into()),
            ("aws:principalarn", _) => Some(Cow::from(&rights.arn)),
            ("aws:principaltype", Principal::Role(_)) => Some("AssumedRole".into()),
            ("aws:principaltype", _) => Some("User".into()),
            ("aws:principalisawsservice" | "aws:viaawsservice", _) => Some("false".into()),
            ("aws:userid", _) => Some(Cow::from(&rights.id)),
            _ => {
                let all = if key.is_of_request {
                    &self.need.keys
                } else {
                    &rights.keys
                };
                let own = all
                    .iter()
                    .filter(|(name, _)| name.eq_ignore_ascii_case(&key.name));
                return own.map(|(_, value)| value.into()).collect();
            }
        };
        one.into_iter().collect()
    }
}
