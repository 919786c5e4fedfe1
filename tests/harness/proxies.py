"""DB proxies in front of the tests' databases."""

import copy
import json

from .access import ACCOUNT
from .aws import MASTER, PASSWORD, client
from .mysql import MysqlDatabase
from .poll import until

ROLE = f"arn:aws:iam::{ACCOUNT}:role/proxy"
SUBNETS = ["subnet-a", "subnet-b"]


def credentials(user=MASTER, password=PASSWORD):
    return json.dumps({"username": user, "password": password})


class Proxy:
    """A proxy with a secret of its own name. `database` connects through it as `direct` does to its target."""

    def __init__(self, name, direct, cluster=None, auth=None, **more):
        self.name, self.direct, self.api = name, direct, client(direct.region)
        self.is_mysql = isinstance(direct, MysqlDatabase)
        self.secrets = client(direct.region, "secretsmanager")
        self.secret = self.secrets.create_secret(Name=name, SecretString=credentials())["ARN"]
        self.described = self.api.create_db_proxy(
            DBProxyName=name,
            EngineFamily="MYSQL" if self.is_mysql else "POSTGRESQL",
            Auth=[{"SecretArn": self.secret, **(auth or {})}],
            **{"RoleArn": ROLE, "VpcSubnetIds": SUBNETS, **more},
        )["DBProxy"]
        target = {"DBClusterIdentifiers": [cluster]} if cluster else {"DBInstanceIdentifiers": [direct.identifier]}
        self.api.register_db_proxy_targets(DBProxyName=name, **target)
        self.database = self.at(self.described["Endpoint"])

    def at(self, endpoint):
        """An endpoint has its port after a colon, unless that is the engine's default."""
        host, _, port = endpoint.partition(":")
        database = copy.copy(self.direct)
        database.host, database.port = host, int(port or (3306 if self.is_mysql else 5432))
        database.parameters = {**database.parameters, "host": host, "port": database.port}
        return database

    def readers(self):
        made = self.api.create_db_proxy_endpoint(
            DBProxyName=self.name, DBProxyEndpointName=f"{self.name}-ro", VpcSubnetIds=SUBNETS, TargetRole="READ_ONLY"
        )
        return self.at(made["DBProxyEndpoint"]["Endpoint"])

    def configure(self, **pool):
        self.api.modify_db_proxy_target_group(
            DBProxyName=self.name, TargetGroupName="default", ConnectionPoolConfig=pool
        )

    def health(self):
        targets = self.api.describe_db_proxy_targets(DBProxyName=self.name)["Targets"]
        return [target["TargetHealth"] for target in targets if target["Type"] == "RDS_INSTANCE"]

    def wait_available(self):
        until(
            lambda: all(it["State"] == "AVAILABLE" for it in self.health()),
            60,
            f"the targets of {self.name} are available",
        )
        return self

    def delete(self):
        self.api.delete_db_proxy(DBProxyName=self.name)
        self.secrets.delete_secret(SecretId=self.secret, ForceDeleteWithoutRecovery=True)
