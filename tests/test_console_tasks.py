"""A day's work in the console, in Chromium at a laptop's width. The APIs and the engines confirm each step."""

import os
import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

import pytest
from playwright.sync_api import expect

from harness.access import denied
from harness.aurora import Clusters
from harness.aws import PASSWORD, Rds, client
from harness.browser import chromium, link, tab
from harness.caches import Caches, connect, primary_of
from harness.console import MARKUP, begin_create, create, delete, fill, go, panel, press, snippet, submit, task
from harness.database import Database
from harness.dynamodb import dynamodb, items_of, make_table, put, wait_active
from harness.mysql import MysqlDatabase
from harness.poll import until
from harness.proxies import Proxy
from harness.switchovers import add_secondary, deployment_in, settled, wait_primary
from harness.terraform import terraform_in

LAPTOP = {"viewport": {"width": 1280, "height": 800}, "timezone_id": "Asia/Seoul"}
NOW = "Apply immediately"
KINDS = [
    "RDS: DB instance",
    "RDS: Multi-AZ DB cluster",
    "Aurora: DB cluster",
    "DynamoDB: table",
    "ElastiCache: Redis or Valkey",
    "ElastiCache: Memcached",
    "ElastiCache: serverless",
]
needs_fuse = pytest.mark.skipif(not os.access("/dev/fuse", os.R_OK | os.W_OK), reason="needs /dev/fuse")
pytestmark = [
    pytest.mark.timeout(600),
    pytest.mark.rotates("drives a browser"),
]


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(standby_replace_after_ms=120_000, scaling_minute_s=5)
    region.start()
    return region


@pytest.fixture(scope="module")
def browser(region):
    with chromium() as browser:
        yield browser


@pytest.fixture
def page(browser, region):
    with tab(browser, **LAPTOP) as page:
        page.goto(link(region))
        expect(page.get_by_role("heading", name="us-east-1c")).to_be_visible()
        go(page, "Resources")
        yield page
        assert page.title() == "Quorate" and page.locator("img").count() == 0
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")


def shell(region, script, **variables):
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    script = f'eval "$({region.binary} env --data {region.data})"\n{script}'
    ran = subprocess.run(
        ["bash", "-ec", script],
        env={"PATH": path, **variables},
        cwd=region.folder,
        capture_output=True,
        text=True,
        check=False,
        timeout=120,
    )
    assert ran.returncode == 0, ran.stderr
    return ran.stdout.strip()


def login(page, region):
    """Saves the certificate, and returns the password."""
    go(page, "Connect")
    with page.expect_download() as download:
        go(page, "Download ca.pem")
    download.value.save_as(region.folder / "ca.pem")
    press(page, "Show the password")
    password = snippet(page, "Password")
    page.keyboard.press("Escape")
    return password


def set_parameter(page, name, value):
    go(page, "Parameters")
    panel(page, "Parameters").get_by_label("Filter").fill(name)
    task(page, f"Set: {name}", {"Value": value})
    expect(panel(page, "Parameters").locator("strong")).to_have_text(str(value))


def test_a_multi_az_postgres_is_created_and_a_dropped_table_comes_back(page, region):
    rds = Rds(region)
    create(page, "RDS: DB instance", "orders")
    assert rds.wait_available("orders")["MultiAZ"]
    password = login(page, region)

    def ask(sql):
        return shell(region, f"{snippet(page, 'psql')} -Atc '{sql}'", PGPASSWORD=password)

    until(lambda: rds.describe("orders").get("LatestRestorableTime"), 120, "the first backup is taken")
    ask("create table kept as select 42")
    moment = datetime.fromtimestamp(int(time.time()) + 1, UTC)
    until(lambda: rds.describe("orders")["LatestRestorableTime"] > moment, 120, "the table is archived")
    ask("drop table kept")
    go(page, "Backups")
    expect(panel(page, "Restore window").get_by_role("img")).to_be_visible()
    expect(panel(page, "Restore window")).to_contain_text("Last trial restore")
    local = f"{moment + timedelta(hours=9):%FT%T}".removesuffix(":00")
    task(page, "Restore: orders", {"Restore time (Asia/Seoul)": local})
    expect(page.get_by_role("heading", name="orders-restored")).to_be_visible()
    assert rds.wait_available("orders-restored")["MultiAZ"]
    go(page, "Connect")
    page.reload()
    assert ask("table kept") == "42"
    go(page, "Parameters")
    page.get_by_label("Filter").fill("shared_buffers")
    expect(page.get_by_role("cell", name="8kB", exact=True)).to_be_visible()
    delete(page, "orders-restored")
    delete(page, "orders")


