"""The facts of AWS's reference that do not hold here, as patterns by their reason. `facts.py` has the form of a fact.

The manual lists the condition keys that never have a value.
"""


def _each(form, words):
    return [form.format(word) for word in words.split()]


# These operations of ElastiCache set nothing that a key describes.
_SETTING_NOTHING = "AddTags* Create*Snapshot Delete* Describe* Export* List* Reboot* RemoveTags* TestFailover"

MISSING = {
    "A login is no call of the API. test_iam_login.py and test_caches_front.py check its permissions.": [
        "elasticache:Connect",
        "rds-db:connect",
    ],
    "As at AWS, no policy can refuse it.": ["sts:GetCallerIdentity", "sts:GetSessionToken"],
    "Quorate has no such resource.": [
        "* on cloudformation:stackset",
        *_each(
            "* on cloudwatch:{}", "alarm-mute-rule dashboard dataset experiment lookup metric-* omni-slo service slo"
        ),
        *_each("* on elasticache:{}", "globalreplicationgroup reserved-instance securitygroup"),
        *_each("* on lambda:{}", "capacityProvider code* function layer microvmImage networkConnector runtime web*"),
        *_each("* on rds:{}", "branch cev cluster-auto-backup cluster-group* data-group db-capacity-reservation"),
        *_each("* on rds:{}", "integration ri secgrp shardgrp *tenant-database"),
    ],
    "The resource has no tags or policy of its own.": [
        "cloudwatch:*Resource on cloudwatch:insight-rule",
        "cloudwatch:GetInsightRuleReport with aws:ResourceTag/",
        "dynamodb:*Resource* on dynamodb:stream",
        "fis:*Resource on fis:action",
        "fis:GetAction with aws:ResourceTag/",
        "rds:*Resource on rds:auto-backup",
    ],
    "The new resource has no tags that the request names.": [
        "dynamodb:ImportTable with aws:ResourceTag/",
        "rds:DeleteDBCluster with rds:cluster-snapshot-tag/",
        "rds:StopDBInstance with rds:snapshot-tag/",
    ],
    "The call makes this resource, and is authorized on its source.": [
        "rds:StartDBInstanceAutomatedBackupsReplication on rds:auto-backup"
    ],
    "The parameter that would need it is refused, or has no effect.": [
        "application-autoscaling:RegisterScalableTarget needs iam:PassRole",
        "pi:ListAvailableResourceDimensions needs pi:*",
        "rds:*DBCluster* on rds:og",
        "rds:ModifyDBSnapshot on rds:og",
        "rds:*ActivityStream on rds:db",
        "rds:ModifyOptionGroup needs iam:PassRole",
        *_each("secretsmanager:CreateSecret needs secretsmanager:{}", "PutResourcePolicy ReplicateSecretToRegions"),
        "secretsmanager:RotateSecret needs iam:PassRole",
        "sts:AssumeRole needs sts:SetContext",
    ],
    "A change set's tags are authorized when it is created.": ["cloudformation:ExecuteChangeSet needs *agResource"],
    "KMS's guide asks for it in the new key's policy, and not in the caller's.": [
        "kms:CreateKey needs kms:PutKeyPolicy"
    ],
    "The account is the caller's, so no service supplies it.": ["kms:* with kms:CallerAccount"],
    "Only a service's call has it, and no service makes this call.": [
        *_each("kms:{} with kms:ViaService", "*Alias* *Key *KeyDe* *KeyPol* *KeyRot* *OnDemand *Resource* List* Re*"),
        *_each("kms:{} with kms:ViaService", "Encrypt GenerateDataKeyWithoutPlaintext"),
        *_each("kms:{} with kms:GrantIsForAWSResource", "ListGrants RevokeGrant"),
    ],
    "The key describes a parameter that the operation lacks.": [
        "cloudformation:CreateChangeSet with cloudformation:StackPolicyUrl",
        *_each("dynamodb:{} with dynamodb:ReturnValues", "Query Scan"),
        *_each("elasticache:{} with elasticache:*", _SETTING_NOTHING),
        *_each("elasticache:{} with elasticache:*", "*ReplicaCount *ShardConfiguration *UserGroup"),
        *_each("elasticache:CreateCacheCluster with elasticache:{}", "ClusterMode* Durability KmsKeyId *NodeGroup*"),
        *_each("elasticache:ModifyReplicationGroup with elasticache:{}", "AtRest* KmsKeyId *NodeGroup*"),
        "elasticache:ModifyCacheCluster with elasticache:MultiAZEnabled",
        "elasticache:ModifyServerlessCache with elasticache:KmsKeyId",
    ],
    "Only a Multi-AZ DB cluster has a size, and the check has none.": [
        *_each("rds:{} with rds:StorageSize", "FailoverDBCluster RestoreDBClusterToPointInTime")
    ],
}
