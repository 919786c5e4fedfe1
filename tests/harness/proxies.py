"""DB proxies in front of the tests' databases."""

import copy
import json
import os

import pytest

from .access import ACCOUNT
from .aws import MASTER, PASSWORD, client
from .mysql import MysqlDatabase
from .poll import until

ROLE = f"arn:aws:iam::{ACCOUNT}:role/proxy"
SUBNETS = ["subnet-a", "subnet-b"]


def credentials(user=MASTER, password=PASSWORD):
    return json.dumps({"username": user, "password": password})


def rows(connection, sql, *values, **more):
    """The rows of a statement, in either protocol."""
    result = connection.execute(sql, values or None, **more)
    return list(result) if getattr(result, "description", True) else []


def value(connection, sql):
    return rows(connection, sql)[0][0]


def code_of(error):
    """PostgreSQL's SQLSTATE, or MySQL's error number."""
    return error.args[0] if isinstance(error, MysqlDatabase.ERRORS) else error.sqlstate


def pool_of(direct, connections):
    """The settings for a pool of just so many connections."""
    is_mysql = isinstance(direct, MysqlDatabase)
    allowed = int(direct.one("select @@max_connections" if is_mysql else "show max_connections"))
    percent = next(percent for percent in range(1, 101) if int(allowed * percent / 100 + 0.5) == connections)
    return {"MaxConnectionsPercent": percent, "MaxIdleConnectionsPercent": percent}


class Proxy:
    """A proxy with a secret of its own name. `database` connects through it as `direct` does to its target."""

    def __init__(self, name, direct, cluster=None, auth=None, pool=None, **more):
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
        if pool:
            self.configure(**pool)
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

    def pick(self, postgres, mysql):
        return mysql if self.is_mysql else postgres

    def fails(self, message):
        return pytest.raises(self.direct.ERRORS, match=message)

    def start_slow(self, threads, connection):
        """Starts a statement that takes half a minute. Returns its future once the server runs it."""
        mark = f"select /* {os.urandom(4).hex()} */"
        sql = self.pick("pg_sleep(30)", "1 from (select 1 n union select 2) t where sleep(15 + n)")
        running = threads.submit(connection.execute, f"{mark} {sql}")
        among = self.pick("pg_stat_activity where query", "information_schema.processlist where info")
        self.direct.wait(f"select count(*) from {among} like '{mark}%'", 1)
        return running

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
