"""The console in Chromium: create, watch a failover, read a verdict, and what a user gets wrong."""

import json
import os
import re
import statistics
import time

import pytest
from playwright.sync_api import expect

from harness import dynamodb, faults
from harness.aws import Rds, client
from harness.browser import WAIT_MS, chromium, link, tab
from harness.console import MARKUP, create, delete, go, panel, press, submit, task
from harness.items import make_table
from harness.poll import until

pytestmark = pytest.mark.rotates("drives a browser")

EAST, WEST = "us-east-1", "eu-west-1"


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(names=(EAST, WEST), standby_replace_after_ms=120_000)
    region.start()
    return region


@pytest.fixture(scope="module")
def browser(region):
    with chromium() as browser:
        yield browser


@pytest.fixture
def page(browser, whole):
    with tab(browser) as page:
        page.goto(link(whole))
        expect(page.get_by_role("heading", name=f"{EAST}c")).to_be_visible()
        yield page


def card(page, name, region=EAST):
    return page.get_by_role("region", name=region).get_by_role("article", name=name, exact=True)


def arrow(within, text):
    return within.get_by_role("img", name=re.compile(text))


@pytest.mark.always("README: the console")
def test_an_instance_is_created_and_its_failover_is_seen(page, region):
    create(page, "RDS: DB instance", "orders")
    orders = card(page, "orders")
    expect(orders).to_contain_text("available")
    old, new = faults.wait_in_sync(region, "orders")
    expect(arrow(orders, f"From {old} to {new}: synchronous")).to_be_visible()
    press(page, "Details of orders")
    go(page, "Change")
    task(page, "Add a read replica: orders", {"Name": "copy"})
    go(page, "Topology")
    expect(arrow(orders, f"From {old} .*: asynchronous · lag")).to_be_visible()

    press(page, f"Pause {old}")
    expect(page.get_by_role("group", name=f"Zone {old}")).to_have_class(re.compile("dark"))
    expect(orders.get_by_role("timer")).to_contain_text("no writes for")
    expect(orders.get_by_role("timer")).to_contain_text("without writes")
    # A paused zone is replaced after its lease.
    assert 1 < float(re.search(r"[\d.]+", orders.get_by_role("timer").inner_text()).group()) < 60
    expect(orders.get_by_role("group", name=new, exact=True)).to_contain_text("primary")
    expect(page.get_by_role("status").filter(has_text="orders takes writes again")).to_be_attached()
    press(page, f"Resume {old}")
    expect(arrow(orders, f"From {new} to {old}: synchronous")).to_be_visible()

    Rds(region).wait_available("orders")
    press(page, "Details of orders")
    expect(panel(page, "Settings")).to_contain_text("SecondaryAvailabilityZone")
    go(page, "Change")
    task(page, "Fail over: orders")
    go(page, "Topology")
    expect(arrow(orders, f"From {old} to {new}: synchronous")).to_be_visible()

    page.get_by_role("link", name="Logs").click()
    page.get_by_label("Node or resource").select_option("orders")
    expect(page.get_by_role("main")).to_contain_text("ready to accept connections")
    page.get_by_role("link", name="Events").click()
    expect(page.get_by_role("table")).to_contain_text("failover")
    page.get_by_role("link", name="Metrics").click()
    storage = page.get_by_role("region", name="Free storage")
    expect(storage.get_by_role("img")).to_be_visible()
    expect(storage).to_contain_text(re.compile(r"orders .*GiB"))
    delete(page, "copy")
    delete(page, "orders")
    assert Rds(region).api.describe_db_instances()["DBInstances"] == []


def test_a_drill_is_started_and_its_verdict_is_read(page):
    press(page, "Start drill")
    drills = page.get_by_role("region", name="Drills")
    expect(drills).to_contain_text("The drill is running")
    press(page, "Start drill")
    expect(page.get_by_role("alert").first).to_contain_text("wait for its verdict")
    expect(drills.get_by_role("status")).to_have_text("Kept: the promise held.", timeout=3 * WAIT_MS)
    expect(drills).to_contain_text(re.compile(r"lost +0\n"))


def test_caches_show_sentinels_and_the_ring(page):
    create(page, "ElastiCache: Redis or Valkey", "carts")
    create(page, "ElastiCache: Memcached", "pages")
    carts, pages = card(page, "carts"), card(page, "pages")
    expect(arrow(carts, "asynchronous")).to_have_count(2)
    expect(carts.get_by_text("Sentinel")).to_have_count(3)
    expect(pages).to_contain_text("3 of 3 nodes answer")
    press(page, f"Kill {EAST}c")
    expect(pages).to_contain_text("2 of 3 nodes answer")
    press(page, f"Start {EAST}c")
    expect(pages).to_contain_text("3 of 3 nodes answer")
    delete(page, "carts")
    delete(page, "pages")