@pytest.mark.parametrize("engine", ["postgres", "mariadb"])
def test_an_instance_is_changed_and_watched(page, region, engine):
    rds, name = Rds(region), f"own-{engine}"
    create(
        page,
        "RDS: DB instance",
        name,
        {"Engine": engine, "Multi-AZ: a standby in another zone": False, "Backup retention period in days": 0},
    )
    rds.wait_available(name)
    password = login(page, region)
    if engine == "postgres":
        slow = f"{snippet(page, 'psql')} -c 'select pg_sleep(1.1)'"
        set_parameter(page, "log_min_duration_statement", 1_000)
        set_parameter(page, "max_files_per_process", 900)
    else:
        slow = f"{snippet(page, 'mariadb').removesuffix('-p')} -e 'set long_query_time = 1; select sleep(1.1)'"
        set_parameter(page, "slow_query_log", 1)
        set_parameter(page, "back_log", 90)
    expect(panel(page, "Pending")).to_contain_text("wait for a reboot")
    go(page, "Change")
    task(page, f"Reboot: {name}")
    expect(panel(page, "Pending")).to_have_count(0)
    rds.wait_available(name)
    task(page, f"Change class: {name}", {"Instance class": "db.t3.small", NOW: False})
    expect(panel(page, "Pending")).to_contain_text("Instance classdb.t3.small")
    task(page, f"Add storage: {name}", {"Storage in GiB": 30})
    expect(panel(page, "Pending")).to_have_count(0)
    changed = rds.wait_available(name)
    assert (changed["DBInstanceClass"], changed["AllocatedStorage"]) == ("db.t3.small", 30)
    task(page, "Set a tag…", {"Key": "team", "Value": "a b"})
    assert rds.describe(name)["TagList"] == [{"Key": "team", "Value": "a b"}]
    task(page, "Remove: team")
    assert rds.describe(name)["TagList"] == []
    task(page, f"Stop: {name}")
    task(page, f"Start: {name}")
    rds.wait_available(name)
    shell(region, slow, PGPASSWORD=password, MYSQL_PWD=password)
    go(page, "Logs")
    expect(panel(page, "Slow queries")).to_contain_text("sleep(1.1)")
    go(page, "Monitoring")
    for title in ("CPU use, in percent", "Free memory", "Connections", "Free storage"):
        expect(panel(page, title).get_by_role("img")).to_be_visible()
    task(page, f"Set an alarm: {name}", {"Name": MARKUP})
    expect(panel(page, "Alarms")).to_contain_text(MARKUP)
    task(page, f"Remove: {MARKUP}")
    delete(page, name, {"Name of a final snapshot": name})
    go(page, "Snapshots")
    task(page, f"Restore: {name}")
    assert rds.wait_available(f"{name}-restored")["AllocatedStorage"] == 30
    delete(page, f"{name}-restored")


