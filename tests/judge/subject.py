"""What instances and clusters have in common as the judge's subjects: names, connections, and signs of trouble."""

from harness.aws import client
from harness.database import Database
from harness.mysql import MysqlDatabase
from harness.poll import until

from .follower_watch import FollowerWatch

WITHIN_S = 240
# PostgreSQL has no prepared transactions unless it is told to.
POSTGRES_PARAMETERS = [
    {"ParameterName": "max_prepared_transactions", "ParameterValue": "20", "ApplyMethod": "pending-reboot"}
]


class Broken(AssertionError):
    """A copy does not come about."""


class Subject:
    """One database with its copies. All their identifiers begin with `name`."""

    def __init__(self, region, engine, name):
        self.region = region
        self.engine = engine
        self.name = name
        self.api = client(region)
        self.version = engine.version()
        self.primary = None
        # The replicas and readers, by their identifiers.
        self.followers = {}
        self.watch = FollowerWatch(region)

    def family_and_later_version(self, engine):
        """The family of its parameter groups, and a later minor version if the region has one."""
        found = self.api.describe_db_engine_versions(Engine=engine)["DBEngineVersions"]
        (offered,) = (one for one in found if one["EngineVersion"] == self.version)
        later = (one["EngineVersion"] for one in offered["ValidUpgradeTarget"] if not one["IsMajorVersionUpgrade"])
        return offered["DBParameterGroupFamily"], next(later, None)

    def connect_to(self, identifier, endpoint):
        kind = Database if self.engine.dialect == "postgres" else MysqlDatabase
        return kind(self.region, {"DBInstanceIdentifier": identifier, "Endpoint": endpoint})

    def wait(self, condition, what, quiet=()):
        """Until `condition` holds. A follower that gives up ends the wait."""

        def holds():
            self.watch.check()
            return condition()

        return until(holds, WITHIN_S, what, pause=0.2, quiet=quiet)

    def ask_when_ready(self, call, **arguments):
        """Asks until the resource is free for it, and zones have noticed an engine that was just added."""
        errors = self.api.exceptions
        busy = (errors.InvalidDBInstanceStateFault, errors.InvalidDBClusterStateFault)
        quiet = (*busy, errors.InsufficientDBInstanceCapacityFault)
        return self.wait(lambda: call(**arguments), f"{call.__name__} is accepted", quiet)

    def started(self):
        """A value that changes when the primary restarts or another server takes its place."""
        if self.engine.dialect == "postgres":
            return self.primary.one("select pg_postmaster_start_time()")
        # Its upper half has the server's id and the second of its start.
        return self.primary.one("select uuid_short() >> 24")

    def wait_restarted(self, before):
        self.wait(lambda: self.started() != before, "the primary has restarted", self.primary.ERRORS)

    def wait_removed(self, is_gone):
        errors = self.api.exceptions
        busy = (errors.InvalidDBInstanceStateFault, errors.InvalidDBClusterStateFault)
        gone = (errors.DBInstanceNotFoundFault, errors.DBClusterNotFoundFault)
        until(is_gone, WITHIN_S, f"{self.name} is gone with its copies", pause=0.2, quiet=(*busy, *gone))

    def troubles(self):
        """What `quorate status` says is the matter with the database and its copies."""
        rows = [row for row in self.region.status()["resources"] if f"{row['id']}-".startswith(f"{self.name}-")]
        return [f"{row['id']} in {row['zone']}: {row['detail']}" for row in rows if row.get("detail")]

    def events(self, kind, identifier):
        found = self.api.describe_events(SourceType=kind, SourceIdentifier=identifier)["Events"]
        return " ".join(" ".join(event["Message"].split()) for event in found[-3:])
