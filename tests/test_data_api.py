"""The Data API on both kinds of Aurora: types, limits, transactions, and the death of a writer or a gateway."""

import json
import os
import random
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import disasters
from harness.aurora import Clusters
from harness.aws import MASTER, PASSWORD, client, error_of
from harness.mysql import MysqlClusters, OwnMysqlClusters
from harness.poll import until

pytestmark = [
    pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="needs /dev/fuse"),
    pytest.mark.rotates("details of clusters, beyond the main path"),
]

KINDS = {bool: "booleanValue", int: "longValue", float: "doubleValue", str: "stringValue", bytes: "blobValue"}


def field(value):
    return {"isNull": True} if value is None else {KINDS[type(value)]: value}


def named(**values):
    return [{"name": name, "value": field(value)} for name, value in values.items()]


class Data:
    """A cluster whose master password is in a secret of the user's own."""

    def __init__(self, region, kind, name, sleep):
        self.region, self.clusters, self.name, self.sleep = region, kind(region), name, sleep
        arn = self.clusters.create(name, members=2, EnableHttpEndpoint=True)["DBClusterArn"]
        self.at = {"resourceArn": arn, "secretArn": self.secret(username=MASTER, password=PASSWORD)}
        self.api = client(region, "rds-data", retries={"total_max_attempts": 1}, read_timeout=70)
        self.run("create table marks (n int primary key)")

    def secret(self, **members):
        secrets = client(self.region, "secretsmanager")
        return secrets.create_secret(Name=os.urandom(8).hex(), SecretString=json.dumps(members))["ARN"]

    def run(self, sql, **more):
        return self.api.execute_statement(**self.at | {"sql": sql, "database": "shop"} | more)

    def row(self, sql, **more):
        return self.run(sql, **more)["records"][0]

    def error(self, sql, **more):
        code, _, message = error_of(self.run, sql=sql, **more)
        return f"{code}: {message}"

    def begin(self, mark):
        inside = {"transactionId": self.api.begin_transaction(**self.at, database="shop")["transactionId"]}
        self.run("insert into marks values (:n)", parameters=named(n=mark), **inside)
        return self.at | inside

    def has(self, mark):
        return bool(self.run("select n from marks where n = :n", parameters=named(n=mark))["records"])


@pytest.fixture(scope="module")
def region(make_region):
    region = make_region()
    region.start()
    return region


@pytest.fixture(scope="module")
def postgres(region):
    return Data(region, Clusters, "first", "pg_sleep")


@pytest.fixture(scope="module")
def mysql(region):
    return Data(region, MysqlClusters, "second", "sleep")


@pytest.fixture
def both(postgres, mysql):
    return postgres, mysql


@pytest.fixture(params=[0, 1], ids=["first", "second"])
def data(both, request):
    return both[request.param]


def test_values_come_back_as_they_were_bound(data, postgres):
    blob = "bytea" if data is postgres else "blob"
    data.run(f"create table kinds (a boolean, b bigint, c double precision, d text, e {blob}, f date)")
    values = {
        "a": True,
        "b": -(2**63),
        "c": 0.1 + 0.2,
        "d": "'); drop table marks; -- :a \\ 🙂",
        "e": b"\0\xff",
        "f": None,
    }
    done = data.run("insert into kinds values (:a, :b, :c, :d, :e, :f)", parameters=named(**values))
    assert done["numberOfRecordsUpdated"] == 1 and "records" not in done
    read = data.run("select * from kinds", includeResultMetadata=True)
    assert (read["records"], read["numberOfRecordsUpdated"]) == ([[field(it) for it in values.values()]], 0)
    assert [(it["label"], it["type"]) for it in read["columnMetadata"]] == list(
        zip(values, [-7, -5, 8, 12, -2, 91], strict=True)
    )
    formatted = data.run("select * from kinds", formatRecordsAs="JSON")["formattedRecords"]
    assert json.loads(formatted) == [values | {"e": "AP8="}]
    options = {"decimalReturnType": "DOUBLE_OR_LONG", "longReturnType": "STRING"}
    assert data.row("select 1.50, b from kinds", resultSetOptions=options) == [field(1.5), field(str(values["b"]))]