@pytest.mark.parametrize("engine", ["postgres", "mariadb"])
def test_a_replica_shows_that_a_query_holds_it_up(page, region, engine):
    rds, database = Rds(region), partial(Database if engine == "postgres" else MysqlDatabase, region)
    source = database(rds.create("source", Engine=engine, BackupRetentionPeriod=1))
    source.ask("create table held (n int)")
    go(page, "source", "Change")
    task(page, "Add a read replica: source")
    replica = database(rds.wait_available("source-replica"))
    replica.wait("select count(*) from information_schema.tables where table_name = 'held'", 1)
    go(page, "Overview")
    with replica.connect() as reading:
        reading.execute("begin")
        reading.execute("select * from held")
        source.ask("drop table held")
        expect(panel(page, "Copies")).to_contain_text(re.compile(r"\d s.*waits for a query"))
    expect(panel(page, "Copies")).not_to_contain_text("waits")
    go(page, "source-replica")
    expect(page.get_by_role("heading", name="source-replica")).to_be_visible()
    go(page, "Change")
    task(page, "Promote: source-replica")
    assert "ReadReplicaSourceDBInstanceIdentifier" not in rds.wait_available("source-replica")
    delete(page, "source-replica")
    delete(page, "source")


@needs_fuse
def test_a_cluster_gets_a_reader_answers_queries_and_outlives_a_refused_deletion(page, region):
    clusters = Clusters(region)
    create(page, "Aurora: DB cluster", "shop", {"Readers": "0"})
    clusters.wait_running("shop")
    go(page, "Change")
    task(page, "Add a reader: shop")
    clusters.wait_running("shop")
    go(page, "Query")
    task(page, "Turn on the Data API…")
    for sql, shown in [
        ("selec", "syntax error"),
        (f"select 9007199254740993 as n, '{MARKUP}'", f"9007199254740993{MARKUP}"),
    ]:
        page.get_by_label("SQL").fill(sql)
        press(page, "Run")
        expect(panel(page, "Query")).to_contain_text(shown)
    press(page, "Delete: shop")
    assert "InvalidParameterValue" in submit(
        page, {"Type shop to confirm": "shop", "Name of a final snapshot": "shop_final"}
    )
    assert [Rds(region).describe(f"shop-{number}")["DBInstanceStatus"] for number in (1, 2)] == ["available"] * 2
    page.keyboard.press("Escape")
    delete(page, "shop")


@needs_fuse
def test_a_task_of_several_calls_is_taken_back_when_one_is_refused(page, region):
    rds = Rds(region)
    rds.ask_create("clash-2")
    begin_create(page, "Aurora: DB cluster")
    refusal = submit(page, {"Name": "clash"})
    assert refusal.endswith("(DBInstanceAlreadyExists)"), refusal
    until(lambda: "clash" not in str(rds.api.describe_db_clusters()["DBClusters"]), 60, "the cluster is gone")
    rds.delete("clash-2")


def test_a_table_and_a_cache_come_back_from_their_snapshots(page, region):
    tables, caches = dynamodb(region), Caches(region)
    make_table(tables, "notes")
    put(tables, "notes", "a")
    connect(primary_of(caches.create_group("carts", replicas=0))).set("a", "kept")
    go(page, "notes", "Backups")
    task(page, "Set retention: notes")
    press(page, "Set retention: notes")
    assert "does not match" in submit(page, {"Backup retention period in days": 1, "Type notes to confirm": "yes"})
    page.keyboard.press("Escape")
    kept = tables.describe_continuous_backups(TableName="notes")["ContinuousBackupsDescription"]
    assert kept["PointInTimeRecoveryDescription"]["RecoveryPeriodInDays"] == 35
    for name in ("notes", "carts"):
        go(page, "Resources", name, "Backups")
        task(page, f"Take a snapshot: {name}", {"Name": "nightly"})
        expect(panel(page, "Snapshots")).to_contain_text("available", ignore_case=True)
        task(page, "Restore: nightly")
    caches.wait_group("carts-restored")
    go(page, "Connect")
    assert shell(region, f"{snippet(page, 'redis-cli')} get a") == "kept"
    set_parameter(page, "maxmemory-policy", "allkeys-lru")
    cache = connect(primary_of(caches.wait_group("carts-restored")))
    until(lambda: cache.info()["maxmemory_policy"] == "allkeys-lru", 30, "the engine has the parameter")
    wait_active(tables, "notes-restored")
    assert items_of(tables, "notes-restored").keys() == {"a"}
    delete(page, "carts-restored")
    delete(page, "carts")


