"""The manual: its links hold, its index is complete, and its commands work as they are written."""

import contextlib
import os
import re
import subprocess

import psycopg
import pytest
import redis

from harness import markdown, ports, roots
from harness.aws import PASSWORD, Rds, client
from harness.mysql import MysqlDatabase
from harness.poll import until
from harness.region import ROOT
from harness.stock import USER, StockServer
from harness.terminal import Terminal

pytestmark = [
    pytest.mark.timeout(900),
    pytest.mark.rotates("follows whole guides"),
]

INDEX = "docs/README.md"
SET_UP = ("docs/how-to/connect.md", "Set up a shell")
# A stall of a busy machine must not cause a failover that the page does not expect.
PATIENT = {"lease_ms": 8_000, "margin_ms": 400, "standby_loss_ms": 8_000, "standby_replace_after_ms": 60_000}

# Each section with commands is named by `follows`, or in one of these tables.
RUN_ELSEWHERE = {
    ("docs/start/testing.md", ""): "test_mode_for_tests.py",
    ("docs/start/testing.md", "In a container"): "test_image_published.py",
    ("docs/start/terraform.md", ""): "test_forwarding_terraform.py",
    ("docs/start/multi-host.md", "One command on each host"): "test_one_command_hosts.py",
    ("docs/start/multi-host.md", "Set it up"): "test_multi_host_page.py",
    ("docs/start/multi-host.md", "Replace, add, renew"): "test_multi_host_page.py",
    ("docs/how-to/stable-endpoints.md", "Floating addresses"): "test_endpoint_moves.py",
    ("docs/start/kubernetes.md", "Set it up"): "test_kubernetes.py",
    ("docs/start/kubernetes.md", "Use it"): "test_kubernetes_cluster.py",
    ("docs/how-to/disasters.md", "Prepare"): "test_disaster_restore.py",
    ("docs/how-to/disasters.md", "A host is lost"): "test_disaster_zones.py",
    ("docs/how-to/disasters.md", "Two zones are lost"): "test_disaster_zones.py",
    ("docs/how-to/disasters.md", "All data is lost"): "test_disaster_restore.py",
    ("docs/how-to/disasters.md", "All hosts are lost"): "test_host_life.py",
    ("docs/how-to/disasters.md", "One backup from another archive"): "test_disaster_restore.py",
    ("docs/how-to/disasters.md", "A copy of a database is damaged"): "test_copy_tools.py",
    ("docs/how-to/disasters.md", "A file is damaged"): "test_disaster_rot.py",
    ("docs/how-to/disasters.md", "A disk is full"): "test_greedy.py",
    ("docs/how-to/disasters.md", "A region is lost"): "test_across_regions.py",
    ("docs/how-to/disasters.md", "A clock is wrong"): "test_disaster_clocks.py",
    ("docs/how-to/disasters.md", "Something was dropped by mistake"): "test_disaster_restore.py",
}
NOT_RUN = {
    ("README.md", ""): "`make up` builds a release, and `make test` runs this test",
    ("docs/start/install.md", "The Debian package"): "it changes the host; test_package.py installs in a container",
    ("docs/start/install.md", "The service"): "it needs systemd; test_package.py boots one",
    ("docs/start/install.md", "The tarball"): "it writes to /usr/local; test_archive.py boots a Debian for it",
    ("docs/start/install.md", "The Python wheel"): "test_wheel.py installs it in an environment of its own",
    ("docs/start/install.md", "The container image"): "it needs Docker; test_image.py runs the image without it",
    ("docs/start/install.md", "From source"): "URL is a placeholder; scripts/installed fills it in",
    ("docs/start/kubernetes.md", "Upgrade"): "the image is a placeholder; test_kubernetes.py runs the script",
}
RUN_HERE = set()


def blocks_of(page, *headings):
    sections = markdown.sections(page)
    return [block for heading in headings for block in markdown.shell_blocks(sections[heading])]