def test_strings_are_those_that_postgresql_prints(postgres):
    postgres.run("create type mood as enum ('calm')")
    chance = random.Random(1)
    numbers = [f"{chance.randrange(-(10**n), 10**n)}e{chance.randrange(-30, 30)}" for n in range(40)]
    for kind, texts in {
        "numeric": ["0", "0.000", "10000", "NaN", "-Infinity", *numbers],
        "timestamp": ["1969-12-31 23:59:59.25", "9999-12-31 23:59:59.999999", "infinity"],
        "date": ["0001-01-01", "2024-02-29", "-infinity"],
        "time": ["00:00", "12:00:00.001", "24:00"],
        "inet": ["10.0.0.1", "::1/64"],
        "cidr": ["10.0.0.1/32"],
        "uuid": ["00112233-4455-6677-8899-aabbccddeeff"],
        "jsonb": ['{"a": [1]}'],
        "mood": ["calm"],
    }.items():
        sql = f"select v::{kind}, concat(v::{kind}) from unnest(string_to_array(:all, '|')) v"
        ours, theirs = zip(*postgres.run(sql, parameters=named(all="|".join(texts)))["records"], strict=True)
        assert ours == theirs


def test_hints_arrays_and_unsupported_types(postgres):
    hinted = [named(day="2024-02-28")[0] | {"typeHint": "DATE"}]
    arrays = [{"arrayValue": {"longValues": [1, 2]}}, {"arrayValue": {"stringValues": []}}]
    assert postgres.row("select :day + 1, array[1, 2], '{}'::text[]", parameters=hinted) == [
        field("2024-02-29"),
        *arrays,
    ]
    assert "unsupported data type MONEY" in postgres.error("insert into marks values (1) returning 1::money")
    assert postgres.run("insert into marks values (1) returning n")["numberOfRecordsUpdated"] == 1
    assert postgres.error("select array[[1]]").startswith("UnsupportedResultException")
    assert postgres.error("select nothing").endswith("; Position: 8; SQLState: 42703")


def test_generated_keys_times_and_procedures(mysql):
    mysql.run("create table made (id serial, at datetime(3), took time)")
    done = mysql.run("insert into made values (null, '2024-02-29 10:00:00.250', '-100:00:10')")
    assert done["generatedFields"] == [field(1)]
    mysql.run("create procedure listed() begin select at, took from made; select 2; end")
    assert mysql.row("call listed()") == [field("2024-02-29 10:00:00.25"), field("-100:00:10")]
    assert mysql.error("insert into made (id) values (1)").endswith("; Error code: 1062; SQLState: 23000")


def test_a_transaction_is_seen_after_its_commit_and_by_its_secret_only(data):
    kept, undone = data.begin(10), data.begin(11)
    assert not data.has(10)
    assert data.error("select 1", **kept | {"secretArn": data.secret()}).startswith("TransactionNotFound")
    assert data.api.commit_transaction(**kept)["transactionStatus"] == "Transaction Committed"
    data.api.rollback_transaction(**undone)
    assert (data.has(10), data.has(11)) == (True, False)
    assert error_of(data.api.commit_transaction, **undone)[:2] == ("TransactionNotFoundException", 404)


def test_a_transaction_that_lost_a_deadlock_is_not_reported_as_committed(data):
    inside = [data.begin(20), data.begin(21)]

    def cross(own):
        try:
            data.run(f"insert into marks values ({21 - own})", **inside[own])
        except data.api.exceptions.DatabaseErrorException:
            return error_of(data.api.commit_transaction, **inside[own])
        return data.api.commit_transaction(**inside[own])["transactionStatus"]

    with ThreadPoolExecutor() as pool:
        assert list(pool.map(cross, [0, 1])).count("Transaction Committed") == 1


def test_any_error_that_rolls_back_ends_the_transaction_and_no_other_does(mysql):
    mysql.run("insert into marks values (700)")
    inside = mysql.begin(701)
    assert "Duplicate" in mysql.error("insert into marks values (701)", **inside)
    mysql.run("set innodb_snapshot_isolation = on", **inside)
    mysql.run("select * from marks", **inside)
    mysql.run("delete from marks where n = 700")
    assert "1020" in mysql.error("delete from marks where n = 700", **inside)
    assert error_of(mysql.api.commit_transaction, **inside)[0] == "TransactionNotFoundException"


def test_a_batch_is_applied_whole_or_not_at_all(data):
    batch = data.at | {"database": "shop", "sql": "insert into marks values (:n)"}
    sets = [named(n=n) for n in range(1000, 1200)]
    assert error_of(data.api.batch_execute_statement, **batch, parameterSets=sets * 2)[0] == "DatabaseErrorException"
    assert len(data.api.batch_execute_statement(**batch, parameterSets=sets)["updateResults"]) == 200
    assert data.has(1199)
    assert "size limit" in data.error("select repeat('x', 999) from marks a, marks b, marks c, marks d")


