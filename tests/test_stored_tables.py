"""What earlier versions stored of streams, backups and global tables opens whole, and what has grown too old in it goes.

`stored/tables-2` is the data folder of a region that was stopped more than 35 days ago. Its table `kept` has a stream, and
point-in-time recovery with two bases. It got the item `a`, a backup, then `b` and `c`. A deleted table has left a system backup.

`stored/tables-3` has three regions, with the link between us-east-1 and eu-west-1 cut. Writes of `eventual` wait on both sides of it, and
a write of `strong` has not reached eu-west-1.
"""

from pathlib import Path

import pytest
from harness.dynamodb import dynamodb, eventually, items_of, wait_active
from harness.files import files_below
from harness.global_tables import EU, REGIONS, US, all_hold, change_replica, values
from harness.poll import until
from harness.streams import StreamReader

pytestmark = [
    pytest.mark.always("stored data opens", only="today"),
    pytest.mark.rotates("opens the same data a year later"),
]

CENTURY_MS = 100 * 365 * 86_400_000


# The other fixtures open only with the engines of Debian 12.
@pytest.mark.smoke("stored data opens", only="today")
def test_streams_and_backups_are_there_and_old_ones_go(open_stored):
    region = open_stored(Path(__file__).parent / "stored/tables-2.tar.zst", names=[US, EU], dynamodb_stream_retention_ms=CENTURY_MS)
    archive = region.data / "archive/dynamodb"
    (second_base,) = archive.glob("*/*/base/2")
    assert files_below(second_base.with_name("1")) and len(list(archive.iterdir())) == 2
    region.start()
    api = dynamodb(region)
    records = StreamReader(region, wait_active(api, "kept")["LatestStreamArn"]).read()
    assert [record["dynamodb"]["NewImage"]["pk"]["S"] for record in records] == list("abc")
    until(lambda: not files_below(second_base.with_name("1")), 60, "the first base is removed")
    eventually(lambda: sum(bool(files_below(table)) for table in archive.iterdir()), 1, "tables with backups")
    (backup,) = api.list_backups(BackupType="ALL")["BackupSummaries"]
    api.restore_table_from_backup(TargetTableName="early", BackupArn=backup["BackupArn"])
    api.restore_table_to_point_in_time(SourceTableName="kept", TargetTableName="late", UseLatestRestorableTime=True)
    for name, keys in (("early", "a"), ("late", "abc")):
        wait_active(api, name)
        assert items_of(api, name).keys() == set(keys)
    change_replica(api, "kept", "Create", EU)
    assert items_of(dynamodb(region, name=EU), "kept") == items_of(api, "kept")


def test_global_tables_go_on_where_they_were(open_stored):
    region = open_stored(Path(__file__).parent / "stored/tables-3.tar.zst", names=REGIONS)
    region.start()
    us, eu = dynamodb(region), dynamodb(region, name=EU)
    all_hold([eu], "strong", {"k": "chosen"})
    assert values(us, "eventual") == {"both": "older", "deleted": "older", "us": "only"}
    region.run("link", "restore", US, EU)
    all_hold([us, eu], "eventual", {"both": "newer", "us": "only"})
