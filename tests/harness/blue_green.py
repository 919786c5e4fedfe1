"""Blue/green deployments of the tests' instances and clusters."""

import contextlib
import os

from . import roots
from .aurora import Clusters
from .aws import Rds
from .database import Database
from .ledger import Ledger
from .matrix import ENGINES
from .mysql import MysqlClusters, MysqlDatabase
from .poll import until
from .region import OUTSIDE_TMP

WITHIN_S = 400
# The series of the blue side and of the green one.
UPGRADES = {"postgres": ("15", "18"), "mariadb": ("10.11", "11.8"), "mysql": ("8.0", "8.4")}


def open_region(make_region, program, series=(), **settings):
    """A running region that has these series beside the host's own."""
    region = make_region(below=OUTSIDE_TMP, **settings)
    for engine in ENGINES:
        if engine.name == program and engine.series in series:
            if engine.root:
                region.run("engine", "add", "--no-trial", "--root", roots.made(engine.root), within=WITHIN_S)
            if engine.prefix:
                roots.configure_mysql(region, engine.prefix)
    region.start()
    return region


class Instance:
    """The source of deployments. Its name stays with the side that is in production."""

    cluster = None

    def __init__(self, region, program, name="shop", series=None, **more):
        self.region, self.program, self.name = region, program, name
        self.rds = Rds(region)
        self.api = self.rds.api
        self.is_postgres = program == "postgres"
        offered = self.offered(series)
        self.create(offered, Engine=offered["Engine"], EngineVersion=offered["EngineVersion"], **more)
        self.database = self.connect(name)

    def engine(self):
        return self.program

    def offered(self, series=None):
        def fits(version):
            if self.program == "mysql" and ".mariadb." in version:
                return False
            return not series or version.split(f".{self.program}.")[-1].startswith(f"{series}.")

        versions = self.api.describe_db_engine_versions(Engine=self.engine())["DBEngineVersions"]
        return next(found for found in versions if fits(found["EngineVersion"]))

    def group(self, name, offered, parameters):
        """Creates a parameter group, and returns the member of a request that names it."""
        named = {"DBClusterParameterGroupName" if self.cluster else "DBParameterGroupName": name}
        kind = "db_cluster_parameter_group" if self.cluster else "db_parameter_group"
        family = offered["DBParameterGroupFamily"]
        getattr(self.api, f"create_{kind}")(**named, DBParameterGroupFamily=family, Description=name)
        values = {**self.pick({"rds.logical_replication": "1"}, {"log_bin_trust_function_creators": "1"}), **parameters}
        rows = [{"ParameterName": n, "ParameterValue": v, "ApplyMethod": "pending-reboot"} for n, v in values.items()]
        getattr(self.api, f"modify_{kind}")(**named, Parameters=rows)
        return named

    def target(self, series=None, **parameters):
        """The members of a request for a green side of this series."""
        offered = self.offered(series)
        named = self.group(f"{self.name}-next", offered, parameters)
        return {"TargetEngineVersion": offered["EngineVersion"], **{f"Target{key}": it for key, it in named.items()}}

    def create(self, offered, redundant=False, **more):
        self.rds.ask_create(self.name, MultiAZ=redundant, **{**self.group(self.name, offered, {}), **more})
        self.rds.wait_available(self.name, WITHIN_S)

    def pick(self, postgres, mysql):
        return postgres if self.is_postgres else mysql

    def connect(self, name):
        return self.pick(Database, MysqlDatabase)(self.region, self.rds.describe(name))

    def describe(self, name=None):
        return self.rds.describe(name or self.name)

    def arn(self):
        return self.describe()["DBClusterArn" if self.cluster else "DBInstanceArn"]

    def writer(self, name=None):
        """The description of a side's writer."""
        return self.describe(name)

    def reader(self):
        name = f"{self.name}-2"
        self.rds.ask_replica(name, self.name)
        self.rds.wait_available(name, WITHIN_S)
        return self.connect(name)

    def modify(self, **changes):
        self.rds.modify(self.name, **changes)

    def ask_failover(self, name):
        self.api.reboot_db_instance(DBInstanceIdentifier=name, ForceFailover=True)

    def delete(self, name):
        self.rds.delete(name)

    def leftovers(self, database):
        """The objects of a deployment in one of its sides."""
        postgres = """select pubname from pg_publication union all select subname from pg_subscription
            union all select slot_name from pg_replication_slots where slot_type = 'logical'
            union all select rolname from pg_roles where rolname ~ 'blue_green'"""
        return database.ask(self.pick(postgres, "call mysql.rds_replica_status"))

    @contextlib.contextmanager
    def ledger(self, database=None):
        with Ledger(database or self.database, writers=2, pause=0.05) as ledger:
            if self.is_postgres:
                self.database.ask("alter table ledger replica identity full")
            yield ledger