@pytest.mark.skipif(not os.access("/dev/fuse", os.R_OK | os.W_OK), reason="needs /dev/fuse")
def test_a_cluster_shows_its_six_segments_and_its_log(page, region):
    create(page, "Aurora: DB cluster", "shop")
    shop = card(page, "shop")
    expect(shop.get_by_role("progressbar")).to_have_count(6)
    region.run("wait", within=200)
    expect(arrow(shop, "reads the log")).to_be_visible()
    expect(shop).to_contain_text(re.compile(r"Log acknowledged up to LSN [\d,]+"))
    expect(shop).to_contain_text("6 of 6 segments healthy")
    region.zone("kill", f"{EAST}c")
    expect(shop).to_contain_text("4 of 6 segments healthy")
    region.zone("start", f"{EAST}c")
    region.run("wait", within=200)
    delete(page, "shop")


def test_items_are_queried_and_edited_and_stay_text(page, region):
    create(page, "DynamoDB: table", "notes", {"Sort key": "day"})
    expect(arrow(card(page, "notes"), "Raft")).to_have_count(2)
    expect(card(page, "notes")).to_contain_text("ACTIVE")
    items = client(region, "dynamodb")
    for day in range(30):
        items.put_item(
            TableName="notes", Item={"id": {"S": MARKUP}, "day": {"S": f"{day:02}"}, MARKUP: {"N": "9" * 38}}
        )
    press(page, "Items of notes")
    expect(page.get_by_role("cell", name=MARKUP, exact=True)).to_have_count(25)
    press(page, "Next page")
    expect(page.get_by_role("cell", name=MARKUP, exact=True)).to_have_count(5)
    page.get_by_label("Partition key").fill(MARKUP)
    page.get_by_label("Sort key").fill("07")
    page.get_by_label("Condition").select_option("between")
    page.get_by_label("Up to").fill("09")
    press(page, "Search")
    expect(page.get_by_text("Query: 3 items")).to_be_visible()
    page.get_by_label("Condition").select_option("=")
    press(page, "Search")
    expect(page.get_by_text("Query: 1 item")).to_be_visible()
    press(page, f"Edit {MARKUP} 07")
    editor = page.get_by_role("dialog", name="Edit item")
    item = json.loads(editor.get_by_role("textbox").input_value())
    for wrong, said in [("{", "JSON"), (json.dumps({**item, "day": {"S": "08"}}), "ConditionalCheckFailed")]:
        editor.get_by_role("textbox").fill(wrong)
        press(editor, "Save")
        expect(editor.get_by_role("alert")).to_contain_text(said)
    item["done"] = {"BOOL": True}
    editor.get_by_role("textbox").fill(json.dumps(item))
    press(editor, "Save")
    expect(page.get_by_role("columnheader", name="done")).to_be_visible()
    key = {"id": {"S": MARKUP}, "day": {"S": "07"}}
    assert items.get_item(TableName="notes", Key=key, ConsistentRead=True)["Item"] == item
    assert item[MARKUP] == {"N": "9" * 38}
    assert page.title() == "Quorate" and page.locator("img").count() == 0


def test_no_form_overwrites_what_changed_since_it_was_loaded(page, region):
    items, key = client(region, "dynamodb"), {"TableName": "plans", "Key": {"pk": {"S": "ann"}}}

    def capacity(reads):
        return {"ProvisionedThroughput": {"ReadCapacityUnits": reads, "WriteCapacityUnits": 50}}

    def write(name, text):
        items.update_item(**key, AttributeUpdates={name: {"Value": {"S": text}}})

    def read():
        return {name: value["S"] for name, value in items.get_item(**key, ConsistentRead=True)["Item"].items()}

    dynamodb.make_table(items, "plans", BillingMode="PROVISIONED", **capacity(50))
    write("plan", "basic")
    press(page, "Items of plans")
    editor = page.get_by_role("dialog", name="Edit item")

    def edit(old, new, meanwhile):
        press(page, "Edit ann")
        text = editor.get_by_role("textbox").input_value()
        write(meanwhile, "theirs")
        editor.get_by_role("textbox").fill(text.replace(old, new))
        press(editor, "Save")

    edit("basic", "gold", meanwhile="note")
    expect(page.get_by_role("cell", name="gold")).to_be_visible()
    assert read() == {"pk": "ann", "plan": "gold", "note": "theirs"}
    edit("gold", "lead", meanwhile="plan")
    expect(editor.get_by_role("alert")).to_contain_text("has changed")
    press(editor, "Close")
    press(page, "Edit ann")
    press(editor, "Delete item")
    assert read()["plan"] == "theirs"
    press(page.get_by_role("dialog", name="Delete item"), "Delete")
    expect(page.get_by_text("Scan: 0 items")).to_be_visible()

    go(page, "Resources", "plans", "Change")
    press(page, "Set capacity: plans")
    items.update_table(TableName="plans", **capacity(90))
    assert "has changed" in submit(page, {})


