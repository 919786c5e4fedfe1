"""A global cluster over two regions of three hosts each."""

import os

import pytest

from harness import global_clusters as world
from harness.aurora import Clusters
from harness.global_tables import EU, US
from harness.host_region import DATA, HOSTS, Gateway, needs_hosts, three_hosts
from harness.ledger import Ledger
from harness.poll import until

pytestmark = [needs_hosts, pytest.mark.timeout(900), pytest.mark.rotates("runs six hosts")]
ABROAD = ("10.0.21.1", "10.0.22.1", "10.0.23.1")


def linked_region(home):
    for address in ABROAD:
        home.hosts.add(address)
    first, folder = ABROAD[0], home.folder / EU
    folder.mkdir()
    (folder / "config.toml").write_text(f'archive.folder = "{folder / "archive"}"\n')
    home.hosts.start(first, f"quorate host {DATA} --config {folder}/config.toml --region {EU} --new {' '.join(ABROAD)}")
    home.paste_invitations(home.log(first))
    until(lambda: "is ready" in home.log(first).read_text(), 90, "the second region is ready")
    for name, caller, called in [(US, HOSTS[0], first), (EU, first, HOSTS[0])]:
        token = str(folder / f"{name}.token")
        home.on(called, "region", "token", "--neighbour", name, "--out", token)
        home.on(caller, "region", "link", "--token", token)
    # On real hosts the files so far are old, and survive a power cut.
    os.sync()
    return Gateway(lambda *args: home.on(first, *args), folder)


def test_a_switchover_keeps_every_write_through_a_power_cut_of_the_new_primarys_region():
    with three_hosts() as home:
        us, eu = Clusters(home.create(), US), Clusters(linked_region(home), EU)
        world.create(us, eu)
        endpoint = world.writer_endpoint(us, eu)
        # The other region's certificates have the endpoint's name, but not this gateway's address.
        endpoint.parameters["sslmode"] = "verify-ca"
        with Ledger(endpoint, writers=2, pause=0.05) as ledger:
            world.ask_switchover(us, eu)
            world.wait_primary(eu, seen_by=us)
            ledger.wait_for_more(10)
            for address in ABROAD:
                home.hosts.cut_power(address)
            home.start(*ABROAD[:2])
            ledger.wait_for_more(10, within=world.WITHIN_S)
            world.ask_switchover(eu, us)
            world.wait_primary(us)
            ledger.wait_for_more(10)
            ledger.check()
        assert "resynchronizing" not in str(us.events("shop"))
