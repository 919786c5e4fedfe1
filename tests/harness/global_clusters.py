"""A global cluster called `world`, with a cluster `shop` in each of its regions."""

from .database import Database
from .mysql import MysqlDatabase
from .poll import until

NAMED = {"GlobalClusterIdentifier": "world"}
WITHIN_S = 240


def describe(site):
    return site.api.describe_global_clusters(**NAMED)["GlobalClusters"][0]


def arn(site):
    return site.describe("shop")["DBClusterArn"]


def create(primary, *secondaries, members=1, **more):
    """Each site is the `Clusters` of a region."""
    source = primary.create("shop", members=members, **more)["DBClusterArn"]
    primary.api.create_global_cluster(**NAMED, SourceDBClusterIdentifier=source)
    for site in secondaries:
        site.api.create_db_cluster(**NAMED, DBClusterIdentifier="shop", Engine=site.ENGINE)
        for number in range(1, members + 1):
            site.add("shop", f"shop-{number}", wait=False)
    wait_connected(primary, *secondaries)


def wait_primary(site, seen_by=None):
    wanted = arn(site)

    def leads():
        found = describe(seen_by or site)
        writers = [it["DBClusterArn"] for it in found["GlobalClusterMembers"] if it["IsWriter"]]
        return found["Status"] == "available" and writers == [wanted]

    until(leads, WITHIN_S, f"{wanted} is the primary", pause=0.1)


def states(site):
    return [it["SynchronizationStatus"] for it in describe(site)["GlobalClusterMembers"]]


def wait_connected(*sites):
    until(lambda: all(states(it) == ["connected"] * len(sites) for it in sites), WITHIN_S, "all follow", pause=0.3)


def ask_switchover(primary, target):
    return primary.api.switchover_global_cluster(**NAMED, TargetDbClusterIdentifier=arn(target))["GlobalCluster"]


def fail_over(target):
    target.api.failover_global_cluster(**NAMED, TargetDbClusterIdentifier=arn(target), AllowDataLoss=True)
    wait_primary(target)


def event(site, words):
    return until(lambda: next((it for it in site.events("shop") if words in it), None), WITHIN_S, words, pause=0.3)


class _Bundle:
    """A region whose clients also trust the other regions' authorities."""

    def __init__(self, sites):
        self._region = sites[0].region
        self._file = self._region.folder / "global-bundle.pem"
        self._file.write_text("".join(site.region.ca_file(site.name).read_text() for site in sites))

    def ca_file(self, _name=None):
        return self._file

    def __getattr__(self, name):
        return getattr(self._region, name)


def writer_endpoint(site, *others):
    """The global writer endpoint in the first site's region."""
    host, _, port = describe(site)["Endpoint"].partition(":")
    endpoint = {"Address": host, "Port": int(port or site.describe("shop")["Port"])}
    kind = Database if site.ENGINE == "aurora-postgresql" else MysqlDatabase
    return kind(_Bundle([site, *others]), {"DBInstanceIdentifier": "world", "Endpoint": endpoint})