def test_the_link_of_a_global_table_is_cut_delayed_and_restored(page, region):
    items = client(region, "dynamodb")
    make_table(items, "scores")
    go(page, "Resources", "scores", "Change")
    task(page, "Add a replica: scores")
    go(page, "Topology")
    expect(card(page, "scores", WEST)).to_contain_text("ACTIVE")
    way = page.get_by_role("group", name=f"{WEST} ↔ {EAST}")
    press(way, "Cut")
    expect(way.get_by_text("cut", exact=True)).to_be_visible()
    assert {row["state"] for row in region.json("link", "list")} == {"cut"}
    items.put_item(TableName="scores", Item={"id": {"S": "a"}})
    expect(way).to_contain_text(f"scores: {EAST} → {WEST} · 1 writes wait")
    press(way, "Restore")
    expect(way).to_contain_text(f"scores: {EAST} → {WEST} · 0 writes wait")
    press(way, "Delay")
    expect(way).to_contain_text("delayed by 200 ms")
    press(way, "Restore")
    expect(way).to_contain_text("open")


@pytest.mark.alone
def test_a_change_is_drawn_within_300_ms(page, region):
    """From the return of a command to the changed page, by a clock that both share."""
    seen = """(dark) => new Promise((resolve) => {
        const zone = document.querySelector('[aria-label="Zone eu-west-1c"]');
        const look = () => zone.matches(".dark") === dark && resolve(Date.now());
        new MutationObserver(look).observe(zone, {attributes: true});
    })"""
    delays = []
    for verb in ["pause", "resume"] * 5:
        page.evaluate(f"(dark) => {{ window.seen = ({seen})(dark); }}", verb == "pause")
        region.zone(verb, f"{WEST}c")
        done = time.time() * 1000
        delays.append(page.evaluate("window.seen") - done)
    print("delays in ms:", sorted(round(delay) for delay in delays))
    assert statistics.median(delays) < 300, delays


def test_a_resource_that_has_just_gone_gives_the_services_sentence(page, region):
    items = client(region, "dynamodb")
    make_table(items, "brief")
    press(page, "Details of brief")
    press(page, "Delete: brief")
    assert "Nothing was deleted" in submit(page, {"Type brief to confirm": "other"})
    items.delete_table(TableName="brief")
    until(lambda: "brief" not in items.list_tables()["TableNames"], 30, "the table is gone")
    assert "not found" in submit(page, {"Type brief to confirm": "brief"})


def test_a_link_works_once_and_a_page_without_a_session_says_what_to_run(browser, region):
    once = link(region)
    with tab(browser) as first, tab(browser) as second:
        first.goto(once)
        expect(first.get_by_role("heading", name=EAST, exact=True)).to_be_visible()
        assert "ticket" not in first.url
        second.goto(once)
        expect(second.get_by_role("main")).to_contain_text("expired or was used already. Run quorate console")
        first.reload()
        press(first, "Sign out")
        expect(first.get_by_role("main")).to_contain_text("no session")
        assert EAST not in first.content()
        first.goto(link(region))
        expect(first.get_by_role("heading", name=EAST, exact=True)).to_be_visible()


def test_the_keyboard_alone_kills_and_starts_a_zone_in_korean_and_in_the_dark(browser, whole):
    with tab(browser, locale="ko-KR", color_scheme="dark") as page:
        page.goto(link(whole))
        kill = page.get_by_role("button", name=f"강제 종료 {EAST}a")
        expect(kill).to_be_visible()
        assert page.locator("html").get_attribute("lang") == "ko"
        for _ in range(20):
            page.keyboard.press("Tab")
            if kill.evaluate("(button) => button === document.activeElement"):
                break
        page.keyboard.press("Enter")
        # The focus outlives the redrawing.
        expect(page.get_by_role("button", name=f"시작 {EAST}a")).to_be_focused()
        page.keyboard.press("Enter")
        expect(kill).to_be_focused()
        expect(page.locator("html")).to_have_css("background-color", "rgb(15, 19, 24)")
        press(page, "밝게")
        expect(page.locator("html")).to_have_css("background-color", "rgb(246, 247, 249)")
        press(page, "English")
        expect(page.get_by_role("button", name="Create")).to_be_visible()


def test_a_region_without_a_quorum_says_so_and_is_started_from_the_page(page):
    for zone in "ab":
        press(page, f"Kill {WEST}{zone}")
    west = page.get_by_role("region", name=WEST)
    expect(west).to_contain_text("no quorum")
    go(page, "Resources")
    expect(page.get_by_role("main")).to_contain_text("may be out of date")
    go(page, "Topology")
    press(page, f"Start {WEST}a")
    expect(west).not_to_contain_text("no quorum")
