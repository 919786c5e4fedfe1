"""Parameter groups and subnet groups, and parameters that really apply."""

import hashlib
import re

import psycopg
import pytest
from harness.aws import client, error_of
from harness.database import Database
from harness.poll import until

pytestmark = pytest.mark.rotates("details of instances, beyond the main path")

NAME = "tuned"
GROUP = "tuning"


def parameter(name, value, method="immediate"):
    return {"ParameterName": name, "ParameterValue": str(value), "ApplyMethod": method}


@pytest.fixture(scope="module")
def family(rds):
    return rds.api.describe_db_engine_versions(Engine="postgres", DefaultOnly=True)["DBEngineVersions"][0][
        "DBParameterGroupFamily"
    ]


@pytest.fixture(scope="module")
def tuned(region, rds, family):
    """A Multi-AZ instance with a parameter group of its own."""
    rds.api.create_db_parameter_group(DBParameterGroupName=GROUP, DBParameterGroupFamily=family, Description="own")
    return Database(region, rds.create(NAME, MultiAZ=True, DBParameterGroupName=GROUP))


def apply_status(rds):
    return rds.describe(NAME)["DBParameterGroups"][0]["ParameterApplyStatus"]


def value_of(rds, name):
    pages = rds.api.get_paginator("describe_db_parameters").paginate(DBParameterGroupName=GROUP)
    found = [p for page in pages for p in page["Parameters"] if p["ParameterName"] == name]
    return found[0]


@pytest.mark.always("README: parameter groups")
def test_a_dynamic_parameter_applies_without_a_reboot(rds, tuned):
    rds.api.modify_db_parameter_group(
        DBParameterGroupName=GROUP, Parameters=[parameter("log_min_duration_statement", 250)]
    )
    tuned.wait("show log_min_duration_statement", "250ms")
    until(lambda: apply_status(rds) == "in-sync", 20, "the group is in sync")
    shown = value_of(rds, "log_min_duration_statement")
    assert (shown["ParameterValue"], shown["Source"], shown["ApplyMethod"]) == ("250", "user", "immediate")


def test_a_static_parameter_waits_for_a_reboot(rds, tuned):
    code, _, _ = error_of(
        rds.api.modify_db_parameter_group,
        DBParameterGroupName=GROUP,
        Parameters=[parameter("max_connections", 77, "immediate")],
    )
    assert code == "InvalidParameterCombination"
    before = tuned.one("show max_connections")
    rds.api.modify_db_parameter_group(
        DBParameterGroupName=GROUP, Parameters=[parameter("max_connections", 77, "pending-reboot")]
    )
    until(lambda: apply_status(rds) == "pending-reboot", 20, "the group waits for a reboot")
    assert tuned.one("show max_connections") == before
    rds.api.reboot_db_instance(DBInstanceIdentifier=NAME)
    rds.wait_available(NAME)
    tuned.wait("show max_connections", "77")
    until(lambda: apply_status(rds) == "in-sync", 20, "the group is in sync")


def test_a_formula_follows_the_class(rds, tuned):
    rds.api.modify_db_parameter_group(
        DBParameterGroupName=GROUP,
        Parameters=[parameter("max_connections", "{DBInstanceClassMemory/9531392}", "pending-reboot")],
    )
    until(lambda: apply_status(rds) == "pending-reboot", 20, "the group waits for a reboot")
    rds.api.reboot_db_instance(DBInstanceIdentifier=NAME)
    rds.wait_available(NAME)
    until(lambda: 50 < int(tuned.one("show max_connections")) < 130, 30, "a share of 1 GiB", quiet=(psycopg.Error,))
    assert value_of(rds, "max_connections")["ParameterValue"] == "{DBInstanceClassMemory/9531392}"


def test_force_ssl_can_be_turned_off_and_on(rds, tuned):
    with pytest.raises(psycopg.OperationalError):
        tuned.ask("select 1", sslmode="disable")
    assert (tuned.one("show rds.force_ssl"), tuned.one("show rds.logical_replication")) == ("on", "off")
    rds.api.modify_db_parameter_group(DBParameterGroupName=GROUP, Parameters=[parameter("rds.force_ssl", 0)])
    until(lambda: _answers_in_clear(tuned), 20, "connections without TLS are let in")
    assert tuned.one("show rds.force_ssl") == "off"
    rds.api.modify_db_parameter_group(DBParameterGroupName=GROUP, Parameters=[parameter("rds.force_ssl", 1)])
    until(lambda: not _answers_in_clear(tuned), 20, "connections without TLS are refused again")


