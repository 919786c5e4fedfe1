"""The console's pages for items, table settings and SQL."""

import csv
import os
import re
import subprocess

import pytest
from playwright.sync_api import expect

from harness import faults
from harness.access import User, allow
from harness.aws import PASSWORD, Rds
from harness.browser import chromium, link, tab
from harness.console import go, panel, press, snippet, task
from harness.dynamodb import dynamodb, items_of, make_table, put, wait_active

pytestmark = [pytest.mark.timeout(600), pytest.mark.rotates("drives a browser")]


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region(scaling_minute_s=1)
    region.start()
    return region


@pytest.fixture(scope="module")
def browser(region):
    with chromium() as browser:
        yield browser


@pytest.fixture
def page(browser, region):
    with tab(browser) as page:
        page.goto(link(region))
        yield page


def shows(page, text):
    expect(page.get_by_role("main").get_by_text(text, exact=True)).to_be_visible()


def test_items_are_filtered_paged_and_exported_as_text(page, region):
    api = dynamodb(region)
    make_table(api, "wide")
    risky = {"=head": "=1+1", "at": "@SUM(A1)", "zip": "007", "words": 'a,"b"\n한'}
    for number in range(70):
        put(api, "wide", f"k{number}", odd=str(number % 2), **risky, **{f"column{it}": "x" for it in range(15)})
    go(page, "Resources", "wide", "Items")
    expect(page.get_by_role("columnheader")).to_have_count(21)
    press(page, "Add a filter")
    page.get_by_label("Attribute", exact=True).fill("odd")
    page.get_by_label("Value", exact=True).fill("1")
    press(page, "Search")
    page.reload()
    press(page, "Next page")
    shows(page, "Scan: 10 items · page 2")
    press(page, "Previous page")
    shows(page, "Scan: 25 items · page 1")
    with page.expect_download() as download:
        press(page, "Export as CSV")
    with download.value.path().open(encoding="utf-8-sig", newline="") as file:
        rows = list(csv.DictReader(file))
    assert sorted(row["pk"] for row in rows) == sorted(f"k{number}" for number in range(1, 70, 2))
    assert [rows[0][name] for name in ("'=head", "at", "zip", "words")] == [
        "'=1+1",
        "'@SUM(A1)",
        "'007",
        risky["words"],
    ]
    go(page, "PartiQL")
    for statement, text in [
        ("update wide set odd = 'rare' where pk = 'k3'", "The statement has run."),
        ("select pk from wide where odd = 'rare'", "k3"),
    ]:
        page.get_by_label("Statement").fill(statement)
        press(page, "Run")
        shows(page, text)


def test_plain_json_keeps_the_types_and_digits_of_an_item(page, region):
    api = dynamodb(region)
    make_table(api, "typed")
    inner = {
        "n": {"N": "9" * 38},
        "b": {"B": b"\0"},
        "ns": {"NS": ["1"]},
        "__proto__": {"S": '1"2\\'},
        "v": {"S": "old"},
    }
    item = {"pk": {"S": "a"}, "m": {"M": inner}, "l": {"L": [{"NULL": True}, {"BOOL": False}]}}
    api.put_item(TableName="typed", Item=item)
    go(page, "Resources", "typed", "Items")
    shows(page, "[null, false]")
    press(page, "Edit a")
    page.get_by_label("Plain JSON").check()
    text = page.get_by_role("dialog").get_by_role("textbox")
    text.fill(text.input_value().replace('"v": "old"', '"v": -1.5'))
    press(page, "Save")
    expect(page.get_by_role("table")).to_contain_text("-1.5")
    inner["v"] = {"N": "-1.5"}
    assert items_of(api, "typed") == {"a": item}