def follows(page, *headings):
    """Gives a test the blocks of these sections, and records that they are run."""
    RUN_HERE.update((page, heading) for heading in headings)
    return pytest.mark.parametrize("blocks", [(page, *headings)], ids=["page"], indirect=True)


@pytest.fixture
def blocks(request):
    return blocks_of(*request.param)


@pytest.fixture
def site(make_region):
    """A region that has not started. Each test has its own, as a reader may begin at any page."""
    region = make_region(**PATIENT)
    yield region
    region.close(keep=True)


@pytest.fixture
def terminal(site, tmp_path):
    with contextlib.closing(Terminal(site, tmp_path)) as terminal:
        yield terminal


@pytest.fixture
def empty(site):
    site.start()
    return site


@pytest.fixture
def fuse():
    if not os.access("/dev/fuse", os.R_OK | os.W_OK):
        pytest.skip("the page uses Aurora, which needs /dev/fuse")


@pytest.fixture
def example(fuse, site, terminal):
    site.options = ["--example"]
    site.start()
    terminal.run(*blocks_of(*SET_UP))
    return site


@pytest.mark.always("needs no region")
def test_every_link_and_anchor_exists():
    pages = markdown.pages()
    assert ROOT / INDEX in pages
    assert [f"{page.relative_to(ROOT)}: {link}" for page in pages for link in markdown.broken_links(page)] == []


def test_a_broken_link_is_found(tmp_path):
    page = tmp_path / "a.md"
    page.write_text("# It's `here`\n[a](#its-here) [b](a.md#code) ![c](b.png)\n```sh\n# code\n[d](e)\n```\n")
    assert markdown.broken_links(page) == ["a.md#code", "b.png"]


def linked(text):
    return {os.path.normpath(f"docs/{link.partition('#')[0]}") for link in markdown.links(text)}


@pytest.mark.always("needs no region")
def test_the_index_names_every_page():
    pages = {str(page.relative_to(ROOT)) for page in (ROOT / "docs").rglob("*.md")}
    assert pages - linked((ROOT / INDEX).read_text()) == {INDEX}


@pytest.mark.always("needs no region")
def test_every_block_of_the_guides_is_run_or_has_a_reason():
    index = markdown.sections(INDEX)
    guides = {"docs/how-it-works/replication.md", *linked(index["Start"] + index["How to"])} - {"README.ko.md"}
    found = {(page, heading) for page in guides for heading in markdown.sections(page) if blocks_of(page, heading)}
    assert found == {SET_UP, *RUN_HERE, *RUN_ELSEWHERE, *NOT_RUN}
    named = re.findall(r"test_\w+\.py", " ".join([*RUN_ELSEWHERE.values(), *NOT_RUN.values()]))
    assert [name for name in named if not (ROOT / "tests" / name).exists()] == []


@pytest.mark.parametrize("page", ["README", "docs/how-it-works/replication"])
@pytest.mark.always("needs no region")
def test_the_korean_page_has_the_same_commands(page):
    english, korean = (
        re.sub(r" +# (?!prints:|fails:).*", "", "".join(markdown.shell_blocks((ROOT / name).read_text())))
        for name in (f"{page}.md", f"{page}.ko.md")
    )
    assert english and english == korean


@pytest.mark.parametrize(
    "block",
    [
        "false\ntrue\n",
        "false | cat\n",
        'read -r host <<< "$(false)"\n',
        "echo 10  # prints: 1\n",
        "echo denied  # fails: denied\n",
        "false  # fails: denied\n",
    ],
)
def test_a_wrong_block_is_found(terminal, block):
    assert terminal.run("echo 1  # prints: 1\n") == "1\n"
    with pytest.raises(AssertionError):
        terminal.run(block)


@follows("README.md", "Three steps")
@pytest.mark.smoke("README: the three steps")
def test_the_readme_keeps_its_rows_through_a_failover(empty, terminal, blocks):
    assert "KEPT" in terminal.run(*blocks)
    assert any(member["epoch"] > 1 for member in empty.members("db1"))


