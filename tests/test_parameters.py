"""Parameter groups offer what the installed engine has, and a value is in effect once the API says `in-sync`."""

import itertools
import math

import pytest

from harness import faults
from harness.aws import error_of
from harness.matrix import ENGINES, WITHIN_S, open_site
from harness.poll import until

pytestmark = [
    pytest.mark.rotates("repeats its cases on each engine"),
    pytest.mark.takes_turns("site"),
]

GROUP = {"DBParameterGroupName": "own"}
AT_ONCE = 20

# Values for parameters of free text, and for those whose neighbouring value would shut the test's own client out.
VALUES = {
    "application_name": "shop",
    **{f"character_set_{of}": "latin1" for of in ("connection", "database", "server")},
    **{f"collation_{of}": "latin1_bin" for of in ("connection", "database", "server")},
    "client_encoding": "LATIN1",
    "createrole_self_grant": "set",
    "datestyle": "ISO, DMY",
    "default_table_access_method": "heap",
    "default_tablespace": "pg_default",
    "default_text_search_config": "pg_catalog.simple",
    "init_connect": "SET NAMES utf8mb4",
    "lc_monetary": "C",
    "lc_numeric": "C",
    "lc_time": "C",
    "log_connections": "on",
    "log_error_suppression_list": "MY-013360",
    "log_line_prefix": "%t:%r:%u@%d:[%p]:%a:",
    "log_timezone": "Europe/Rome",
    "restrict_nonsystem_relation_kind": "foreign-table",
    "search_path": "public, shop",
    "max_session_mem_used": 1 << 30,
    "session_track_system_variables": "time_zone",
    "session_preload_libraries": "auto_explain",
    "temp_tablespaces": "pg_default",
    "timezone": "Europe/Rome",
    "timezone_abbreviations": "Australia",
    "wal_compression": "pglz",
}
NOT_READ_BACK = {
    "huge_page_size": "most hosts have no huge pages",
    "huge_pages": "most hosts have no huge pages",
    "innodb_thread_sleep_delay": "the engine adapts it while it runs",
    "log_queries_not_using_indexes": "in MariaDB it is a part of log_slow_filter",
    "lower_case_table_names": "MySQL takes it only when an instance is created",
    "recovery_min_apply_delay": "only read replicas get it",
    **{f"recovery_target_{of}": "only read replicas get it" for of in ("inclusive", "lsn", "name", "time", "xid")},
    "shared_preload_libraries": "the engine shows it with Quorate's own modules",
}


class Group:
    """The parameter group of the instance `shop`."""

    def __init__(self, site):
        self.site, self.rds, self.api = site, site.rds, site.rds.api

    def parameters(self):
        pages = self.api.get_paginator("describe_db_parameters").paginate(**GROUP)
        return [parameter for page in pages for parameter in page["Parameters"]]

    def ask(self, values, method="immediate"):
        asked = [{"ParameterName": n, "ParameterValue": str(v), "ApplyMethod": method} for n, v in values.items()]
        for at in range(0, len(asked), AT_ONCE):
            self.api.modify_db_parameter_group(**GROUP, Parameters=asked[at : at + AT_ONCE])

    def status(self, instance="shop"):
        """The first status that is not `applying`."""

        def settled():
            status = self.rds.describe(instance)["DBParameterGroups"][0]["ParameterApplyStatus"]
            return status != "applying" and status

        return until(settled, 60, "the engine has been given its parameters", pause=0.05)

    def set(self, values, method="immediate"):
        self.ask(values, method)
        return self.status()

    def reboot(self, **how):
        self.rds.wait_available("shop", WITHIN_S)
        self.api.reboot_db_instance(DBInstanceIdentifier="shop", **how)
        self.rds.wait_available("shop", WITHIN_S)
        return self.status()

    def reset(self):
        self.api.reset_db_parameter_group(**GROUP, ResetAllParameters=True)
        assert self.status() == "in-sync" or self.reboot() == "in-sync"

    def in_engine(self):
        query = "select lower(name), setting from pg_settings" if self.site.is_postgres else "show global variables"
        return dict(self.site.shop.ask(query))

    def without_effect(self):
        return set(self.site.region.status()["without_effect"].get("shop", []))