def test_a_call_leaves_nothing_in_its_session(data, postgres):
    elsewhere = "set search_path = nowhere" if data is postgres else "use information_schema"
    for mark, sql in enumerate(["begin", "create temporary table marks (n int)", elsewhere], 30):
        data.run(sql)
        data.run(f"insert into marks values ({mark})")
        assert data.clusters.database(data.name).one(f"select count(*) from marks where n = {mark}") == 1


def test_bad_input_is_refused_by_name(data, postgres):
    for words, sql, more in [
        ("ValidationException: Multistatements", "select 1; select 2", {}),
        ("ValidationException: The schema", "select 1", {"schema": "public"}),
        ("65,536", " " * 70_000, {}),
        ("Cannot find parameter: a", "select :a", {}),
        ("need names", "select $1" if data is postgres else "select ?", {}),
        ("arrayValue", "select :a", {"parameters": [{"name": "a", "value": {"arrayValue": {"longValues": []}}}]}),
        ("size limit", "select repeat('x', 1100000)", {}),
        ("size limit", "select " + ", ".join(["repeat('x', 4000000)"] * 6), {}),
        ("DatabaseErrorException", "select 1", {"database": "missing"}),
        ("SQLState: 28", "select 1", {"secretArn": data.secret(username=MASTER, password="wrong")}),
        ("InvalidSecretException", "select 1", {"secretArn": data.secret()}),
        ("SecretsErrorException", "select 1", {"secretArn": "no-such-secret"}),
    ]:
        assert words in data.error(sql, **more)
    data.clusters.api.disable_http_endpoint(ResourceArn=data.at["resourceArn"])
    assert data.error("select 1").startswith("HttpEndpointNotEnabledException")
    data.clusters.api.enable_http_endpoint(ResourceArn=data.at["resourceArn"])


@pytest.mark.timeout(400)
def test_slow_statements_and_idle_transactions_end(both):
    def slow(data, mark, seconds, **more):
        return data.error(f"insert into marks select {mark} from (select {data.sleep}({seconds})) s", **more)

    def play(data):
        idle, busy = data.begin(40), data.begin(43)
        calls = [pool.submit(slow, data, 41, 49), pool.submit(slow, data, 42, 52, continueAfterTimeout=True)]
        assert slow(data, 44, 55, continueAfterTimeout=True, **busy).startswith("StatementTimeout")
        assert "still running a query" in data.error("select 1", **busy)
        assert all(call.result().startswith("StatementTimeout") for call in calls)
        until(lambda: data.has(42), 30, "the continued statement is done")
        assert not data.has(41)
        blocked = (data.api.exceptions.StatementTimeoutException,)
        until(lambda: data.run("insert into marks values (40)"), 200, "the idle lock is free", quiet=blocked)
        assert error_of(data.api.commit_transaction, **idle)[0] == "TransactionNotFoundException"

    with ThreadPoolExecutor(6) as pool:
        list(pool.map(play, both))


def test_a_transaction_ends_with_its_writer_and_with_its_gateway(region, both):
    def check_undone(data, inside, mark):
        insert, away = f"insert into marks values ({mark})", (data.api.exceptions.DatabaseUnavailableException,)
        until(lambda: data.run(insert), 90, "a writer answers", quiet=away)
        assert error_of(data.api.commit_transaction, **inside)[0] in (
            "DatabaseErrorException",
            "TransactionNotFoundException",
        )

    for data in both:
        inside, zone = data.begin(50), data.clusters.zone(data.clusters.writer(data.name))
        region.zone("kill", zone)
        check_undone(data, inside, 50)
        region.zone("start", zone)
        region.run("wait")
    begun = [(data, data.begin(51)) for data in both]
    disasters.cut_power(region)
    region.start()
    for data, inside in begun:
        data.api = client(region, "rds-data")
        check_undone(data, inside, 51)
        assert data.has(50)


def test_wide_rows_and_ranges_come_back(postgres):
    assert postgres.row("select repeat('x', 500000)") == [field("x" * 500_000)]
    for value in ("int4range(1, 5)", "numrange(null, 1.50, '[]')", "int8range(1, 1)", "tstzrange(now(), 'infinity')"):
        decoded, printed = postgres.row(f"select {value}, {value}::text")
        assert decoded == printed


def test_mysql_itself_takes_a_time_for_a_time(region):
    data = Data(region, OwnMysqlClusters, "third", "sleep")
    assert data.row("select cast(:v as time), :v", parameters=named(v="01:02:03")) == [field("01:02:03")] * 2
