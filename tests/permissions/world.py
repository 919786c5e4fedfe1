"""Two regions with the resources of both tenants. It turns symbols into names, and makes the users."""

import functools
import itertools
import threading
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from harness.access import allow, policy
from harness.ports import free_port

from . import faults
from .caller import Caller
from .calls import BUCKET, EAST, MINE, SPARE, THEIRS, substitute
from .kinds import KINDS, refs_of
from .site import Site

BUILDERS = 4
BYSTANDERS = ("key", "table", "pg", "subgrp", "cache-user", "secret", "alarm", "stack", "policy", "user", "role")


def settings():
    """Trial restores would only take processors. Mappings and destinations need an endpoint, which need not answer.

    Only the strict mode demands all that AWS does. A Deny acts the same in each mode.
    """
    nowhere = f"http://127.0.0.1:{free_port()}"
    forwarded = {"forward.lambda.url": nowhere, "forward.kinesis.url": nowhere}
    return {"backup_trial_every_ms": 0, "policies": "strict", **forwarded}


class World:
    def __init__(self, region, archive=None):
        """Fills a running installation of `REGIONS`."""
        self.region, self.admin = region, Caller(region)
        self.bucket = (archive or region.data / "archive") / "buckets" / BUCKET
        self._made, self._users = {}, {}
        self._locks, self._numbers = defaultdict(threading.Lock), itertools.count(1)
        self.bucket.mkdir(parents=True)
        # Written once, before the builders read it.
        region.ca_file()
        with ThreadPoolExecutor(BUILDERS) as pool:
            list(pool.map(self.spellings, refs_of(MINE, THEIRS)))

    def add_bystanders(self, count):
        def make(ref):
            KINDS[ref.kind].make(Site(self, replace(ref, tenant=SPARE), self.fresh_name(ref.kind)))

        with ThreadPoolExecutor(BUILDERS) as pool:
            list(pool.map(make, [ref for ref in refs_of(THEIRS) if ref.kind in BYSTANDERS] * count))

    def fresh_name(self, kind):
        return f"{'alias/' if kind == 'alias' else ''}{SPARE}-{next(self._numbers)}"

    def spellings(self, ref):
        """All spellings of a resource, which is made at its first use. A function stands for one that changes."""
        ref = ref.spelled("name")
        with self._locks[ref]:
            if ref not in self._made:
                name = self.fresh_name(ref.kind) if ref.tenant == SPARE else ref.name
                made = {"name": name} | KINDS[ref.kind].make(Site(self, ref, name))
                self._made[ref] = made | {"capitals": made["name"].upper()}
            return self._made[ref]

    def spell(self, ref):
        spellings = self.spellings(ref)
        if ref.spelling in faults.SELECTIONS and ref.spelling not in spellings:
            written = substitute(faults.template(ref, ref.spelling), self.spell)
            made = self.admin.client("fis", ref.region).create_experiment_template(**written)
            spellings[ref.spelling] = made["experimentTemplate"]["id"]
        value = spellings[ref.spelling]
        return value() if callable(value) else value

    def forget(self, ref):
        """The next use of this spare resource makes a new one. Returns the old one's name."""
        return self._made.pop(ref)["name"]

    def user(self, deny):
        """The caller who may do everything but for this Deny."""
        if deny not in self._users:
            self._users[deny] = self._new_user(deny.user)
            iam, named = self.admin.client("iam", EAST), {"UserName": deny.user}
            for number, statement in enumerate([allow("*"), *substitute(deny.statements(), self.spell)]):
                made = iam.create_policy(PolicyName=f"{deny.user}-{number}", PolicyDocument=policy(statement))
                iam.attach_user_policy(**named, PolicyArn=made["Policy"]["Arn"])
        return self._users[deny]

    def limited_user(self, name, statements):
        """The caller of this name, who from now on has only these statements."""
        if name not in self._users:
            self._users[name] = self._new_user(name)
        document = {"PolicyName": "own", "PolicyDocument": policy(*statements)}
        self.admin.client("iam", EAST).put_user_policy(UserName=name, **document)
        return self._users[name]

    @functools.cached_property
    def proxy_role(self):
        """A role that may read secrets, so that whoever gives it to a proxy need not."""
        iam, named = self.admin.client("iam", EAST), {"RoleName": "proxy"}
        trust = policy(allow("sts:AssumeRole", None, Principal={"Service": "rds.amazonaws.com"}))
        made = iam.create_role(**named, AssumeRolePolicyDocument=trust)["Role"]
        document = policy(allow("secretsmanager:GetSecretValue kms:Decrypt"))
        iam.put_role_policy(**named, PolicyName="own", PolicyDocument=document)
        return made["Arn"]

    def _new_user(self, name):
        iam = self.admin.client("iam", EAST)
        iam.create_user(UserName=name)
        key = iam.create_access_key(UserName=name)["AccessKey"]
        return Caller(self.region, key["AccessKeyId"], key["SecretAccessKey"])
