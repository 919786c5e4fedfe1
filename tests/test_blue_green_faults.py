"""Blue/green deployments that are interrupted: exactly one side ends writable, and it has every acknowledged write."""

import contextlib
import signal

import pytest

from harness import faults, processes
from harness.blue_green import Aurora, Deployment, Instance, once_available, open_region, takes_writes, until_stage
from harness.disasters import cut_power, lose_everything, restore, wait_archived, with_own_archive
from harness.host_region import needs_hosts, three_hosts
from harness.poll import until

pytestmark = [pytest.mark.rotates("kills zones under deployments"), pytest.mark.timeout(900)]

PROVISIONING = ["Publishing", "Copying", "Detaching", "Upgrading", "Subscribing"]
SOURCES = {
    "postgres": (Instance, "postgres", None),
    "mariadb": (Instance, "mariadb", None),
    "mysql": (Instance, "mysql", "8.4"),
    "aurora-postgresql": (Aurora, "postgres", None),
    "aurora-mysql": (Aurora, "mariadb", None),
}


def create_source(make_region, engine, **more):
    kind, program, series = SOURCES[engine]
    region = open_region(make_region, program, [series], standby_replace_after_ms=120_000)
    return kind(region, program, series=series, **more)


def settle(source):
    source.region.run("wait", "--timeout", "180", within=200)


def zone_of(deployment, side):
    return deployment.source.writer(deployment.name(side))["AvailabilityZone"]


def check_one_writer(deployment, ledger):
    """Returns whether it is the green side."""
    status, details = deployment.after("SWITCHOVER_IN_PROGRESS")
    print(status, details)
    has_switched = status == "SWITCHOVER_COMPLETED"
    ledger.wait_for_more()
    writable = [side for side in ("Source", "Target") if takes_writes(deployment.database(side))]
    assert writable == ["Target" if has_switched else "Source"]
    assert deployment.name(writable[0]) == deployment.source.name
    return has_switched


def discard(deployment):
    old = deployment.name("Source")
    deployment.delete()
    deployment.source.delete(old)


@pytest.mark.takes_turns("engine")
@pytest.mark.parametrize("engine", SOURCES)
def test_the_green_side_follows_through_failovers_of_both_sides(make_region, engine):
    source = create_source(make_region, engine, redundant=True)
    with source.ledger() as ledger:
        deployment = Deployment(source).provisioned()
        for side in ("Source", "Target"):
            settle(source)
            zone = zone_of(deployment, side)
            once_available(source.api, source.ask_failover, name=deployment.name(side))
            until(lambda side=side, zone=zone: zone_of(deployment, side) != zone, 90, "another zone writes")
            ledger.wait_for_more()
        settle(source)
        deployment.switch_over()
        assert check_one_writer(deployment, ledger)
        ledger.check()


@pytest.mark.takes_turns("engine")
@pytest.mark.parametrize("engine", SOURCES)
def test_a_zone_dies_at_each_stage_of_a_switchover(make_region, engine):
    source = create_source(make_region, engine, redundant=True)
    region, deployment = source.region, None
    with source.ledger() as ledger:
        for stage in ("Comparing", "Closed", "Opening"):
            for side in ("Source", "Target"):
                deployment = deployment or Deployment(source).provisioned()
                settle(source)
                zone = zone_of(deployment, side)
                node = faults.node_pid(region, zone)
                with until_stage(region, stage):
                    deployment.ask_switchover(SwitchoverTimeout=60)
                processes.send(node, signal.SIGKILL)
                has_switched = check_one_writer(deployment, ledger)
                assert has_switched or stage != "Opening"
                region.zone("start", zone)
                if has_switched:
                    discard(deployment)
                    deployment = None
        ledger.check()


