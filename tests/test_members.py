"""No member of a request to RDS or ElastiCache is accepted and ignored. botocore's models say which there are."""

import re
import tomllib
from pathlib import Path

import pytest
from botocore import xform_name

from harness import models
from harness.aurora import Clusters
from harness.aws import client, error_of
from harness.cache_tours import tour_elasticache
from harness.poll import until
from harness.tours import MULTI_AZ, OF_AURORA, tour_rds

LISTED = tomllib.loads(Path(__file__).with_name("members.toml").read_text())
# A marker that the service gave out is needed for a second page: tests of paging have them.
PAGING = {"Marker", "NextToken", "Filters"}

each_service = pytest.mark.parametrize("service", models.SERVICES)
# The first test that needs it waits for a tour through all actions.
pytestmark = [
    pytest.mark.timeout(480),
    pytest.mark.rotates("creates a resource for each request member"),
]


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(aurora_backup_every_ms=1000)
    region.start()
    return region


@each_service
def test_every_input_member_of_every_offered_action_has_a_row(service):
    tables = {}
    for row in models.rows(service):
        tables.setdefault((row["resource"], row["action"]), set()).add(row["member"])
    assert {action for _, action in tables} == set(models.offered(service))
    missing = {key: set(models.inputs(service, key[1])) - names for key, names in tables.items()}
    assert {key: names for key, names in missing.items() if names} == {}


@each_service
def test_every_row_is_of_a_member_that_the_model_has(service):
    known = {name for action in models.offered(service) for name in models.inputs(service, action)}
    assert {row["member"] for row in models.rows(service)} <= known


@each_service
def test_no_promise_of_safety_is_only_recorded(service):
    safety = re.compile("Durab|Delet|Protect|Backup|SnapshotRetention|Retain|Final|MultiAZ|Failover|Auth|Transit")
    assert {
        r["member"] for r in models.rows(service) if r["fate"] == "recorded" and safety.search(r["member"])
    } == set()


def test_the_manual_lists_what_the_tables_record():
    table = models.members("--markdown").strip()
    assert table in (models.DOCS / "reference/compatibility.md").read_text(), "paste `quorate members --markdown` there"


def test_a_member_that_no_model_knows_is_ignored_as_at_aws_and_named_in_a_header(region):
    api = client(region)
    api.meta.events.register("before-call", lambda params, **_: params["body"].update({"Colour.member.1": "red"}))
    assert api.describe_db_instances()["ResponseMetadata"]["HTTPHeaders"][models.IGNORED] == "Colour.member.1"


@pytest.fixture(scope="module")
def toured(region, rds):
    return tour_rds(region, rds)


@pytest.fixture(scope="module")
def toured_caches(region):
    return tour_elasticache(region)


@pytest.fixture
def tour(request, service):
    return request.getfixturevalue("toured" if service == "rds" else "toured_caches")


def by_action(members):
    found = {}
    for _, action, name in members:
        found.setdefault(action, set()).add(name)
    return found


@each_service
def test_every_member_that_a_table_takes_is_read(tour, service):
    assert tour.ignored == set()
    unsent = by_action(member for member in tour.unsent() if member[2] not in PAGING)
    assert unsent == {action: set(names.split()) for action, names in LISTED[service]["not_sent"].items()}


@each_service
def test_every_output_member_is_given_or_listed_as_absent(tour, service):
    absent, elsewhere = (
        {shape: set(names.split()) for shape, names in LISTED[service][kind].items()}
        for kind in ("absent", "given_in_other_states")
    )
    not_given = {shape: names - elsewhere.get(shape, set()) for shape, names in tour.not_given().items()}
    assert {shape: names for shape, names in not_given.items() if names} == absent


def about(resource, action):
    """The members that make a request one about this kind of resource."""
    if resource == OF_AURORA:
        return {"DBInstanceIdentifier": "aurora-1"} | ({"DBClusterIdentifier": "aurora"} if "Create" in action else {})
    if resource == MULTI_AZ:
        return {"Engine": "postgres", "DBClusterIdentifier": "plain", "SourceDBClusterIdentifier": "plain"}
    return {}


@each_service
def test_every_refused_member_is_refused_with_its_remedy(region, tour, service):
    api, tried = client(region, service, parameter_validation=False), 0
    for row in models.rows(service):
        known = models.inputs(service, row["action"])
        # The SDK turns SourceRegion into a PreSignedUrl.
        if row["remedy"] is None or row["member"] not in set(known) - {"SourceRegion"}:
            continue
        asked = {name: value for name, value in about(row["resource"], row["action"]).items() if name in known}
        asked[row["member"]] = models.sample(known[row["member"]])
        code, _, sentence = error_of(getattr(api, xform_name(row["action"])), **asked)
        assert code == "InvalidParameterCombination" and row["remedy"] in sentence, (row, sentence)
        tried += 1
    assert tried > 10


def test_status_names_the_settings_without_effect(region, toured):
    names = set(region.status()["without_effect"]["aurora"])
    assert {"VpcSecurityGroupIds", "PubliclyAccessible", "EngineLifecycleSupport"} <= names
    assert not {"BackupRetentionPeriod", "DeletionProtection", "StorageEncrypted"} & names
    assert re.search(r"^ aurora +.*MonitoringInterval", region.run("status").stdout, re.MULTILINE)


@pytest.mark.parametrize("is_stopped", [False, True], ids=["running", "stopped"])
def test_a_cluster_is_deleted_with_its_instances_after_a_last_snapshot(region, is_stopped):
    clusters, name = Clusters(region), f"going-{is_stopped}".lower()
    clusters.create(name, members=2)
    clusters.database(name).ask("create table kept as select 7 as n")
    if is_stopped:
        clusters.wait(name, lambda found: found["Status"] == "available", "available")
        clusters.api.stop_db_cluster(DBClusterIdentifier=name)
        clusters.wait(name, lambda found: found["Status"] == "stopped", "stopped")
    last = {"DBClusterIdentifier": name, "FinalDBSnapshotIdentifier": name}
    assert error_of(clusters.api.delete_db_cluster, **last)[0] == "InvalidDBClusterStateFault"
    clusters.api.delete_db_cluster(**last, DeleteDBInstances=True)
    of_it = {"Filters": [{"Name": "db-cluster-id", "Values": [name]}]}
    until(lambda: not clusters.api.describe_db_clusters(**of_it)["DBClusters"], 90, "the cluster is gone")
    assert clusters.api.describe_db_instances(**of_it)["DBInstances"] == []
    clusters.api.restore_db_cluster_from_snapshot(
        DBClusterIdentifier=name, SnapshotIdentifier=name, Engine=Clusters.ENGINE
    )
    clusters.add(name, f"{name}-1")
    assert clusters.database(name).one("select n from kept") == 7
    clusters.delete(name)
