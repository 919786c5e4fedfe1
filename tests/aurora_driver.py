"""What AWS's Python driver does while a cluster fails over: `aurora_driver.py HOST CA-FILE MEMBERS PLUGIN`.

Its plugin asks the cluster who its members are, and finds them by their names. Prints the writers before and after.
"""

import faulthandler
import logging
import os
import sys
import time

import boto3
import psycopg
from aws_advanced_python_wrapper import AwsWrapperConnection, release_resources
from aws_advanced_python_wrapper.errors import FailoverSuccessError

WITHIN_S = 60


def writer(cursor):
    cursor.execute("select aurora_db_instance_identifier()")
    return cursor.fetchone()[0]


def main(host, ca_file, members, plugin):
    connection = AwsWrapperConnection.connect(
        psycopg.Connection.connect,
        f"host={host} port=5432 dbname=shop sslmode=verify-full sslrootcert={ca_file}"
        f" user={os.environ['MASTER']} password={os.environ['PASSWORD']}",
        plugins=plugin,
        cluster_instance_host_pattern=members,
        autocommit=True,
    )
    cursor = connection.cursor()
    cursor.execute("create table if not exists kept (n int)")
    before = writer(cursor)
    boto3.client("rds").failover_db_cluster(DBClusterIdentifier=host.partition(".")[0])
    began = time.monotonic()
    while time.monotonic() - began < WITHIN_S:
        try:
            cursor.execute("insert into kept values (1)")
        except FailoverSuccessError:
            cursor = connection.cursor()
            cursor.execute("insert into kept values (2)")
            print(before, writer(cursor), flush=True)
            return
    sys.exit("the driver saw no failover")


# A driver that hangs shows what it knew of the cluster, and where it waits.
logging.basicConfig(format="%(asctime)s %(message)s")
logging.getLogger("aws_advanced_python_wrapper").setLevel(logging.DEBUG)
faulthandler.dump_traceback_later(WITHIN_S + 30, exit=True)
try:
    main(*sys.argv[1:])
finally:
    # Python waits for the driver's threads before it exits.
    release_resources()
