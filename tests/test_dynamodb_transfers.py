"""Exports of tables to a bucket, and imports from it."""

import base64
import gzip
import hashlib
import json
import subprocess

import pytest
from harness.aws import error_of
from harness.dynamodb import (
    definitions,
    dynamodb,
    index,
    items_of,
    keys,
    make_table,
    moment,
    put,
    set_recovery,
    wait_active,
    wait_gone,
)
from harness.poll import until

pytestmark = pytest.mark.rotates("waits for backups and restores")

RICH = {
    "pk": {"S": 'rich "김밥"\n'},
    "numbers": {"NS": ["-0.5", "1" * 38]},
    "nested": {"M": {"null": {"L": [{"NULL": True}, {"BOOL": False}, {"B": b"\xff\x00"}, {"SS": ["a"]}, {"M": {}}]}}},
}


@pytest.fixture(scope="module")
def api(region):
    return dynamodb(region)


@pytest.fixture(scope="module")
def bucket(region):
    folder = region.data / "archive/buckets/lake"
    folder.mkdir(parents=True)
    return folder


@pytest.fixture(scope="module")
def source(api):
    arn = make_table(api, "source")["TableArn"]
    api.put_item(TableName="source", Item=RICH)
    set_recovery(api, "source")
    for key in "ab":
        put(api, "source", key, note="first")
    return arn


def ended(describe):
    until(lambda: "EndTime" in describe(), 60, "it ends")
    return describe()


def export(api, source, **more):
    begun = api.export_table_to_point_in_time(**{"TableArn": source, "S3Bucket": "lake", **more})["ExportDescription"]
    return ended(lambda: api.describe_export(ExportArn=begun["ExportArn"])["ExportDescription"])


def lines_of(bucket, exported):
    """As a program reads an export: by its manifests, with their checksums."""

    def checked(key, md5=None):
        data = (bucket / key).read_bytes()
        assert hashlib.md5(data).digest() == base64.b64decode(md5 or (bucket / key).with_suffix(".md5").read_text())
        return data

    summary = json.loads(checked(exported["ExportManifest"]))
    files = map(json.loads, checked(summary["manifestFilesS3Key"]).splitlines())
    lines = b"".join(gzip.decompress(checked(one["dataFileS3Key"], one["md5Checksum"])) for one in files).splitlines()
    assert len(lines) == summary["itemCount"] == exported["ItemCount"]
    return lines


def take_in(api, name, prefix, kind="CSV", bucket="lake", table=None, **more):
    plain = {"KeySchema": keys("pk"), "AttributeDefinitions": definitions(pk="S"), "BillingMode": "PAY_PER_REQUEST"}
    begun = api.import_table(
        S3BucketSource={"S3Bucket": bucket, "S3KeyPrefix": prefix},
        InputFormat=kind,
        TableCreationParameters={"TableName": name, **plain, **(table or {})},
        **more,
    )["ImportTableDescription"]
    return ended(lambda: api.describe_import(ImportArn=begun["ImportArn"])["ImportTableDescription"])


@pytest.mark.parametrize("kind", ["DYNAMODB_JSON", "ION"])
@pytest.mark.always("README: exports and imports")
def test_an_export_is_imported_as_it_was(api, bucket, source, kind):
    before, at = items_of(api, "source"), moment()
    put(api, "source", f"after {kind}")
    asked = {"S3Prefix": "out/", "ExportFormat": kind, "ExportTime": at, "ClientToken": kind}
    exported = export(api, source, **asked)
    assert len(lines_of(bucket, exported)) == len(before)
    assert export(api, source, **asked) == exported
    assert error_of(export, api=api, source=source, ClientToken=kind)[0] == "ExportConflictException"
    assert exported["ExportArn"] in [one["ExportArn"] for one in api.list_exports(TableArn=source)["ExportSummaries"]]
    prefix = f"out/AWSDynamoDB/{exported['ExportArn'].split('/')[-1]}/data"
    assert take_in(api, kind, prefix, kind, InputCompressionType="GZIP")["ImportStatus"] == "COMPLETED"
    assert items_of(api, kind) == before


