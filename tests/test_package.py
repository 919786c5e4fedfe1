"""The Debian package in a fresh Debian with systemd, from `apt install` to `apt purge`. The tests follow each other."""

import re
import shlex

import pytest

from harness import faults, manual, packages, readme
from harness.aurora import Clusters
from harness.aws import Rds
from harness.caches import Caches
from harness.database import Database
from harness.installed import InstalledRegion, check_added_engine, is_direct
from harness.ledger import Ledger
from harness.machine import booted
from harness.mysql import MysqlDatabase
from harness.poll import until
from harness.roots import trixie

# The first test also waits for apt, which takes minutes on a busy machine.
pytestmark = [
    pytest.mark.skipif(not faults.is_root(), reason="needs root, to boot a Debian"),
    pytest.mark.timeout(600),
    pytest.mark.rotates("builds and installs a package"),
    pytest.mark.needs("machines"),
]

ENGINES = {"postgres", "mariadbd", "redis-server", "memcached"}
SERVICE = "quorate.service"
HOST_DATA = "--data /var/lib/quorate-host"


@pytest.fixture(scope="module")
def machine():
    with booted() as machine:
        yield machine


@pytest.fixture(autouse=True)
def journal(machine):
    """pytest shows it when the test has failed."""
    yield
    print(machine.run("journalctl --lines 30 --no-pager"))
    for log in machine.root.glob("var/lib/quorate/regions/*/nodes/*/node.log"):
        print(log, *log.read_text().splitlines()[-15:], sep="\n")


def install(machine, package):
    return machine.run(f"apt-get install --yes /srv/{package.name}", within=400)


@pytest.fixture(scope="module")
def installation(machine):
    """What apt has printed."""
    machine.run("apt-get update")
    return install(machine, packages.make_deb(machine.root / "srv"))


@pytest.fixture(scope="module")
def region(machine, installation):
    return InstalledRegion(machine.quorate, machine.hosts.folder)


@pytest.fixture(scope="module")
def orders(region):
    return Database(region, Rds(region).create("orders", MultiAZ=True))


@pytest.fixture(scope="module")
def shop(region):
    clusters = Clusters(region)
    clusters.create("shop")
    return clusters.database("shop")


def engines(machine):
    return [(name, group) for name, group in machine.processes() if name in ENGINES]


def test_installing_starts_quorate_and_no_server_of_an_engine(machine, installation, region):
    assert region.env()["AWS_ENDPOINT_URL"] in installation.rpartition("Setting up")[2]
    assert len(region.alive()) == 3
    assert machine.unit(SERVICE, "UnitFileState") == "enabled"
    assert engines(machine) == []
    assert machine.run("pg_lsclusters --no-header") == ""
    for unit in ("redis-server", "memcached"):
        assert machine.unit(unit, "UnitFileState") == "disabled"
    assert machine.run("dpkg --verify quorate") == ""


def test_a_multi_az_instance_loses_nothing_with_a_zone(region, orders):
    with Ledger(orders) as ledger:
        primary, standby = faults.wait_in_sync(region, "orders")
        region.quorate("zone", "kill", primary)
        faults.wait_primary(region, "orders", standby)
        ledger.wait_for_more(50)
        region.quorate("zone", "start", primary)
        assert faults.wait_in_sync(region, "orders") == (standby, primary)
        ledger.check()


def test_the_journal_tells_of_that_failover(machine, orders):
    until(lambda: "failover completed" in machine.run(f"journalctl --unit {SERVICE}"), 30, "the journal has it")


def test_the_package_runs_the_readmes_steps(machine, installation, tmp_path):
    readme.follow_through(tmp_path, shlex.join(machine.command("quorate")))


def test_the_small_extensions_come_with_the_package(orders):
    available = {name for (name,) in orders.ask("select name from pg_available_extensions")}
    assert {"hypopg", "pg_cron", "pg_partman", "pg_repack", "pgaudit"} <= available


def test_an_ordinary_user_is_led_to_the_service_and_gets_a_key(machine, region):
    (command,) = (block for block in manual.blocks("start/install.md") if "USER" in block)
    machine.run("useradd --create-home tester; " + command.replace("sudo ", "").replace("USER", "tester"))
    assert "sudo quorate" in machine.run("! runuser --login tester -c 'quorate env'")
    assert "sudo quorate doctor" in machine.run("runuser --login tester -c 'quorate doctor'")
    assert region.env()["AWS_ACCESS_KEY_ID"] in machine.run("runuser --login tester -c '. ~/quorate.env; env'")


