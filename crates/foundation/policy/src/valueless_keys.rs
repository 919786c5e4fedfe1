//! The condition keys that AWS documents and that never have a value here. A policy may name them, and gets a warning.

/// By service. A name that ends with `/` or `:` is a prefix.
#[rustfmt::skip]
pub(crate) const MISSING: &[(&str, &[&str])] = &[
    ("aws", &[
        "AssumedRoot", "CalledViaAWSMCP", "ChatbotSourceArn", "Ec2InstanceSourcePrivateIPv4", "Ec2InstanceSourceVpc",
        "FederatedProvider", "IsMcpServiceAction", "MultiFactorAuthAge", "PrincipalOrgID", "PrincipalOrgMasterAccountId",
        "PrincipalOrgPaths", "referer", "ResourceOrgID", "ResourceOrgPaths",
        "SourceOrgID", "SourceOrgPaths", "SourceOwner", "SourceVpc", "SourceVpcArn", "SourceVpce", "ViaAWSMCPService", "VpceAccount", "VpceOrgID",
        "VpceOrgPaths", "VpcSourceIp",
    ]),
    ("cloudformation", &["DisableValidation", "ResourceTypes"]),
    ("cloudwatch", &["HasAccessGrant", "requestInsightRuleLogGroups", "requestManagedResourceARNs", "ResourceArn"]),
    ("dynamodb", &["FisActionId", "FisTargetArns"]),
    ("elasticache", &["IntegrationType"]),
    ("fis", &["Operations", "Percentage", "Service", "Targets"]),
    ("iam", &[
        "AccountPropertyNamespaces", "AssociatedResourceArn", "AWSServiceName", "CertificateAuthorityAccount",
        "DelegationDuration", "DelegationRequestOwner", "EnableIdentityCenterAssociation", "EnableIdentityPropagation",
        "FIDO-certification", "FIDO-FIPS-140-2-certification", "FIDO-FIPS-140-3-certification", "NotificationChannel",
        "OrganizationsPolicyId", "RegisterSecurityKey", "RequestIdentityCenterInstanceArn",
        "RequestIdentityProviderIssuers", "RequestSigninSessionDuration", "ResourceIdentityCenterInstanceArn",
        "ResourceIdentityProviderIssuers", "RoleTemplateARN", "ServiceSpecificCredentialAgeDays",
        "ServiceSpecificCredentialServiceName", "TemplateArn", "WorkloadIdentityPathPattern",
        "WorkloadIdentityPathPrefix", "WorkloadIdentityProviderDomain", "WorkloadIdentityProviderScope",
        "WorkloadIdentityResourceScope",
    ]),
    ("kms", &[
        "DataKeyPairSpec", "EncapsulationAlgorithm", "ExpirationModel", "GrantConstraintSourceArn",
        "GranteeServicePrincipal", "KeyAgreementAlgorithm", "MacAlgorithm", "MessageType", "MultiRegionKeyType",
        "PrimaryRegion", "RecipientAttestation:", "RecipientAttestationDocumentAgeInSeconds", "ReplicaRegion",
        "RetiringServicePrincipal", "SigningAlgorithm", "TrailingDaysWithoutKeyUsage", "ValidTo", "WrappingAlgorithm",
        "WrappingKeySpec",
    ]),
    ("rds", &["BackupRetentionPeriod", "DeletionProtection", "EngineVersion", "ri-tag/", "secgrp-tag/", "TenantDatabaseName"]),
    ("secretsmanager", &[
        "AddReplicaRegions", "BlockPublicPolicy", "CrossAccountPrimaryARN", "CrossAccountReplicaARN",
        "ExternalSecretRotationRoleArn", "ForceOverwriteReplicaSecret", "PolicyName", "ReplicaRestriction",
        "ReplicationRoleARN", "resource/AllowRotationLambdaArn", "resource/Type", "RotationLambdaARN",
        "SecretPrimaryRegion", "Type",
    ]),
    ("sts", &[
        "AWSServiceName", "DurationSeconds", "IdentityTokenAudience", "IdentityTokenScope", "RequestContext/",
        "RequestContextProviders", "RoleAuthorizedByIdp", "SigningAlgorithm", "SubjectMode", "TaskPolicyArn", "TokenType",
    ]),
];