def test_passwords_stored_as_md5_log_in_until_the_group_asks_for_scram(rds, tuned):
    def logs_in(user):
        try:
            return tuned.one("select current_user", user=user, password="secret") == user
        except psycopg.OperationalError:
            return False

    def set_parameter(name, value):
        rds.api.modify_db_parameter_group(DBParameterGroupName=GROUP, Parameters=[parameter(name, value)])

    tuned.ask(f"create role dumped login password 'md5{hashlib.md5(b'secretdumped').hexdigest()}'")
    tuned.ask("create role modern login password 'secret'")
    set_parameter("password_encryption", "md5")
    tuned.wait("show password_encryption", "md5")
    tuned.ask("create role legacy login password 'secret'")
    users = ("dumped", "legacy", "modern")
    assert [logs_in(user) for user in users] == [True, True, True]
    set_parameter("rds.accepted_password_auth_method", "scram")
    until(lambda: not logs_in("dumped"), 20, "MD5 is refused")
    assert [logs_in(user) for user in users] == [False, False, True]
    set_parameter("password_encryption", "scram-sha-256")


def test_a_group_keeps_passwords_to_members_of_rds_password(rds, tuned):
    def restrict(value, shown):
        rds.api.modify_db_parameter_group(
            DBParameterGroupName=GROUP, Parameters=[parameter("rds.restrict_password_commands", value)]
        )
        tuned.wait("show rds.restrict_password_commands", shown)

    tuned.ask("create role clerk login password 'secret'")
    clerk = {"user": "clerk", "password": "secret"}
    restrict(1, "on")
    for refused in ("alter role clerk password 'secret'", "set rds.restrict_password_commands = off"):
        with pytest.raises(psycopg.Error, match=r"member of rds_password|cannot be changed now"):
            tuned.ask(refused, **clerk)
    tuned.ask("alter role clerk password 'secret'")
    tuned.ask("grant rds_password to clerk")
    tuned.ask("alter role clerk password 'secret'", **clerk)
    restrict(0, "off")


def test_the_master_user_limits_temporary_files(tuned):
    with tuned.connect() as connection, pytest.raises(psycopg.errors.ConfigurationLimitExceeded):
        connection.execute("set temp_file_limit = '1MB'; set work_mem = '64kB'")
        connection.execute("select count(*) from generate_series(1, 1000000)")


def _answers_in_clear(database):
    try:
        return database.one("select 1", sslmode="disable") == 1
    except psycopg.OperationalError:
        return False


def test_parameters_out_of_range_change_nothing(rds, tuned):
    for bad, code in [
        (parameter("work_mem", 1), "InvalidParameterValue"),
        (parameter("work_mem", "lots"), "InvalidParameterValue"),
        (parameter("no_such_parameter", 1), "InvalidParameterValue"),
        (parameter("fsync", "off", "immediate"), "InvalidParameterValue"),
        (parameter("synchronous_standby_names", "''"), "InvalidParameterValue"),
        (parameter("log_statement", "everything"), "InvalidParameterValue"),
        (parameter("work_mem", 8192, "whenever"), "InvalidParameterValue"),
    ]:
        good = parameter("work_mem", 8192)
        found, status, message = error_of(
            rds.api.modify_db_parameter_group, DBParameterGroupName=GROUP, Parameters=[good, bad]
        )
        assert (found, status) == (code, 400), message
    assert value_of(rds, "work_mem").get("Source") != "user"


def test_a_reset_brings_the_defaults_back(rds, tuned):
    rds.api.reset_db_parameter_group(
        DBParameterGroupName=GROUP, Parameters=[parameter("log_min_duration_statement", 0)]
    )
    tuned.wait("show log_min_duration_statement", "-1")
    rds.api.reset_db_parameter_group(DBParameterGroupName=GROUP, ResetAllParameters=True)
    user = rds.api.describe_db_parameters(DBParameterGroupName=GROUP, Source="user")["Parameters"]
    assert user == []