@follows("docs/how-to/secure.md", "Give each person a key", "Use TLS")
def test_a_colleague_gets_a_read_only_key(empty, terminal, blocks):
    terminal.run(*blocks)
    assert "colleague" not in empty.run("keys", "list").stdout
    assert terminal.run("echo $AWS_ENDPOINT_URL").startswith("https://")


@follows("docs/how-to/backups.md", "Undo a DROP TABLE")
def test_guide_brings_a_dropped_table_back(example, terminal, blocks):
    assert "COPY 1000" in terminal.run(*blocks)


@follows("docs/how-to/backups.md", "RDS snapshots", "Aurora", "DynamoDB", "Redis and Valkey")
def test_guide_restores_each_service(example, terminal, blocks):
    terminal.run(*blocks)
    assert Rds(example).describe("db-monday")["DBName"] == "app"


@follows("docs/how-to/connect.md", "MySQL and MariaDB", "DynamoDB and the SDKs", "Memcached")
def test_guide_connects_to_each_service(example, terminal, blocks):
    *others, memcached = blocks
    terminal.run(*others)
    assert terminal.run(memcached).count('"Address"') == 4


@follows("docs/how-to/troubleshooting.md", "Look first", "A replica lags")
def test_guide_finds_the_transaction_that_blocks_a_replica(example, terminal, blocks):
    first, primary, replica = blocks
    assert "streaming" in terminal.run(first, primary)
    terminal.run("writer -c 'CREATE TABLE held (id int)'; until reader -c 'TABLE held'; do sleep 1; done")
    host, port, password = terminal.run('echo "$reader_host $aurora_port $aurora_password"').split()
    with contextlib.closing(psycopg.connect(host=host, port=port, user="app", password=password)) as report:
        report.execute("TABLE held")
        terminal.run("writer -c 'ALTER TABLE held ADD note text'")
        seen = until(lambda: re.search(r"startup +\| Lock", terminal.run(replica)), 30, "the replay waits")
    assert "TABLE held" in seen.string


@follows("docs/how-it-works/replication.md", "RDS", "Aurora", "DynamoDB", "ElastiCache", "Kill each zone")
def test_guide_shows_how_each_service_replicates(example, terminal, blocks):
    terminal.run(*blocks)
    for name in ("example-db", "example-aurora-1", "example-redis-001"):
        assert example.members(name)[0]["epoch"] > 1, f"{name} has not failed over"


@follows("docs/how-it-works/replication.md", "Count the losses")
def test_guide_names_rows_that_the_proof_prints(fuse, terminal, blocks):
    printed = terminal.run(*blocks)
    for row in ("RDS Multi-AZ", "Aurora, 3 copies", "DynamoDB strong", "Redis, no WAIT", "Memcached"):
        assert re.search(f"{row} .* held", printed)


@follows("docs/how-to/upgrade.md", "Before you upgrade", "An engine's major version")
def test_guide_upgrades_an_engine(empty, terminal, blocks):
    rds = Rds(empty)
    old = rds.create("shop")["EngineVersion"]
    empty.run("engine", "add", "--root", roots.trixie(), "--no-trial", within=300)

    def targets():
        (found,) = rds.api.describe_db_engine_versions(Engine="postgres", EngineVersion=old)["DBEngineVersions"]
        return [target["EngineVersion"] for target in found["ValidUpgradeTarget"] if target["IsMajorVersionUpgrade"]]

    new = until(targets, 60, "a later version is offered")[-1]
    terminal.run(f"VERSION={new}\n", *blocks)
    assert rds.describe("shop")["EngineVersion"] == new