def test_an_incremental_export_has_what_each_item_came_to(api, bucket, source):
    old, since = items_of(api, "source"), moment()
    new = {key: put(api, "source", key, note=note) for key in "acd" for note in ("second", "third")}
    for key in "bd":
        api.delete_item(TableName="source", Key={"pk": {"S": key}})
    window = {"ExportFromTime": since, "ExportToTime": moment()}
    put(api, "source", "c", note="too late")
    exported = export(api, source, ExportType="INCREMENTAL_EXPORT", IncrementalExportSpecification=window)
    lines = [json.loads(line) for line in lines_of(bucket, exported)]
    found = {line["Keys"]["pk"]["S"]: (line.get("OldImage"), line.get("NewImage")) for line in lines}
    assert found == {"a": (old["a"], new["a"]), "b": (old["b"], None), "c": (None, new["c"])}
    assert 0 <= int(lines[0]["Metadata"]["WriteTimestampMicros"]["N"]) / 1e6 - since.timestamp() < 60


def test_a_spreadsheet_is_imported_and_its_bad_rows_are_named(api, bucket):
    rows = '\ufeffPK;Price;Note\r\ntea;3.5;"two\r\nlines"\r\n;1;no key\r\ncake;dear;\r\nwater;;\r\n'
    subprocess.run(["zstd", "-qo", bucket / "menu 2026.csv.zst"], input=rows.encode(), check=True)
    table = {
        "AttributeDefinitions": definitions(pk="S", price="N"),
        "GlobalSecondaryIndexes": [index("by-price", "price")],
    }
    options = {"InputCompressionType": "ZSTD", "InputFormatOptions": {"Csv": {"Delimiter": ";"}}}
    done = take_in(api, "menu", "menu", table=table, **options)
    assert (done["FailureCode"], done["ImportedItemCount"], done["ErrorCount"]) == ("ItemValidationError", 2, 2)
    log = f"AWSDynamoDB/import-logs/{done['ImportArn'].split('/')[-1]}.json"
    assert log in done["FailureMessage"]
    assert sorted(json.loads(line)["line"] for line in (bucket / log).read_text().splitlines()) == [4, 5]
    wait_active(api, "menu")
    tea = {"pk": {"S": "tea"}, "price": {"N": "3.5"}, "Note": {"S": "two\r\nlines"}}
    assert items_of(api, "menu") == {"tea": tea, "water": {"pk": {"S": "water"}}}


def test_an_import_of_nothing_leaves_an_empty_table(api, bucket):
    (bucket / "blank.csv").write_text("")
    for name in ("blank", "unmatched"):
        done = take_in(api, name, name)
        assert (done["ImportStatus"], done["ProcessedItemCount"], items_of(api, name)) == ("COMPLETED", 0, {})


def test_an_open_quote_costs_one_row(api, bucket):
    (bucket / "songs.csv").write_text('pk,title\n0,"Heroes\n' + "".join(f"{n},song\n" for n in range(1, 1000)))
    done = take_in(api, "songs", "songs")
    assert (done["ImportStatus"], done["ErrorCount"], len(items_of(api, "songs"))) == ("FAILED", 1, 999)


def test_a_place_that_is_not_there_leaves_nothing(api, bucket, source):
    assert export(api, source, S3Bucket="absent")["FailureCode"] == "S3NoSuchBucket"
    assert export(api, source, S3Prefix="../outside")["ExportStatus"] == "FAILED"
    assert list(bucket.parent.iterdir()) == [bucket]
    assert take_in(api, "never", "nothing", bucket="absent")["FailureCode"] == "S3NoSuchBucket"
    wait_gone(api, "never")
    assert error_of(take_in, api=api, name="never", prefix="", bucket="..")[0] == "ValidationException"
    assert error_of(take_in, api=api, name="source", prefix="")[0] == "ResourceInUseException"
    first = api.list_imports(PageSize=1)
    rest = api.list_imports(NextToken=first["NextToken"])
    assert first["ImportSummaryList"] + rest["ImportSummaryList"] == api.list_imports()["ImportSummaryList"]