def test_a_group_in_use_is_not_deleted(rds, tuned, family):
    assert error_of(rds.api.delete_db_parameter_group, DBParameterGroupName=GROUP)[0] == "InvalidDBParameterGroupState"
    default = f"default.{family}"
    assert error_of(rds.api.delete_db_parameter_group, DBParameterGroupName=default)[1] == 400
    code, _, _ = error_of(
        rds.api.create_db_parameter_group,
        DBParameterGroupName=GROUP,
        DBParameterGroupFamily=family,
        Description="again",
    )
    assert code == "DBParameterGroupAlreadyExists"


def test_an_instance_can_change_its_group(rds, tuned, family):
    rds.api.reboot_db_instance(DBInstanceIdentifier=NAME)
    rds.wait_available(NAME)
    rds.modify(NAME, DBParameterGroupName=f"default.{family}")
    assert rds.describe(NAME)["DBParameterGroups"][0]["DBParameterGroupName"] == f"default.{family}"
    rds.api.delete_db_parameter_group(DBParameterGroupName=GROUP)
    tuned.serves()


def test_subnet_groups_live_and_hold_instances(rds):
    subnets = ["subnet-us-east-1a", "subnet-us-east-1b"]
    made = rds.api.create_db_subnet_group(
        DBSubnetGroupName="Two", DBSubnetGroupDescription="two zones", SubnetIds=subnets
    )["DBSubnetGroup"]
    assert made["DBSubnetGroupName"] == "two"
    assert {subnet["SubnetIdentifier"] for subnet in made["Subnets"]} == set(subnets)
    code, _, _ = error_of(
        rds.api.create_db_subnet_group,
        DBSubnetGroupName="one",
        DBSubnetGroupDescription="one zone",
        SubnetIds=subnets[:1],
    )
    assert code == "DBSubnetGroupDoesNotCoverEnoughAZs"
    rds.api.modify_db_subnet_group(DBSubnetGroupName="two", SubnetIds=[*subnets, "subnet-us-east-1c"])
    found = rds.api.describe_db_subnet_groups(DBSubnetGroupName="two")["DBSubnetGroups"][0]
    assert len(found["Subnets"]) == 3
    rds.ask_create("housed", DBSubnetGroupName="two")
    code, _, _ = error_of(rds.api.delete_db_subnet_group, DBSubnetGroupName="two")
    assert code == "InvalidDBSubnetGroupStateFault"
    rds.wait_available("housed")
    rds.delete("housed")
    rds.api.delete_db_subnet_group(DBSubnetGroupName="two")
    assert error_of(rds.api.describe_db_subnet_groups, DBSubnetGroupName="two")[0] == "DBSubnetGroupNotFoundFault"


def test_a_parameter_that_keeps_the_engine_from_starting_is_left_out(region, rds, family):
    """The instance serves without it, and says so; the other parameters of the group are in force."""
    with open("/proc/meminfo", encoding="utf-8") as meminfo:
        if not re.search(r"HugePages_Total: +0\n", meminfo.read()):
            pytest.skip("this host has huge pages")
    group = {"DBParameterGroupName": "stubborn"}
    rds.api.create_db_parameter_group(**group, DBParameterGroupFamily=family, Description="does not start")
    asked = {"huge_pages": "on", "max_connections": 61, "shared_buffers": 16384}
    asked = [parameter(name, value, "pending-reboot") for name, value in asked.items()]
    rds.api.modify_db_parameter_group(**group, Parameters=asked)
    database = Database(region, rds.create("stubborn", **group))
    event = rds.wait_event("stubborn", "has invalid parameters")
    assert "huge_pages" in event and "max_connections" not in event.partition("FATAL")[0]
    assert (database.one("show huge_pages"), database.one("show max_connections")) == ("try", "61")
    until(lambda: "huge_pages" in region.run("status").stdout, 10, "the status says what is left out")
    status = lambda found: found["DBParameterGroups"][0]["ParameterApplyStatus"]
    rds.wait("stubborn", lambda found: status(found) == "failed-to-apply", "its group has failed to apply")
    rds.delete("stubborn")