class Aurora(Instance):
    @property
    def cluster(self):
        return self.name

    def engine(self):
        return self.pick("aurora-postgresql", "aurora-mysql")

    def create(self, offered, redundant=False, **more):
        self.clusters = self.pick(Clusters, MysqlClusters)(self.region)
        self.clusters.create(self.name, 2 if redundant else 1, **{**self.group(self.name, offered, {}), **more})

    def connect(self, name):
        return self.clusters.database(name)

    def describe(self, name=None):
        return self.clusters.describe(name or self.name)

    def writer(self, name=None):
        writer = until(lambda: self.clusters.writer(name or self.name), 60, "a writer", quiet=(StopIteration,))
        return self.clusters.instance(writer)

    def reader(self):
        return self.clusters.database(self.name, reader=True)

    def modify(self, **changes):
        self.api.modify_db_cluster(DBClusterIdentifier=self.name, ApplyImmediately=True, **changes)

    def ask_failover(self, name):
        self.api.failover_db_cluster(DBClusterIdentifier=name)

    def delete(self, name):
        self.clusters.delete(name)


def once_available(api, call, **arguments):
    """Makes a call that is refused while a database is busy, as with a backup."""
    errors = api.exceptions
    busy = (
        errors.InvalidDBInstanceStateFault,
        errors.InvalidDBClusterStateFault,
        errors.InvalidBlueGreenDeploymentStateFault,
    )
    return until(lambda: [call(**arguments)], 120, "the call is accepted", pause=0.3, quiet=busy)[0]


class Deployment:
    def __init__(self, source, **target):
        self.source, self.api = source, source.api
        asked = {"BlueGreenDeploymentName": source.name, "Source": source.arn(), **target}
        made = once_available(self.api, self.api.create_blue_green_deployment, **asked)["BlueGreenDeployment"]
        self.named = {"BlueGreenDeploymentIdentifier": made["BlueGreenDeploymentIdentifier"]}

    def describe(self):
        return self.api.describe_blue_green_deployments(**self.named)["BlueGreenDeployments"][0]

    def name(self, side):
        """The present identifier of `Source` or `Target`."""
        return self.describe()[side].rpartition(":")[2]

    def database(self, side):
        database = self.source.connect(self.name(side))
        database.parameters["password"] = self.source.database.parameters["password"]
        return database

    def wait(self, condition, what, within=WITHIN_S):
        def check():
            found = self.describe()
            assert condition(found), (found["Status"], found.get("StatusDetails"), found["Tasks"])
            return found

        return until(check, within, what, pause=0.2, quiet=(AssertionError,))

    def after(self, status):
        """The next status, and its details."""
        found = self.wait(lambda found: found["Status"] != status, f"{status} is over")
        return found["Status"], found.get("StatusDetails")

    def provisioned(self):
        outcome = self.after("PROVISIONING")
        assert outcome == ("AVAILABLE", None), outcome
        return self

    def ask_switchover(self, **more):
        once_available(self.api, self.api.switchover_blue_green_deployment, **self.named, **more)

    def try_switchover(self, **more):
        self.ask_switchover(**more)
        return self.after("SWITCHOVER_IN_PROGRESS")

    def switch_over(self, timeout=90):
        status, details = self.try_switchover(SwitchoverTimeout=timeout)
        assert status == "SWITCHOVER_COMPLETED", details

    def write_to_green(self, sql):
        """A session of PostgreSQL can override the read-only default."""
        self.database("Target").ask(sql, options="-c default_transaction_read_only=off")

    @contextlib.contextmanager
    def stalled_comparison(self):
        """The table `ledger` gets a row 0 on the green side, and its writes on the blue side cannot be held."""
        self.write_to_green("insert into ledger values (0)")
        with contextlib.closing(self.source.database.connect()) as session:
            session.execute("begin; lock ledger in row exclusive mode")
            yield

    def delete(self, **more):
        self.api.delete_blue_green_deployment(**self.named, **more)
        own = [{"Name": "blue-green-deployment-identifier", "Values": list(self.named.values())}]

        def is_gone():
            left = self.api.describe_blue_green_deployments(Filters=own)["BlueGreenDeployments"]
            assert not left, left[0].get("StatusDetails")
            return True

        until(is_gone, 120, "the deployment is gone", quiet=(AssertionError,))


def takes_writes(database):
    """Waits until it answers. The table `ledger` must exist."""
    database.serves(120)
    try:
        database.ask("delete from ledger where id < 0")
    except database.ERRORS as error:
        if not database.is_refusal(error):
            raise
        return False
    return True


@contextlib.contextmanager
def until_stage(region, stage):
    """Ends as soon as a node logs this stage, which may last only milliseconds."""
    with contextlib.ExitStack() as stack:
        logs = [stack.enter_context(path.open("rb")) for path in region.data.glob("regions/*/nodes/*/node.log")]
        for log in logs:
            log.seek(0, os.SEEK_END)
        yield
        mark = f"stage={stage}".encode()
        until(lambda: any(mark in log.read() for log in logs), 120, f"a deployment is at {stage}", pause=0.002)