def test_a_security_group_is_defined_emptied_and_deleted(page, region):
    def sources():
        groups = region.json("security-group", "list")["regions"][0]["security_groups"]
        return [group["sources"] for group in groups if group["id"] == "sg-web"]

    go(page, "Administration", "Addresses")
    expect(page.get_by_role("main")).to_contain_text("There are none.")
    go(page, "Security groups")
    page.get_by_label("Security group", exact=True).fill("sg-web")
    page.get_by_label("Sources", exact=True).fill("10.0.1.7/24")
    press(page, "Allow")
    expect(page.get_by_role("row").filter(has_text="sg-web")).to_contain_text("10.0.1.0/24")
    assert sources() == [["10.0.1.0/24"]]
    task(page, "Revoke: sg-web 10.0.1.0/24", {})
    expect(page.get_by_role("row").filter(has_text="sg-web")).to_contain_text("Only the region's hosts")
    task(page, "Delete: sg-web", {})
    expect(page.get_by_role("row").filter(has_text="sg-web")).to_have_count(0)
    assert sources() == []


def test_a_colleague_signs_in_with_a_read_only_key(page, browser, region):
    make_table(dynamodb(region), "shared")
    go(page, "Administration", "Nodes and zones")
    expect(page.get_by_role("row").filter(has_text="running")).to_have_count(3)
    go(page, "Engines")
    expect(page.get_by_role("table")).to_contain_text("memcached")
    go(page, "Users and keys")
    task(page, "Create a user with a key…", {"Name": "analyst"})
    key, secret = snippet(page, "Access key ID"), snippet(page, "Secret access key")
    page.keyboard.press("Escape")
    with tab(browser) as other:
        sent = []
        other.on("request", lambda request: sent.append(f"{request.url} {request.headers} {request.post_data}"))
        other.goto(f"http://127.0.0.1:{region.api_port}/#resources/us-east-1/table/shared")
        other.get_by_label("Access key ID").fill(key)
        for typed, shown in [("wrong", "This key was refused"), (secret, "Partition key")]:
            other.get_by_label("Secret access key").fill(typed)
            other.keyboard.press("Enter")
            expect(other.get_by_role("main")).to_contain_text(shown)
        assert key in str(sent) and secret not in str(sent)
        denied(dynamodb(region, key=key, secret=secret).delete_table, TableName="shared")
        go(page, "Audit log")
        expect(page.get_by_role("row").filter(has_text="DeleteTable").first).to_contain_text(
            re.compile("analyst.*not authorized")
        )
        go(page, "Users and keys", "analyst")
        task(page, "Write a policy…", {"Name": "extra"})
        task(page, "Remove: ReadOnlyAccess")
        expect(other.locator("main")).to_contain_text("dynamodb:DescribeTable")
        task(page, f"Deactivate: {key}")
        expect(other.get_by_role("button", name="Sign in")).to_be_visible()


def code_of(page, kind, name, language):
    begin_create(page, kind)
    fill(page, {"Name": name, **({"Password": PASSWORD} if "DB " in kind else {})})
    page.get_by_text("The same as code").click()
    code = snippet(page.get_by_role("dialog"), language)
    page.keyboard.press("Escape")
    assert PASSWORD not in code
    return code