def test_the_master_user_schedules_jobs_in_other_databases_but_not_as_the_administrator(region, rds, family):
    rds.api.create_db_parameter_group(DBParameterGroupName="jobs", DBParameterGroupFamily=family, Description="jobs")
    preload = parameter("shared_preload_libraries", "pg_cron", "pending-reboot")
    rds.api.modify_db_parameter_group(DBParameterGroupName="jobs", Parameters=[preload])
    database = Database(region, rds.create("jobs", DBParameterGroupName="jobs"))
    with database.connect(dbname="postgres") as jobs:
        jobs.execute("create extension pg_cron")
        job = jobs.execute("select cron.schedule_in_database('a', '0 0 1 1 *', 'select 1', 'shop')").fetchone()[0]
        jobs.execute(f"select cron.alter_job({job}, active := false)")
        jobs.execute("update cron.job set command = 'vacuum'")
        assert jobs.execute("select database, active, command from cron.job").fetchall() == [("shop", False, "vacuum")]
        for refused in (
            "select cron.schedule_in_database('b', '* * * * *', 'select 1', 'shop', 'rdsadmin')",
            f"select cron.alter_job({job}, username := 'rdsadmin')",
            "update cron.job set username = 'rdsadmin'",
            "insert into cron.job (jobid, schedule, command, username) values (99, '* * * * *', 'select 1', 'rdsadmin')",
        ):
            with pytest.raises(psycopg.Error, match=r"superuser|row-level security"):
                jobs.execute(refused)
        # Row security is all that keeps the table's writers from naming another user.
        jobs.execute("alter role current_user bypassrls")
        with pytest.raises(psycopg.Error):
            jobs.execute("update cron.job set username = 'rdsadmin'")
    rds.delete("jobs")


def test_rds_takes_names_in_any_case(rds, family):
    api = rds.api
    group = api.create_db_parameter_group(
        DBParameterGroupName="Mixed", DBParameterGroupFamily=family.title(), Description="Kept"
    )["DBParameterGroup"]
    assert (group["DBParameterGroupFamily"], group["Description"]) == (family, "Kept")
    options = api.create_option_group(
        OptionGroupName="Mixed", EngineName="Postgres", MajorEngineVersion=family[8:], OptionGroupDescription="d"
    )
    assert options["OptionGroup"]["EngineName"] == "postgres"
    api.create_db_subnet_group(
        DBSubnetGroupName="Mixed", DBSubnetGroupDescription="d", SubnetIds=["subnet-a", "subnet-b"]
    )
    assert api.describe_db_engine_versions(Engine="Postgres", DBParameterGroupFamily=family.upper())["DBEngineVersions"]
    groups = {"DBParameterGroupName": "MIXED", "DBSubnetGroupName": "MIXED", "OptionGroupName": "MIXED"}
    rds.create("Mixed", Engine="Postgres", PreferredMaintenanceWindow="Mon:01:00-Mon:02:00", **groups)
    made = rds.describe("MIXED")
    assert (made["Engine"], made["PreferredMaintenanceWindow"]) == ("postgres", "mon:01:00-mon:02:00")
    assert made["DBParameterGroups"][0]["DBParameterGroupName"] == made["DBSubnetGroup"]["DBSubnetGroupName"] == "mixed"
    api.create_db_snapshot(DBInstanceIdentifier="MIXED", DBSnapshotIdentifier="Before")
    assert len(api.describe_db_snapshots(DBSnapshotIdentifier="BEFORE")["DBSnapshots"]) == 1
    cluster = api.create_db_cluster(
        DBClusterIdentifier="Crowd", Engine="Aurora-PostgreSQL", MasterUsername="App", MasterUserPassword="Secret-123"
    )["DBCluster"]
    assert (cluster["Engine"], cluster["MasterUsername"]) == ("aurora-postgresql", "App")


def test_elasticache_takes_names_in_any_case(region):
    api = client(region, "elasticache")
    group = api.create_cache_parameter_group(
        CacheParameterGroupName="Mixed", CacheParameterGroupFamily="Redis7", Description="d"
    )
    assert group["CacheParameterGroup"]["CacheParameterGroupFamily"] == "redis7"
    assert api.describe_cache_engine_versions(Engine="Redis", CacheParameterGroupFamily="REDIS7")["CacheEngineVersions"]
    user = api.create_user(
        UserId="Reader", UserName="Reader", Engine="Redis", AccessString="on ~* +@all", NoPasswordRequired=True
    )
    assert (user["UserId"], user["UserName"], user["Engine"]) == ("reader", "Reader", "redis")
