"""KMS keys, and the settings that put resources under them."""

from .aws import error_of

RECOVERABLE = "inaccessible-encryption-credentials-recoverable"


def new_key(kms, alias=None, **more):
    """Makes a key, and returns its ARN."""
    arn = kms.create_key(**more)["KeyMetadata"]["Arn"]
    if alias:
        kms.create_alias(AliasName=alias, TargetKeyId=arn)
    return arn


def sse(key):
    return {"Enabled": True, "SSEType": "KMS", "KMSMasterKeyId": key}


def code_of(call, **arguments):
    return error_of(call, **arguments)[0]