def test_a_table_gets_an_index_ttl_a_stream_and_shows_its_hot_key(page, region):
    api = dynamodb(region)
    make_table(api, "games")
    for number in range(8):
        values = {"pk": {"S": str(number)}, "cup": {"S": "c"}, "round": {"S": "r"}}
        api.put_item(TableName="games", Item=values | {"year": {"N": str(number % 2)}, "score": {"N": str(number)}})
    go(page, "Resources", "games")
    task(
        page, "Create an index: games", {"Name": "by-cup", "Partition key": "cup, year:N", "Sort key": "round, score:N"}
    )
    wait_active(api, "games")
    task(page, "Enable the stream: games")
    task(page, "Enable TTL: games", {"Attribute": "until", "Type games to confirm": "games"})
    task(page, "Set retention…")
    for title in ("TTL", "Stream", "Point-in-time recovery"):
        expect(panel(page, title)).to_contain_text("ENABLED")
    go(page, "by-cup")
    for name, value in {"cup": "c", "year": "1", "round": "r", "score": "2"}.items():
        page.get_by_label(f"key: {name}").fill(value)
    page.get_by_label("Condition").select_option(">")
    press(page, "Search")
    shows(page, "Query: 3 items")
    go(page, "Performance")
    task(page, "Enable Contributor Insights: games")
    for key in ["a", "b", *["<b>hot"] * 8]:
        put(api, "games", key)
    expect(page.get_by_role("row").nth(1).get_by_role("cell")).to_have_text(["<b>hot", "24", "80"])
    go(page, "Overview")
    task(page, "Delete: by-cup", {"Type by-cup to confirm": "by-cup"})
    expect(panel(page, "Indexes")).to_contain_text("There are none.")


@pytest.mark.parametrize("engine", ["postgres", "mariadb"])
def test_an_instance_answers_the_queries_of_a_key_that_may_run_them(browser, region, engine):
    described = Rds(region).create(engine, Engine=engine)
    reads = allow("quorate:ViewConsole rds:Describe*")
    user = User(region, reads, allow("quorate:RunQuery", described["DBInstanceArn"] + "-other"))
    with tab(browser) as page:

        def run(password, expected):
            page.get_by_label("SQL").fill("select 6 * 7 as answer")
            page.get_by_label("Password").fill(password)
            press(page, "Run")
            expect(panel(page, "Query")).to_contain_text(expected)

        page.goto(link(region, "--key", user.key))
        go(page, "Resources", engine, "Query")
        run(PASSWORD, "not authorized")
        user.may(reads, allow("quorate:RunQuery", described["DBInstanceArn"]))
        run("wrong", re.compile("authentication failed|Access denied"))
        run(PASSWORD, "answer42")
        go(page, "Connect")
        line = snippet(page, "On the gateway's host")
    script = f'quorate() {{ {region.binary} "$@"; }}; echo "select 6 * 7;" | {line}'
    pasted = subprocess.run(
        ["sh", "-c", script],
        capture_output=True,
        text=True,
        check=False,
        timeout=60,
        env={"PATH": os.environ["PATH"], "PGPASSWORD": PASSWORD, "MYSQL_PWD": PASSWORD},
    )
    assert "42" in pasted.stdout, pasted.stderr


def test_a_read_only_key_sees_no_button_that_changes_anything(browser, region):
    make_table(dynamodb(region), "shared")
    put(dynamodb(region), "shared", "a")
    user = User(region)
    user.iam.attach_user_policy(UserName=user.name, PolicyArn="arn:aws:iam::aws:policy/ReadOnlyAccess")
    with tab(browser) as page:
        page.goto(link(region, "--key", user.key))
        go(page, "Resources", "shared")
        for name, text in {
            "Overview": "DISABLED",
            "Backups": "Snapshots",
            "Change": "Tags",
            "Performance": "hottest",
            "Items": "View",
            "Topology": "shared",
        }.items():
            go(page, name)
            expect(page.get_by_role("main")).to_contain_text(text)
            with page.expect_response("**/api/allowed"):
                page.clock.set_fixed_time(page.evaluate("Date.now()") / 1000 + 11)
            page.evaluate("new Promise(requestAnimationFrame)")
            assert not re.findall(
                r"\w+…|Create|New|Edit|Kill|drill", str(page.get_by_role("button").all_inner_texts())
            ), name


def test_the_pages_of_empty_resources_answer_while_a_zone_is_dead(page, region):
    make_table(dynamodb(region), "empty")
    Rds(region).create("idle", MultiAZ=True, EnablePerformanceInsights=True)
    zone, _ = faults.wait_in_sync(region, "idle")
    region.zone("kill", zone)
    pages = {
        "empty": {"Overview": "DISABLED", "Items": "Scan: 0 items", "PartiQL": "Run", "Performance": "hottest"},
        "idle": {"Query": "Password", "Performance": "Nothing stands out."},
    }
    for name, tabs in pages.items():
        go(page, "Resources", name)
        for title, text in tabs.items():
            go(page, title)
            expect(page.get_by_role("main")).to_contain_text(re.compile(f"do not answer.*{text}", re.DOTALL))
    go(page, "Resources")
    region.zone("start", zone)