@needs_fuse
@pytest.mark.parametrize("kind", KINDS)
def test_each_kind_comes_from_its_aws_command_and_has_all_its_pages(page, region, kind):
    name = f"coded{KINDS.index(kind)}"
    wait = partial(region.run, "wait", within=300)
    shell(region, code_of(page, kind, name, "aws command"), PASSWORD=PASSWORD)
    wait()
    go(page, name)
    expect(page.locator(".badge").first).to_have_text(re.compile("available|ACTIVE"))
    titles = page.locator(".tabs a").all_inner_texts()
    for title in titles:
        go(page, title)
        expect(page.locator(".tabs [aria-current]")).to_have_text(title)
        expect(page.get_by_text("Loading…")).to_have_count(0)
        assert not any(page.get_by_role("alert").all_inner_texts()), title
        assert not re.search(r"undefined|NaN|\[object", page.get_by_role("main").inner_text()), title
    if "Backups" in titles:
        go(page, "Backups")
        task(page, f"Take a snapshot: {name}", {"Name": f"of-{name}"})
        expect(page.get_by_role("row").filter(has_text=f"of-{name}")).to_contain_text("available", ignore_case=True)
        task(page, f"Restore: of-{name}")
        expect(page.get_by_role("heading", name=f"{name}-restored")).to_be_visible()
        wait()
        expect(page.locator(".badge").first).to_have_text(re.compile("available|ACTIVE"))
        delete(page, f"{name}-restored")
    delete(page, name)


def test_terraform_takes_the_code_of_each_form(page, region, tmp_path):
    terraform = terraform_in(tmp_path, region, 240)
    root = region.run("env", "--terraform").stdout
    for number, kind in enumerate(KINDS):
        code = code_of(page, kind, f"planned{number}", "Terraform")
        (tmp_path / f"m{number}").mkdir()
        (tmp_path / f"m{number}/main.tf").write_text(code)
        password = f'password = "{PASSWORD}"' if "var.password" in code else ""
        root += f'module "m{number}" {{\nsource = "./m{number}"\n{password}\n}}\n'
    (tmp_path / "main.tf").write_text(root)
    terraform("init")
    assert "9 to add" in terraform("plan")


def test_a_link_keeps_its_resource_when_a_row_appears_above_it(page, region):
    make_table(dynamodb(region), "below")
    page.get_by_role("link", name="below", exact=True).focus()
    make_table(dynamodb(region), "above")
    expect(page.get_by_role("link", name="above", exact=True)).to_be_visible()
    page.keyboard.press("Enter")
    assert page.locator("h2.name").text_content() == "below"


def test_the_page_holds_still_during_a_click(page, region):
    make_table(dynamodb(region), "pressed")
    page.get_by_role("link", name="pressed", exact=True).hover()
    page.mouse.down()
    page.evaluate("""() => new Promise((drawn) => {
        addEventListener("hashchange", () => requestAnimationFrame(drawn));
        location.hash = "alarms";
    })""")
    page.mouse.up()
    expect(page.get_by_role("heading", name="pressed")).to_be_visible()


@pytest.mark.parametrize("count", [12, 500])
def test_the_list_filters_and_sorts(page, region, count):
    tables = client(region, "dynamodb")
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(partial(make_table, tables), (f"of{count}-{number}" for number in range(count))))
    page.get_by_label("Filter").fill(f"of{count}- dynamodb")
    expect(panel(page, "Resources")).to_contain_text(f"{count} of")
    began = time.monotonic()
    for head, first in [("Name", 0), ("Name ↑", count - 1)]:
        press(page, head)
        expect(page.get_by_role("cell").first).to_have_text(f"of{count}-{first}")
    print(f"two sorts of {count}: {time.monotonic() - began:.2f} s")


def test_a_proxy_shows_its_target_and_is_changed_and_deleted(page, region, rds):
    rds.ask_create("behind")
    proxy = Proxy("pooler", Database(region, rds.wait_available("behind"))).wait_available()
    expect(page.get_by_role("row").filter(has_text="pooler")).to_contain_text("RDS: DB proxy")
    go(page, "Topology")
    expect(page.get_by_role("main")).to_contain_text("behind")
    go(page, "Resources", "pooler")
    expect(panel(page, "Targets").get_by_role("row", name="behind Writer AVAILABLE")).to_be_visible()
    expect(panel(page, "Connect")).to_contain_text(proxy.described["Endpoint"])
    expect(panel(page, "Settings").get_by_text(proxy.secret, exact=True)).to_be_visible()
    go(page, "Monitoring")
    expect(panel(page, "Client connections per gateway")).to_be_visible()
    go(page, "Change")
    task(page, "Change the pool: pooler", {"Connection borrow timeout in seconds": "7"})
    (group,) = rds.api.describe_db_proxy_target_groups(DBProxyName="pooler")["TargetGroups"]
    assert group["ConnectionPoolConfig"]["ConnectionBorrowTimeout"] == 7
    delete(page, "pooler")
    assert rds.api.describe_db_proxies()["DBProxies"] == []
    rds.delete("behind")