@pytest.mark.takes_turns("engine")
@pytest.mark.parametrize("engine", ["postgres", "mariadb", "aurora-postgresql"])
def test_all_nodes_die_at_each_stage(make_region, engine):
    source = create_source(make_region, engine)
    region = source.region

    @contextlib.contextmanager
    def crash_at(stage):
        nodes = region.zones()
        with until_stage(region, stage):
            yield
        for node in nodes:
            processes.send(node["pid"], signal.SIGKILL)
        until(lambda: not any(processes.runs(node["pid"]) for node in nodes), 20, "the nodes have ended")

    def start():
        for node in region.zones():
            region.zone("start", node["zone"])
        ledger.wait_for_more(within=120)

    with source.ledger() as ledger:
        for first, second in zip(PROVISIONING, ["Comparing", "Closed", "Opening", "Completed", "Closed"], strict=True):
            with crash_at(first):
                deployment = Deployment(source)
            start()
            deployment.provisioned()
            with crash_at(second):
                deployment.ask_switchover()
            start()
            if not check_one_writer(deployment, ledger):
                deployment.switch_over()
            discard(deployment)
        ledger.check()


def test_a_green_cluster_that_dies_before_its_promotion_still_finds_the_fork(make_region):
    source = create_source(make_region, "aurora-postgresql")
    region = source.region
    with source.ledger() as ledger:
        nodes = region.zones()
        with until_stage(region, "Detaching"):
            deployment = Deployment(source)
        for node in nodes:
            processes.send(node["pid"], signal.SIGKILL)
        cut_power(region)
        until(lambda: not any(processes.runs(node["pid"]) for node in nodes), 20, "the nodes have ended")
        region.start()
        ledger.wait_for_more(within=120)
        deployment.provisioned().switch_over()
        assert check_one_writer(deployment, ledger)
        ledger.check()


@pytest.mark.takes_turns("engine")
@pytest.mark.parametrize("engine", ["postgres", "mariadb", "aurora-postgresql"])
def test_a_deployment_is_deleted_at_each_stage(make_region, engine):
    source = create_source(make_region, engine)
    before = source.rds.identifiers()
    with source.ledger() as ledger:
        for stage in [*PROVISIONING, "Following"]:
            with until_stage(source.region, stage):
                deployment = Deployment(source)
            deployment.delete(DeleteTarget=True)
            until(lambda: source.rds.identifiers() == before, 90, f"the green side is gone after {stage}")
            assert not source.leftovers(source.database)
        deployment = Deployment(source).provisioned()
        green = deployment.database("Target")
        deployment.delete()
        until(lambda: takes_writes(green), 30, "the green side is an ordinary database")
        assert not source.leftovers(green)
        ledger.check()
        assert not ledger.errors()


@pytest.mark.takes_turns("kind")
@pytest.mark.parametrize("kind", [Instance, Aurora])
def test_a_restored_region_abandons_its_switchover(make_region, kind):
    region = with_own_archive(make_region())
    region.start()
    source = kind(region, "postgres")
    source.database.ask("create table ledger (id int primary key)")
    deployment = Deployment(source).provisioned()
    source.database.ask("insert into ledger values (1)")
    with deployment.stalled_comparison():
        deployment.ask_switchover()
        wait_archived(region, "shop", deployment.name("Target"))
        assert deployment.describe()["Status"] == "SWITCHOVER_IN_PROGRESS"
        lose_everything(region)
    restore(region)
    region.start()
    found = deployment.describe()
    assert found["Status"] == "INVALID_CONFIGURATION"
    assert "disaster" in found["StatusDetails"]
    assert takes_writes(source.database)
    assert source.database.ask("table ledger") == [(1,)]
    assert not takes_writes(deployment.database("Target"))
    deployment.delete(DeleteTarget=True)
    assert not source.leftovers(source.database)


@needs_hosts
def test_a_host_dies_during_a_switchover():
    with three_hosts() as region:
        source = Instance(region.create(), "postgres", redundant=True)
        with source.ledger() as ledger:
            deployment = Deployment(source).provisioned()
            host = region.host_of("shop")
            deployment.ask_switchover()
            region.kill(host)
            has_switched = check_one_writer(deployment, ledger)
            region.start(host)
            region.wait_whole()
            if not has_switched:
                deployment.switch_over()
            assert check_one_writer(deployment, ledger)
            ledger.check()