@pytest.mark.parametrize("own_server", ["", "127.0.0.2"])
def test_names_resolve_with_systemd_resolved(machine, region, orders, own_server):
    name = "orders.quorate.us-east-1.rds.internal"
    machine.run(f"""
        apt-get install --yes systemd-resolved
        echo DNS={own_server} >>/etc/systemd/resolved.conf
        systemctl reset-failed; systemctl restart systemd-resolved""")
    try:
        assert ("/etc/hosts" in machine.quorate("dns", "--install")) == bool(own_server)
        until(lambda: Rds(region).describe("orders")["Endpoint"]["Address"] == name, 60, "the API reports names")
        until(lambda: machine.run(f"resolvectl query {name}"), 30, "resolved has it", quiet=(AssertionError,))
        assert f"Global: {own_server or '127.0.0.1:4567'}\n" in machine.run("resolvectl dns")
    finally:
        machine.quorate("dns", "--remove")
        machine.run("systemctl stop systemd-resolved")
    until(lambda: Rds(region).describe("orders")["Endpoint"]["Address"] != name, 60, "the API reports addresses")


def test_the_service_may_write_only_to_its_own_folders(machine, region):
    write = f"nsenter --target {machine.unit(SERVICE, 'MainPID')} --mount touch"
    machine.run(f"{write} /etc/hosts /var/lib/quorate /run/quorate")
    for folder in ("/etc", "/usr/bin", "/var/lib", "/srv", "/root"):
        assert "Read-only file system" in machine.run(f"! {write} {folder}/trial")


def test_aurora_and_every_engine_work_within_these_limits(machine, region, shop):
    rds, caches = Rds(region), Caches(region)
    rds.ask_create("maria", Engine="mariadb")
    caches.create_group("carts", replicas=0)
    caches.create_memcached("pages", nodes=1)
    for database in (shop, MysqlDatabase(region, rds.wait_available("maria"))):
        with Ledger(database) as ledger:
            ledger.check()
    assert is_direct(shop)
    running = engines(machine)
    assert {name for name, _ in running} == ENGINES
    assert all(f"/{SERVICE}/" in group for _, group in running), "each engine has a control group below the service's"
    in_parent = [name for name, group in machine.processes() if group.endswith(SERVICE)]
    assert not in_parent, "a group with processes cannot limit the groups below it"


def test_an_added_engine_works_within_these_limits(machine, region):
    packages.run("cp", "--archive", trixie(), machine.root / "srv/trixie")
    check_added_engine(region, "/srv/trixie")


def test_an_upgrade_restarts_the_service_over_its_data(machine, region, orders, shop):
    machine.run("echo 'endpoint_wait_ms = 20000' >>/etc/quorate/config.toml")
    # The administrator wants Debian's own Memcached, and Quorate's endpoint has the usual port.
    machine.run("sed -i 's/^-p .*/-p 11311/' /etc/memcached.conf; systemctl enable --now memcached")
    before = {unit: machine.unit(unit, "MainPID") for unit in (SERVICE, "memcached")}
    # Made first: the engines under load would leave the packing tools hardly any processor time.
    package = packages.make_deb(machine.root / "srv", revision=2)
    with Ledger(orders, pause=0.05) as of_orders, Ledger(shop, pause=0.05) as of_shop:
        install(machine, package)
        for ledger in (of_orders, of_shop):
            ledger.wait_for_more(50)
            ledger.check()
    assert machine.run("dpkg-query --show --showformat '${Version}' quorate") == f"{packages.version()}-2"
    assert machine.unit(SERVICE, "MainPID") not in ("0", before[SERVICE])
    assert machine.unit("memcached", "MainPID") == before["memcached"] != "0"
    assert "endpoint_wait_ms" in machine.run("cat /etc/quorate/config.toml")
    assert "Killing process" not in machine.run(f"journalctl --unit {SERVICE}"), "it has stopped in order"


