"""Each alert fires on its trouble and on no other, and Prometheus reads the dashboard's queries.

test_fis_faults.py shows that a live region has the metrics: it has a resource of each kind.
"""

import pytest
import yaml

from harness.monitoring import ALERTS, panel_queries, promtool, rules
from harness.region import ROOT

pytestmark = pytest.mark.rotates("waits for metrics over time")

DB = 'region="r",kind="db-instance",id="db"'
SERIES = {
    "up": ('up{job="quorate",instance="g"}', "1x60"),
    "catalog": ('quorate_catalog_up{region="r"}', "1x60"),
    "node": ('quorate_node_alive{region="r",node="us-east-1a-1"}', "1x60"),
    "other node": ('quorate_node_alive{region="r",node="us-east-1a-2"}', "1x60"),
    "address": ('quorate_floating_address_held{region="r",address="10.0.9.1"}', "1x60"),
    "writes": (f"quorate_resource_takes_writes{{{DB}}}", "1x60"),
    "copies": (f"quorate_resource_copies{{{DB}}}", "2x60"),
    "ready": (f"quorate_resource_ready_copies{{{DB}}}", "2x60"),
    "sync": ('quorate_member_in_sync{region="r",id="db",role="standby"}', "1x60"),
    "disk": ('quorate_node_disk_size_bytes{region="r",node="n"}', "100x60"),
    "free": ('quorate_node_disk_free_bytes{region="r",node="n"}', "6x60"),
    "damaged": ('quorate_node_damaged_copies{region="r",node="n"}', "0x60"),
    "storage": ('quorate_member_free_storage_bytes{region="r",id="db"}', "2000000000x60"),
    "backup": (f"quorate_backup_lag_seconds{{{DB}}}", "300x60"),
    "trial": (f"quorate_backup_failing{{{DB}}}", "0x60"),
    "lag": ('quorate_member_lag_milliseconds{region="r",id="db",role="replica"}', "900x60"),
    "oldest": ('quorate_dynamodb_replication_oldest_milliseconds{region="r",table="t",receiving_region="s"}', "900x60"),
    "calls": ('quorate_dynamodb_requests_total{status="2xx"}', "0+100x60"),
    "errors": ('quorate_dynamodb_requests_total{status="5xx"}', "0+1x60"),
}
# What differs from a sound region, and the alerts that must fire after 40 minutes of it.
TROUBLES = [
    ({}, []),
    ({"writes": "1x38 0 0 1x20"}, []),
    ({"up": "0x60"}, ["GatewayDown"]),
    ({"up": "1 _x60"}, ["GatewayDown"]),
    ({"catalog": "0x60"}, ["CatalogDown"]),
    ({"address": "0x60"}, ["AddressNotHeld"]),
    ({"node": "0x60"}, ["NodeDown"]),
    ({"node": "0x60", "other node": "0x60"}, ["NodeDown", "ZoneDown"]),
    ({"writes": "0x60"}, ["ResourceTakesNoWrites"]),
    ({"sync": "0x60"}, ["StandbyNotInSync"]),
    ({"ready": "1x60"}, ["CopiesMissing"]),
    ({"damaged": "1x60"}, ["CopyDamaged"]),
    ({"free": "4x60"}, ["DiskAlmostFull"]),
    ({"storage": "1000000x60"}, ["StorageAlmostFull"]),
    ({"backup": "4000x60"}, ["BackupBehind"]),
    ({"trial": "1x60"}, ["BackupFailing"]),
    ({"lag": "400000x60"}, ["ReplicaBehind"]),
    ({"oldest": "400000x60"}, ["GlobalTableBehind"]),
    ({"errors": "0+10x60"}, ["DynamoDBErrors"]),
]


def case(changed, firing):
    return {
        "interval": "1m",
        "input_series": [{"series": name, "values": changed.get(key, sound)} for key, (name, sound) in SERIES.items()],
        "promql_expr_test": [
            {
                "expr": 'group by (alertname) (ALERTS{alertstate="firing"})',
                "eval_time": "40m",
                "exp_samples": [{"labels": f'{{alertname="Quorate{name}"}}', "value": 1} for name in firing],
            }
        ],
    }


@pytest.mark.needs("promtool")
def test_each_alert_fires_on_its_trouble_alone(tmp_path):
    assert {f"Quorate{name}" for _, firing in TROUBLES for name in firing} == {rule["alert"] for rule in rules()}
    promtool("check", "rules", ALERTS)
    cases = tmp_path / "cases.yaml"
    cases.write_text(yaml.safe_dump({"rule_files": [str(ALERTS)], "tests": [case(*trouble) for trouble in TROUBLES]}))
    assert "SUCCESS" in promtool("test", "rules", cases)


def test_each_alert_says_what_to_do_and_is_in_the_manual():
    manual = (ROOT / "docs" / "how-to/monitoring.md").read_text()
    for rule in rules():
        assert rule["annotations"]["summary"] and rule["annotations"]["action"]
        assert f"| `{rule['alert']}` | {rule['labels']['severity']} |" in manual


@pytest.mark.needs("promtool")
def test_prometheus_reads_each_query_of_the_dashboard(tmp_path):
    queries = [query.replace("$__rate_interval", "1m").replace("$region", ".*") for query in panel_queries()]
    recorded = [{"record": f"panel:{number}", "expr": query} for number, query in enumerate(queries)]
    file = tmp_path / "panels.yaml"
    file.write_text(yaml.safe_dump({"groups": [{"name": "panels", "rules": recorded}]}))
    assert f"{len(queries)} rules found" in promtool("check", "rules", file)
