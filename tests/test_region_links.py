"""Two installations that share nothing but tokens, with clocks ten minutes apart."""

from datetime import timedelta

import botocore.auth
import pytest
from harness.clocks import clock_ahead
from harness.dynamodb import dynamodb, eventually, make_table, put
from harness.global_tables import EU, US, all_hold, change_replica, refusal, replicas, updates, values

pytestmark = pytest.mark.rotates("runs several regions")


def link(caller, called):
    token = caller.folder / "neighbour.token"
    called.run("region", "token", "--neighbour", caller.names[0], "--out", token)
    assert "is not for" in called.run("region", "link", "--token", token, check=False).stderr
    caller.run("region", "link", "--token", token)


def test_regions_are_linked_by_tokens_and_a_lost_one_is_given_up(make_region, tmp_path, monkeypatch):
    right, ahead = make_region(names=[US]), make_region(names=[EU], wrapper=clock_ahead(tmp_path, 600))
    right.start()
    ahead.start()
    us, eu = dynamodb(right), dynamodb(ahead)
    # Each region's clients sign by its clock.
    now = botocore.auth.get_current_datetime
    for api, clock in ((us, now), (eu, lambda: now() + timedelta(seconds=600))):
        api.meta.events.register(
            "before-sign", lambda clock=clock, **_: monkeypatch.setattr(botocore.auth, "get_current_datetime", clock)
        )
    created = make_table(us, "notes")["CreationDateTime"]
    link(right, ahead)
    assert f"has no link to {US}" in refusal(us.update_table, TableName="notes", ReplicaUpdates=updates("Create", EU))
    link(ahead, right)
    change_replica(us, "notes", "Create", EU)
    assert (eu.describe_table(TableName="notes")["Table"]["CreationDateTime"] - created).total_seconds() > 590
    for api, text in ((eu, "from the future"), (us, "later all the same")):
        put(api, "notes", "k", v=text)
        all_hold([us, eu], "notes", {"k": text})

    ahead.stop()
    put(us, "notes", "k", v="alone")
    right.run("region", "unlink", "--neighbour", EU)
    eventually(lambda: replicas(us, "notes"), {}, "the lost replica is given up")
    ahead.start()
    eventually(lambda: replicas(eu, "notes"), {}, "it learns that, and keeps its items")
    assert (values(us, "notes"), values(eu, "notes")) == ({"k": "alone"}, {"k": "later all the same"})