def test_the_service_comes_back_after_a_crash(machine, orders, shop):
    with Ledger(orders) as of_orders, Ledger(shop) as of_shop:
        machine.run(f"systemctl kill --kill-who main --signal KILL {SERVICE}")
        until(lambda: machine.unit(SERVICE, "NRestarts") == "1", 30, "systemd restarts it")
        for ledger in (of_orders, of_shop):
            ledger.wait_for_more(50)
            ledger.check()


def test_a_host_of_a_larger_region_runs_its_node_and_gateway_as_services(machine, installation):
    nodes = " ".join(f"--node us-east-1{zone}-1=127.0.{n}.1:7401" for n, zone in enumerate("abc", 1))
    token = "quorate region token --data /srv/region"
    machine.run(f"""
        quorate region create --data /srv/region --region us-east-1 {nodes}
        {token} --node us-east-1a-1 --out /etc/quorate/node.token
        {token} --gateway gw1 --out /etc/quorate/gateway.token
        for zone in b c; do
            {token} --node us-east-1$zone-1 --out /srv/$zone.token
            systemd-run --unit other-$zone quorate node --data /srv/$zone --join /srv/$zone.token
        done
        systemctl disable --now quorate
        systemctl enable --now quorate-node quorate-gateway""")
    host = InstalledRegion(lambda *args: machine.quorate(*args, HOST_DATA), machine.hosts.folder)

    def wait_for_all():
        until(lambda: len(host.alive()) == 3, 60, "three nodes are there", quiet=(AssertionError,))

    def restart_node():
        machine.run("systemctl stop quorate-node")
        until(lambda: len(host.alive()) == 2, 60, "the node is missed", quiet=(AssertionError,))
        machine.run("systemctl start quorate-node")
        wait_for_all()

    wait_for_all()
    host.quorate("keys", "create")
    assert Rds(host).identifiers() == []
    restart_node()
    renewing = "--data /srv/region --node us-east-1a-1"
    machine.run(f"quorate region renew {renewing} --out /srv/a.token; mv /srv/a.token /etc/quorate/node.token")
    restart_node()
    machine.run("cmp /etc/quorate/node.token /var/lib/quorate-host/regions/*/nodes/*/identity")
    assert machine.unit("quorate-node", "NRestarts") == "0"
    machine.run("systemctl stop other-b other-c; rm /etc/quorate/*.token")


def test_one_command_makes_the_first_host_a_service(machine, installation):
    machine.run("systemctl disable --now quorate-node quorate-gateway; rm -r /var/lib/quorate-host")
    said = machine.quorate("host", "--service", "--new", "127.0.1.1", "127.0.2.1", "127.0.3.1")
    assert said.count("| sudo quorate host --join --service") == 2
    until(lambda: machine.quorate("health", HOST_DATA), 60, "its gateway runs", quiet=(AssertionError,))
    assert machine.unit("quorate-host", "UnitFileState") == "enabled"


def test_removing_and_purging_leave_only_the_data(machine, installation):
    machine.run("systemctl enable --now quorate")
    until(lambda: any(name == "postgres" for name, _ in engines(machine)), 60, "engines run")
    data = "find /var/lib/quorate -name PG_VERSION | sort"
    before = machine.run(data)
    assert before
    assert "stay in /var/lib/quorate." in machine.run("apt-get remove --yes quorate")
    assert [(name, group) for name, group in machine.processes() if "/quorate" in group.partition("slice")[2]] == []
    machine.run("test -e /etc/quorate/config.toml")
    assert "stay in /var/lib/quorate." in machine.run("apt-get purge --yes quorate")
    left = machine.run("find /etc /usr /var -iname '*quorate*' -prune | sort").split()
    assert left == ["/var/lib/quorate", "/var/lib/quorate-host"]
    assert machine.run(data) == before
    assert machine.unit("memcached", "ActiveState") == "active"


def test_installing_again_finds_the_data_and_leaves_the_administrators_servers_alone(machine, orders):
    machine.run("pg_createcluster --start --port 5440 $(ls /usr/lib/postgresql) own")
    servers = "systemctl show --property MainPID,UnitFileState memcached 'postgresql@*'"
    before = machine.run(servers)
    assert len(re.findall(r"MainPID=[1-9]", before)) == 2
    machine.run(f"apt-get install --yes /srv/quorate_{packages.version()}-2_*.deb")
    assert machine.run(servers) == before
    assert machine.run("find /etc/postgresql-common -iname '*quorate*'") == ""
    orders.wait("select count(*) > 0 from ledger", True)