@follows("docs/how-to/moving-in.md", "PostgreSQL by a dump", "PostgreSQL by replication")
def test_guide_moves_postgres_in(empty, terminal, blocks):
    dump, subscribe, switch = blocks
    rds, group = Rds(empty), {"DBParameterGroupName": "logical"}
    family = rds.api.describe_db_engine_versions(Engine="postgres")["DBEngineVersions"][-1]["DBParameterGroupFamily"]
    rds.api.create_db_parameter_group(**group, DBParameterGroupFamily=family, Description="the source")
    logical = {"ParameterName": "rds.logical_replication", "ParameterValue": "1", "ApplyMethod": "pending-reboot"}
    rds.api.modify_db_parameter_group(**group, Parameters=[logical])
    for name, made in {"OLD": rds.create("old", **group), "NEW": rds.create("new")}.items():
        place = "host={Endpoint[Address]} port={Endpoint[Port]} user={MasterUsername} dbname={DBName}".format(**made)
        terminal.run(f"{name}='{place} password={PASSWORD}'")

    def ask(server, sql):
        return terminal.run(f'psql "${server}" -qAtc "{sql}"').split()

    insert = "INSERT INTO orders DEFAULT VALUES"
    ask("OLD", f"CREATE TABLE orders (id serial PRIMARY KEY); {insert}")
    terminal.run(dump)
    assert ask("NEW", "TABLE orders") == ["1"]
    ask("NEW", "DROP TABLE orders")
    terminal.run(subscribe)
    ask("OLD", insert)
    terminal.run(switch)
    assert ask("NEW", f"{insert}; TABLE orders ORDER BY id") == ["1", "2", "3"]


@follows("docs/how-to/moving-in.md", "MySQL and MariaDB")
def test_guide_moves_mariadb_in(empty, terminal, blocks):
    replicate, switch = blocks
    new = MysqlDatabase(empty, Rds(empty).create("new", Engine="mariadb"))
    with StockServer("mariadb") as old:
        for name, server in {"old": old, "new": new}.items():
            options = "[client]\nhost={host}\nport={port}\nuser={user}\npassword={password}\n"
            (terminal.home / f"{name}.cnf").write_text(options.format(**server.parameters))
        old.ask("create table orders (id int primary key) select 1 as id")
        terminal.run(f"OLD_HOST={old.host} OLD_PORT={old.port} OLD_USER={USER} OLD_PASSWORD={PASSWORD}\n", replicate)
        old.ask("insert into orders values (2)")
        until(lambda: len(new.ask("select id from shop.orders")) == 2, 60, "both rows have arrived")
        terminal.run(switch)
    assert not new.ask("call mysql.rds_replica_status")


@follows("docs/how-to/moving-in.md", "DynamoDB")
def test_guide_moves_a_table_in(empty, terminal, blocks):
    terminal.run("""mkdir data; echo '{"Item": {"id": {"S": "7"}}}' | gzip > data/part.json.gz\n""", *blocks)
    assert client(empty, "dynamodb").scan(TableName="orders", ConsistentRead=True)["Items"] == [{"id": {"S": "7"}}]


@pytest.fixture
def outside_redis(tmp_path):
    port = ports.free_port()
    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port)]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.DEVNULL) as server:
        yield f"redis://127.0.0.1:{port}"
        server.kill()


@follows("docs/how-to/moving-in.md", "Redis and Valkey")
def test_guide_moves_redis_in(example, outside_redis, terminal, blocks):
    old = redis.Redis.from_url(outside_redis)
    until(old.ping, 30, "the source answers", quiet=(redis.ConnectionError,))
    old.set(b"binary\xff", b"\0\n", ex=3_600)
    old.rpush("list", 1, 2)
    url = terminal.run('echo "redis://$cache_host:$cache_port"').strip()
    terminal.run(f"OLD={outside_redis} NEW={url}\n", *blocks)
    new = redis.Redis.from_url(url)
    assert new.get(b"binary\xff") == b"\0\n" and 0 < new.ttl(b"binary\xff") <= 3_600
    assert new.lrange("list", 0, -1) == [b"1", b"2"] and new.ttl("list") == -1
