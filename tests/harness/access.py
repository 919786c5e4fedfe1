"""Users with policies, and their clients."""

import json
import os

from .aws import client, error_of

ACCOUNT = "123456789012"


def arn(service, resource, region="us-east-1"):
    return f"arn:aws:{service}:{'' if service == 'iam' else region}:{ACCOUNT}:{resource}"


def allow(actions, resource="*", condition=None, **more):
    statement = {"Effect": "Allow", "Action": actions.split(), "Resource": resource, "Condition": condition, **more}
    return {name: value for name, value in statement.items() if value}


def deny(*args, **more):
    return allow(*args, **more, Effect="Deny")


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def denied(call, **arguments):
    """The sentence with which policies refuse a call."""
    code, _, sentence = error_of(call, **arguments)
    assert code in ("AccessDenied", "AccessDeniedException"), (code, sentence)
    return sentence


def holder(region, keys):
    """A function that makes clients with the keys of an answer of IAM or STS."""
    signing = {"key": keys["AccessKeyId"], "secret": keys["SecretAccessKey"], "token": keys.get("SessionToken")}
    return lambda service, **more: client(region, service, **signing, **more)


def limited(region, *options):
    """As `holder`, for a key of `quorate keys create`."""
    made = region.json("keys", "create", *options)
    api = holder(region, {"AccessKeyId": made["access_key_id"], "SecretAccessKey": made["secret_access_key"]})
    api.key = made["access_key_id"]
    return api


class User:
    """A new user with one key and one inline policy."""

    def __init__(self, region, *statements):
        self.region, self.iam, self.name = region, client(region, "iam"), f"user-{os.urandom(4).hex()}"
        self.arn = self.iam.create_user(UserName=self.name)["User"]["Arn"]
        keys = self.iam.create_access_key(UserName=self.name)["AccessKey"]
        self.key, self.secret, self.api = keys["AccessKeyId"], keys["SecretAccessKey"], holder(region, keys)
        if statements:
            self.may(*statements)

    def may(self, *statements):
        self.iam.put_user_policy(UserName=self.name, PolicyName="own", PolicyDocument=policy(*statements))

    def temporary(self):
        return holder(self.region, self.api("sts").get_session_token()["Credentials"])
