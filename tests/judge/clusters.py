"""An Aurora cluster with a reader as the judge's subject."""

import contextlib

from harness.aurora import endpoint_of
from harness.aws import MASTER, PASSWORD

from . import allowances
from .steps import CHANGE_CLASS, FAILOVER, FIRST_DATABASE, KILL_ZONE, NEW_REPLICA, REBOOT, UPGRADE
from .subject import POSTGRES_PARAMETERS, Broken, Subject

_CLASSES = ("db.r6g.large", "db.r6g.xlarge")


class Cluster(Subject):
    # The copies that `ask_copy` makes.
    COPIES = ("snapshot", "moment", "latest", "clone")

    def __init__(self, region, engine, name):
        super().__init__(region, engine, name)
        if engine.dialect == "postgres":
            self._engine = "aurora-postgresql"
        else:
            self._engine, self.version = "aurora-mysql", f"8.0.mysql_aurora.3.{engine.dialect}.{self.version}"
        self._family, self._later = self.family_and_later_version(self._engine)
        self._settings = {}
        self._members = [f"{name}-1", f"{name}-2"]
        self.actions = (FAILOVER, KILL_ZONE, REBOOT, NEW_REPLICA, CHANGE_CLASS, *([UPGRADE] if self._later else []))

    def create(self):
        if self.engine.dialect == "postgres":
            self._settings = group = {"DBClusterParameterGroupName": self.name}
            create = self.api.create_db_cluster_parameter_group
            create(**group, DBParameterGroupFamily=self._family, Description="judge")
            self.api.modify_db_cluster_parameter_group(**group, Parameters=POSTGRES_PARAMETERS)
        self.ask_when_ready(
            self.api.create_db_cluster,
            DBClusterIdentifier=self.name,
            Engine=self._engine,
            EngineVersion=self.version,
            MasterUsername=MASTER,
            MasterUserPassword=PASSWORD,
            DatabaseName=FIRST_DATABASE,
            **self._settings,
        )
        self.primary = self._reach(self.name)
        self._add_member(self.name, self._members[1])
        self._wait_whole()
        self.wait(lambda: self._describe().get("LatestRestorableTime"), "it has its first backup")

    def add_follower(self):
        name = f"{self.name}-replica-{len(self.followers)}"
        source = {"ReplicationSourceIdentifier": self._describe()["DBClusterArn"], **self._settings}
        self.ask_when_ready(self.api.create_db_cluster, DBClusterIdentifier=name, Engine=self._engine, **source)
        self.followers[name] = self._reach(name)

    def act(self, action):
        """Carries an action out to its end; returns in what the primary may differ afterwards."""
        writer, reader = self._wait_whole()
        before, described = self.started(), self._instance(writer)
        cluster, instance = {"DBClusterIdentifier": self.name}, {"DBInstanceIdentifier": writer}
        if action == KILL_ZONE:
            self.region.zone("kill", described["AvailabilityZone"])
        elif action == FAILOVER:
            self.ask_when_ready(self.api.failover_db_cluster, **cluster, TargetDBInstanceIdentifier=reader)
        elif action == REBOOT:
            self.ask_when_ready(self.api.reboot_db_instance, **instance)
        elif action == UPGRADE:
            self.ask_when_ready(self.api.modify_db_cluster, **cluster, EngineVersion=self._later, ApplyImmediately=True)
        else:
            other = _CLASSES[described["DBInstanceClass"] == _CLASSES[0]]
            self.ask_when_ready(self.api.modify_db_instance, **instance, DBInstanceClass=other, ApplyImmediately=True)
        with self.watch.after_crash() if action == KILL_ZONE else contextlib.nullcontext():
            self.wait_restarted(before)
            if action == KILL_ZONE:
                self.region.zone("start", described["AvailabilityZone"])
            self._wait_whole()
        return allowances.FAILED_OVER if action in (FAILOVER, KILL_ZONE) else allowances.RESTARTED

    def take_snapshot(self):
        own = {"DBClusterSnapshotIdentifier": self.name}
        self.ask_when_ready(self.api.create_db_cluster_snapshot, **own, DBClusterIdentifier=self.name)

        def is_taken():
            status = self.api.describe_db_cluster_snapshots(**own)["DBClusterSnapshots"][0]["Status"]
            if status == "failed":
                raise Broken(f"the snapshot failed: {self.events('db-cluster-snapshot', self.name)}")
            return status == "available"

        self.wait(is_taken, "the snapshot is taken")

    def ask_copy(self, kind, moment):
        """Asks for a copy of `COPIES` that has everything up to `moment`."""
        own = {"DBClusterIdentifier": f"{self.name}-{kind}", **self._settings}
        if kind == "snapshot":
            self.api.restore_db_cluster_from_snapshot(**own, SnapshotIdentifier=self.name, Engine=self._engine)
            return
        if kind == "moment":
            self.wait(lambda: self._describe()["LatestRestorableTime"] >= moment, f"it can be restored to {moment}")
        when = {"RestoreToTime": moment} if kind == "moment" else {"UseLatestRestorableTime": True}
        how = "copy-on-write" if kind == "clone" else "full-copy"
        restore = self.api.restore_db_cluster_to_point_in_time
        self.ask_when_ready(restore, **own, SourceDBClusterIdentifier=self.name, RestoreType=how, **when)

    def reach_copy(self, kind):
        return self._reach(f"{self.name}-{kind}")

    def delete(self):
        """Removes the cluster with all copies and backups, so that a region lasts for hours."""

        def is_gone():
            found = self.api.describe_db_clusters()["DBClusters"]
            own = [one for one in found if f"{one['DBClusterIdentifier']}-".startswith(f"{self.name}-")]
            for one in own:
                if one["Status"] == "deleting" or one.get("ReadReplicaIdentifiers"):
                    continue
                for member in one["DBClusterMembers"]:
                    name = member["DBInstanceIdentifier"]
                    if self._instance(name)["DBInstanceStatus"] != "deleting":
                        self.api.delete_db_instance(DBInstanceIdentifier=name, SkipFinalSnapshot=True)
                self.api.delete_db_cluster(DBClusterIdentifier=one["DBClusterIdentifier"], SkipFinalSnapshot=True)
            return not own

        self.wait_removed(is_gone)
        for found in self.api.describe_db_cluster_snapshots(SnapshotType="manual")["DBClusterSnapshots"]:
            if found["DBClusterSnapshotIdentifier"] == self.name:
                self.api.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier=self.name)
        if self._settings:
            self.api.delete_db_cluster_parameter_group(**self._settings)

    def _describe(self, name=None):
        return self.api.describe_db_clusters(DBClusterIdentifier=name or self.name)["DBClusters"][0]

    def _instance(self, name):
        return self.api.describe_db_instances(DBInstanceIdentifier=name)["DBInstances"][0]

    def _add_member(self, cluster, name):
        own = {"DBInstanceIdentifier": name, "DBClusterIdentifier": cluster, "DBInstanceClass": _CLASSES[0]}
        self.ask_when_ready(self.api.create_db_instance, **own, Engine=self._engine, AutoMinorVersionUpgrade=False)
        self.watch.add(self._instance(name))

        def is_available():
            status = self._instance(name)["DBInstanceStatus"]
            if status == "failed":
                raise Broken(f"{name} failed: {self.events('db-instance', name)}")
            return status == "available"

        self.wait(is_available, f"{name} is available")

    def _reach(self, name):
        def is_available():
            status = self._describe(name)["Status"]
            if status in ("failed", "incompatible-restore"):
                raise Broken(f"{name} failed: {self.events('db-cluster', name)}")
            return status == "available"

        self.wait(is_available, f"{name} is available")
        self._add_member(name, f"{name}-1")
        return self.connect_to(name, endpoint_of(self._describe(name), reader=False))

    def _wait_whole(self):
        """Until both members run and nothing is pending; returns the writer and the reader."""

        def whole():
            found, members = self._describe(), list(map(self._instance, self._members))
            states = [found["Status"], *(member["DBInstanceStatus"] for member in members)]
            if set(states) != {"available"} or any(one.get("PendingModifiedValues") for one in (found, *members)):
                return None
            rows = [row for row in self.region.status()["resources"] if row["id"] in self._members]
            by_role = sorted(found["DBClusterMembers"], key=lambda member: not member["IsClusterWriter"])
            is_running = len(rows) == len(members) and all(row["in_sync"] for row in rows)
            return [member["DBInstanceIdentifier"] for member in by_role] if is_running else None

        writer, reader = self.wait(whole, "the writer and the reader run")
        self.followers["reader"] = self.connect_to(reader, self._instance(reader)["Endpoint"])
        return writer, reader