def test_a_deployment_shows_its_sides_and_is_switched_over_and_deleted(page, rds):
    source = rds.create("stock", Engine="mariadb")["DBInstanceArn"]
    made = rds.api.create_blue_green_deployment(
        BlueGreenDeploymentName="bigger", Source=source, TargetDBInstanceClass="db.t3.small"
    )
    settled(rds.api, deployment_in(made), "AVAILABLE")
    expect(page.get_by_role("row").filter(has_text="bigger")).to_contain_text("RDS: blue/green deployment")
    go(page, "bigger")
    expect(panel(page, "Members").get_by_role("row", name="stock stock-green-")).to_be_visible()
    go(page, "Change")
    task(page, "Set a tag…", {"Key": "team", "Value": "shop"})
    task(page, "Switch over: bigger")
    found = settled(rds.api, deployment_in(made), "SWITCHOVER_COMPLETED")
    assert found["TagList"] == [{"Key": "team", "Value": "shop"}]
    assert rds.describe("stock")["DBInstanceClass"] == "db.t3.small"
    expect(page.get_by_role("button", name="Switch over")).to_have_count(0)
    delete(page, "bigger")
    for name in ("stock", "stock-old1"):
        rds.wait_available(name)
        rds.delete(name)


@needs_fuse
def test_a_global_cluster_shows_its_members_and_is_switched_over(browser, make_region):
    both = make_region(["us-east-1", "eu-west-1"])
    both.start()
    clusters = Clusters(both)
    source = clusters.create("east")["DBClusterArn"]
    clusters.api.create_global_cluster(GlobalClusterIdentifier="world", SourceDBClusterIdentifier=source)
    west = add_secondary(both, "eu-west-1", "world", "west")
    with tab(browser, **LAPTOP) as page:
        page.goto(link(both))
        go(page, "Resources", "world")
        expect(panel(page, "Members").get_by_role("row", name="west eu-west-1 Secondary")).to_be_visible()
        go(page, "Change")
        task(page, "Switch over: world", {"New primary": "eu-west-1"})
        wait_primary(clusters.api, "world", west)
        go(page, "Overview")
        expect(panel(page, "Members").get_by_role("row", name="west eu-west-1 Primary")).to_be_visible()
        go(page, "west")
        expect(page.get_by_role("main")).to_contain_text("Aurora: DB cluster · eu-west-1")


def test_a_copy_is_scrubbed_rebuilt_and_opened(page, region):
    rds = Rds(region)
    Database(region, rds.create("ledger", MultiAZ=True)).ask("create table t as select 7 n")
    (standby,) = (row["node"] for row in region.json("copies", "ledger") if row["role"] == "standby")
    go(page, "Resources", "ledger", "Copies")
    press(page, "Scrub")
    expect(page.get_by_role("dialog").get_by_text("intact: ")).to_have_count(2)
    page.keyboard.press("Escape")
    press(page, f"Go on from this copy: {standby}")
    expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("Use a failover")
    page.keyboard.press("Escape")
    task(page, f"Rebuild: {standby}")
    (copy,) = until(lambda: [row for row in region.json("copies", "ledger") if row["id"]], 90, "it is retired")
    task(page, f"Open: {copy['id']}")
    assert Database(region, rds.wait_available("ledger-retired")).one("select n from t") == 7
    for name in ("ledger", "ledger-retired"):
        rds.delete(name)
