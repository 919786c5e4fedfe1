"""A database for each branch: `branches.py NAME` prints how to connect to it, and `--delete` removes it.

`main` starts empty, and every other branch starts as its clone. A clone shares main's pages,
and an idle branch runs no engine. The password is taken from PGPASSWORD.
"""

import argparse
import os
from typing import Any

import boto3

ENGINE = "aurora-postgresql"
MAIN = "branch-main"
rds = boto3.client("rds")


def create(name: str) -> None:
    own: dict[str, Any] = {
        "DBClusterIdentifier": name,
        "ServerlessV2ScalingConfiguration": {"MinCapacity": 0, "MaxCapacity": 2},
    }
    if name == MAIN:
        rds.create_db_cluster(
            **own, Engine=ENGINE, DatabaseName="app", MasterUsername="app", MasterUserPassword=os.environ["PGPASSWORD"]
        )
    else:
        rds.restore_db_cluster_to_point_in_time(
            **own, SourceDBClusterIdentifier=MAIN, RestoreType="copy-on-write", UseLatestRestorableTime=True
        )
    rds.create_db_instance(
        DBInstanceIdentifier=name, DBClusterIdentifier=name, Engine=ENGINE, DBInstanceClass="db.serverless"
    )
    rds.get_waiter("db_instance_available").wait(
        DBInstanceIdentifier=name, WaiterConfig={"Delay": 1, "MaxAttempts": 180}
    )


def address(name: str) -> str:
    (cluster,) = rds.describe_db_clusters(DBClusterIdentifier=name)["DBClusters"]
    return f"host={cluster['Endpoint']} port={cluster['Port']} user=app sslmode=require"


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("branch", help="letters, digits and hyphens")
parser.add_argument("--delete", action="store_true")
asked = parser.parse_args()
branch = f"branch-{asked.branch}"
if asked.delete:
    rds.delete_db_instance(DBInstanceIdentifier=branch)
    rds.delete_db_cluster(DBClusterIdentifier=branch, SkipFinalSnapshot=True)
else:
    try:
        print(address(branch))
    except rds.exceptions.DBClusterNotFoundFault:
        create(branch)
        print(address(branch))