@pytest.fixture(scope="module", params=ENGINES, ids=str)
def site(request, make_region):
    site = open_site(make_region, request.param)
    offer = site.rds.api.describe_db_engine_versions(Engine=site.engine.name, EngineVersion=site.version)
    family = offer["DBEngineVersions"][0]["DBParameterGroupFamily"]
    site.rds.api.create_db_parameter_group(**GROUP, DBParameterGroupFamily=family, Description="own")
    site.create(**GROUP)
    site.shop.ask("create table orders (id int primary key)")
    yield site
    site.region.close()


@pytest.fixture
def group(site):
    group = Group(site)
    yield group
    group.reset()


def plain(value):
    value = str(value).lower()
    try:
        return float({"on": 1, "off": 0, "true": 1, "false": 0}.get(value, value))
    except ValueError:
        return value


def another_value(parameter, present):
    """A valid value near the present one."""
    allowed, kind = parameter.get("AllowedValues", ""), parameter["DataType"]
    if parameter["ParameterName"] in VALUES:
        return VALUES[parameter["ParameterName"]]
    if kind == "boolean":
        return 0 if plain(present) else 1
    if kind in ("integer", "float"):
        number = int if kind == "integer" else float
        least, _, most = allowed[1:].replace("e-", "e_").partition("-")
        least, most = (number(bound.replace("e_", "e-")) for bound in (allowed[0] + least, most))
        present = number(present)
        near = [present * 2, present // 2 if kind == "integer" else present / 2] if present > 0 else [64, most]
        if present <= 0 and parameter["ApplyType"] == "dynamic":
            # Many of these are time limits in milliseconds.
            near.insert(0, 30_000)
        return next((value for value in near if least <= value <= most and value != present), present)
    words = allowed.split(",")
    return next((word for word in reversed(words) if plain(word) != plain(present)), present)


def is_same(shown, asked):
    shown, asked = plain(shown), plain(asked)
    if isinstance(shown, float) and isinstance(asked, float):
        # Engines round sizes to their blocks.
        return math.isclose(shown, asked, rel_tol=0.1)
    return shown == asked


def changes_for(group, apply_type):
    """Another value for each parameter of this kind that the engine has and that a group passes to it."""
    present = group.in_engine()
    passed = [
        parameter
        for parameter in group.parameters()
        if parameter["IsModifiable"] and not parameter["Description"].startswith(("Recorded,", "Always "))
    ]
    of_kind = [
        p for p in passed if p["ApplyType"] == apply_type and p["ParameterName"] in set(present) - set(NOT_READ_BACK)
    ]
    with_values = [p for p in of_kind if p.get("AllowedValues") or p["ParameterName"] in VALUES]
    return {p["ParameterName"]: another_value(p, present[p["ParameterName"]]) for p in with_values}


def differences(group, asked):
    shown = group.in_engine()
    return {name: (value, shown[name]) for name, value in asked.items() if not is_same(shown[name], value)}


def assert_replicated(site, order):
    site.shop.ask(f"insert into orders values ({order})")
    faults.wait_in_sync(site.region, "shop")


def not_in_effect(group, asked, method):
    """Sets parameters. Returns those that the engine does not show: the API must have named each of them."""
    told = len(group.rds.events("shop"))
    if (status := group.set(asked, method)) == "pending-reboot":
        status = group.reboot()
    assert status in ("in-sync", "failed-to-apply")
    refusals = " ".join(group.rds.events("shop")[told:]) if status == "failed-to-apply" else ""
    different, idle = differences(group, asked), group.without_effect()
    assert {name: shown for name, shown in different.items() if name not in idle and name not in refusals} == {}
    return set(different)


def test_each_dynamic_parameter_is_read_back_from_the_engine(site, group):
    changes, left = changes_for(group, "dynamic"), set()
    batches = iter(changes.items())
    while asked := dict(itertools.islice(batches, AT_ONCE)):
        left |= not_in_effect(group, asked, "immediate")
        group.reset()
    assert len(changes) > 200 and len(left) < 10, left
    assert_replicated(site, 1)


def test_each_static_parameter_is_read_back_after_a_reboot(site, group):
    changes = changes_for(group, "static")
    left = not_in_effect(group, changes, "pending-reboot")
    assert len(changes) > 15 and len(left) < len(changes) / 5, (left, site.rds.events("shop")[-1])
    assert_replicated(site, 2)


def test_no_parameter_reaches_the_host_or_weakens_a_commit(site, group):
    of_postgres = (
        "archive_command dynamic_library_path fsync hba_file jit_provider log_directory ssl_passphrase_command"
    )
    of_mysql = "general_log_file init_file plugin_dir secure_file_priv slow_query_log_file tmpdir"
    for name in (of_postgres if site.is_postgres else of_mysql).split():
        code, _, sentence = error_of(group.ask, values={name: "0"}, method="pending-reboot")
        assert code == "InvalidParameterValue" and "cannot be modified: " in sentence, sentence
    pinned = "synchronous_commit" if site.is_postgres else "sync_binlog"
    assert group.set({pinned: "off" if site.is_postgres else 0}) == "in-sync"
    assert plain(group.in_engine()[pinned]) == 1
    assert pinned in group.without_effect()


def test_a_parameter_that_only_aws_has_is_recorded_and_an_event_says_so(site, group):
    name = "rds.allowed_extensions" if site.is_postgres else "aurora_parallel_query"
    assert error_of(group.ask, values={"no_such_thing": 1})[0] == "InvalidParameterValue"
    assert group.set({name: "OFF"}) == "in-sync"
    (shown,) = site.rds.api.describe_db_parameters(**GROUP, Source="user")["Parameters"]
    assert (shown["ParameterName"], shown["ParameterValue"]) == (name, "OFF")
    assert name in group.without_effect()
    site.rds.wait_event("shop", f"{name} is recorded, but has no effect")


def test_a_value_that_the_engine_refuses_fails_alone_also_after_a_reboot(site, group):
    bad, good = ("timezone", "work_mem") if site.is_postgres else ("optimizer_switch", "wait_timeout")
    assert group.set({bad: "Nowhere/Land", good: 4321}) == "failed-to-apply"
    site.rds.wait_event("shop", f"refuses the value of {bad}")
    assert differences(group, {good: 4321}) == {}
    assert group.reboot() == "failed-to-apply"
    assert differences(group, {good: 4321}) == {}
    assert_replicated(site, 3)
    # The standby has had the same values, and must be able to take over.
    zone = site.rds.describe("shop")["AvailabilityZone"]
    assert group.reboot(ForceFailover=True) == "failed-to-apply"
    assert site.rds.describe("shop")["AvailabilityZone"] != zone
    assert differences(group, {good: 4321}) == {}
    assert_replicated(site, 5)


def test_a_smaller_replica_takes_a_dynamic_change_without_a_reboot(site, group):
    """PostgreSQL's followers run with the limits of their source, which are more than their own class asks for."""
    name, larger = "work_mem" if site.is_postgres else "wait_timeout", "larger"
    asked = {"Engine": site.engine.name, "EngineVersion": site.version, "DBInstanceClass": "db.t3.small"}
    site.rds.ask_create(larger, **asked)
    site.database(larger)
    site.rds.ask_replica("smaller", larger, DBInstanceClass="db.t3.micro", **GROUP)
    replica = site.database("smaller")
    assert group.set({name: 4321}) == "in-sync"
    assert group.status("smaller") == "in-sync"
    query = f"select setting from pg_settings where name = '{name}'" if site.is_postgres else f"select @@global.{name}"
    assert plain(replica.one(query)) == 4321
    for made in ("smaller", larger):
        site.rds.delete(made)


def test_a_dynamic_change_restarts_no_engine(site, group):
    def servers():
        zones = faults.wait_in_sync(site.region, "shop")
        return [set(faults.engines(site.region, zone)) for zone in zones]

    name, before = "work_mem" if site.is_postgres else "wait_timeout", servers()
    assert group.set({name: 4321}) == "in-sync"
    assert_replicated(site, 6)
    assert servers() == before and all(before)


def test_a_replica_goes_on_when_its_source_gets_higher_limits(site, group):
    """PostgreSQL's followers pause at the record that raises a limit above their own."""
    family = group.api.describe_db_parameter_groups(**GROUP)["DBParameterGroups"][0]["DBParameterGroupFamily"]
    site.rds.ask_replica("behind", "shop", DBParameterGroupName=f"default.{family}")
    replica = site.database("behind")
    group.set({"max_connections": 700}, "pending-reboot")
    assert group.reboot() == "in-sync"
    assert_replicated(site, 7)
    replica.wait("select count(*) from orders where id = 7", 1, within=WITHIN_S)
    site.rds.delete("behind")


def test_a_group_makes_an_instance_read_only(site, group):
    assert group.set({"default_transaction_read_only" if site.is_postgres else "read_only": 1}) == "in-sync"
    with pytest.raises(site.shop.ERRORS) as refused:
        site.shop.ask("insert into orders values (4)")
    assert site.shop.is_refusal(refused.value)
    group.reset()
    assert_replicated(site, 4)
