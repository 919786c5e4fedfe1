"""Makes the resources of KMS, Secrets Manager, CloudWatch, FIS and IAM. Each function returns their spellings."""

import json

from harness.access import allow, arn, policy
from harness.aws import PASSWORD
from harness.fis import ENDED, ROLE
from harness.stacks import body, resource

from .values import ALARM, HARMLESS, INERT, MAPPING, ROOT, TEMPLATE, TRUST

# Both tenants' clusters have this account, so only a policy keeps a secret from the other cluster.
LOGIN = "clerk"
_INLINE = {"PolicyName": "some", "PolicyDocument": HARMLESS}


def key(site):
    api, alias = site.api("kms"), f"alias/{site.name}"
    document = policy(allow("kms:*", Principal=ROOT), *site.denial("key", "kms:*"))
    tags = [{"TagKey": name, "TagValue": value} for name, value in site.tag_map.items()]
    made = api.create_key(Policy=document, Tags=tags)["KeyMetadata"]
    api.create_alias(AliasName=alias, TargetKeyId=made["Arn"])
    granted = {"Operations": ["Encrypt"], "Constraints": {"EncryptionContextSubset": {"some": "some"}}}
    grant = api.create_grant(KeyId=made["Arn"], GranteePrincipal=ROLE, RetiringPrincipal=ROOT["AWS"], **granted)
    return {
        "arn": made["Arn"],
        "id": made["KeyId"],
        "alias": alias,
        "alias-arn": arn("kms", alias, site.region),
        "grant": grant["GrantId"],
        "ciphertext": api.encrypt(KeyId=made["Arn"], Plaintext=site.marker)["CiphertextBlob"],
    }


def _of_secret(found):
    return {"name": found["Name"], "arn": found["ARN"], "partial-arn": found["ARN"].rpartition("-")[0]}


def secret(site):
    value = json.dumps({"username": LOGIN, "password": PASSWORD, "note": site.marker})
    api = site.api("secretsmanager")
    made = api.create_secret(Name=site.name, SecretString=value, KmsKeyId=site.of("key", "arn"), Tags=site.tags)
    copy = resource("SecretsManager::Secret", SecretString="{{resolve:secretsmanager:" + made["ARN"] + "}}")
    return _of_secret(made) | {"version": made["VersionId"], "copying-stack": body({"Copy": copy})}


def master_secret(site):
    return _of_secret(site.api("secretsmanager").describe_secret(SecretId=site.of("cluster", "secret")))


def alarm(site):
    site.api("cloudwatch").put_metric_alarm(AlarmName=site.name, Tags=site.tags, **ALARM)
    return {"arn": arn("cloudwatch", f"alarm:{site.name}", site.region)}


def template(site):
    made = site.api("fis").create_experiment_template(**TEMPLATE, tags=site.tag_map)["experimentTemplate"]
    return {"name": made["id"], "arn": made["arn"]}


def has_ended(api, experiment_id):
    return api.get_experiment(id=experiment_id)["experiment"]["state"]["status"] in ENDED


def experiment(site):
    api = site.api("fis")
    made = api.start_experiment(experimentTemplateId=site.of("template"), tags=site.tag_map)["experiment"]
    site.wait(lambda: has_ended(api, made["id"]))
    return {"name": made["id"], "arn": made["arn"]}


def is_deployed(api, name):
    return api.describe_stacks(StackName=name)["Stacks"][0]["StackStatus"].endswith(("COMPLETE", "FAILED"))


def stack(site):
    api, named = site.api("cloudformation"), {"StackName": site.name}
    made = api.create_stack(**named, TemplateBody=body(INERT, Metadata=site.marker), Tags=site.tags)
    site.wait(lambda: is_deployed(api, site.name))
    change_set = api.create_change_set(**named, ChangeSetName="next", TemplateBody=body(INERT))
    (part,) = api.describe_stack_resources(**named)["StackResources"]
    return {"arn": made["StackId"], "change-set": change_set["Id"], "part": part["PhysicalResourceId"]}


def mapping(site):
    source = {"EventSourceArn": site.of("stream", "arn"), "FunctionName": site.name}
    made = site.api("lambda").create_event_source_mapping(**source, **MAPPING, Tags=site.tag_map)
    return {"name": made["UUID"], "arn": made["EventSourceMappingArn"]}


def managed_policy(site):
    api = site.api("iam")
    made = api.create_policy(PolicyName=site.name, PolicyDocument=HARMLESS, Tags=site.tags)["Policy"]["Arn"]
    api.create_policy_version(PolicyArn=made, PolicyDocument=HARMLESS)
    return {"arn": made}


def user(site):
    api, attached = site.api("iam"), site.of("policy", "arn")
    made = api.create_user(UserName=site.name, Tags=site.tags, PermissionsBoundary=attached)["User"]
    api.put_user_policy(UserName=site.name, **_INLINE)
    api.attach_user_policy(UserName=site.name, PolicyArn=attached)
    return {"arn": made["Arn"], "access-key": api.create_access_key(UserName=site.name)["AccessKey"]["AccessKeyId"]}


def team(site):
    api = site.api("iam")
    made = api.create_group(GroupName=site.name)["Group"]
    api.put_group_policy(GroupName=site.name, **_INLINE)
    api.attach_group_policy(GroupName=site.name, PolicyArn=site.of("policy", "arn"))
    return {"arn": made["Arn"]}


def role(site):
    api, attached = site.api("iam"), site.of("policy", "arn")
    named = {"RoleName": site.name}
    made = api.create_role(**named, AssumeRolePolicyDocument=TRUST, Tags=site.tags, PermissionsBoundary=attached)
    api.put_role_policy(**named, **_INLINE)
    api.attach_role_policy(**named, PolicyArn=attached)
    return {"arn": made["Role"]["Arn"]}
