"""A Multi-AZ DB instance as the judge's subject."""

import contextlib

from harness.aws import MASTER, PASSWORD

from . import allowances
from .steps import CHANGE_CLASS, FAILOVER, FIRST_DATABASE, KILL_ZONE, NEW_REPLICA, REBOOT, UPGRADE
from .subject import POSTGRES_PARAMETERS, Broken, Subject

_CLASSES = ("db.t3.small", "db.t3.medium")


class Instance(Subject):
    # The copies that `ask_copy` makes.
    COPIES = ("snapshot", "moment", "latest")

    def __init__(self, region, engine, name):
        super().__init__(region, engine, name)
        self._family, self._later = self.family_and_later_version(engine.dialect)
        self._settings = {"AutoMinorVersionUpgrade": False}
        self.actions = (FAILOVER, KILL_ZONE, REBOOT, NEW_REPLICA, CHANGE_CLASS, *([UPGRADE] if self._later else []))

    def create(self):
        if self.engine.dialect == "postgres":
            group = {"DBParameterGroupName": self.name}
            self.api.create_db_parameter_group(**group, DBParameterGroupFamily=self._family, Description="judge")
            self.api.modify_db_parameter_group(**group, Parameters=POSTGRES_PARAMETERS)
            self._settings |= group
        self.ask_when_ready(
            self.api.create_db_instance,
            DBInstanceIdentifier=self.name,
            Engine=self.engine.dialect,
            EngineVersion=self.version,
            DBInstanceClass=_CLASSES[0],
            AllocatedStorage=20,
            MasterUsername=MASTER,
            MasterUserPassword=PASSWORD,
            DBName=FIRST_DATABASE,
            MultiAZ=True,
            BackupRetentionPeriod=1,
            **self._settings,
        )
        self.watch.add(self._describe())
        self.primary = self._reach(self.name)
        self.wait(lambda: self._describe().get("LatestRestorableTime"), "it has its first backup")

    def add_follower(self):
        name = f"{self.name}-replica-{len(self.followers) + 1}"
        asked = {"DBInstanceIdentifier": name, "SourceDBInstanceIdentifier": self.name}
        self.ask_when_ready(self.api.create_db_instance_read_replica, **asked, AutoMinorVersionUpgrade=False)
        self.watch.add(self._describe(name))
        self.followers[name] = self._reach(name)

    def act(self, action):
        """Carries an action out to its end; returns in what the primary may differ afterwards."""
        self._wait_whole()
        before, described = self.started(), self._describe()
        own = {"DBInstanceIdentifier": self.name}
        if action == KILL_ZONE:
            self.region.zone("kill", described["AvailabilityZone"])
        elif action in (FAILOVER, REBOOT):
            self.ask_when_ready(self.api.reboot_db_instance, **own, ForceFailover=action == FAILOVER)
        else:
            other = _CLASSES[described["DBInstanceClass"] == _CLASSES[0]]
            change = {"EngineVersion": self._later} if action == UPGRADE else {"DBInstanceClass": other}
            self.ask_when_ready(self.api.modify_db_instance, **own, **change, ApplyImmediately=True)
        with self.watch.after_crash() if action == KILL_ZONE else contextlib.nullcontext():
            self.wait_restarted(before)
            if action == KILL_ZONE:
                self.region.zone("start", described["AvailabilityZone"])
            self._wait_whole()
        if action in (FAILOVER, KILL_ZONE):
            if self._describe()["AvailabilityZone"] == described["AvailabilityZone"]:
                raise Broken(f"the standby did not take over: {self.events('db-instance', self.name)}")
            return allowances.FAILED_OVER
        return allowances.RESTARTED if action == REBOOT else allowances.HANDED_OVER

    def take_snapshot(self):
        own = {"DBSnapshotIdentifier": self.name}
        self.ask_when_ready(self.api.create_db_snapshot, **own, DBInstanceIdentifier=self.name)

        def is_taken():
            status = self.api.describe_db_snapshots(**own)["DBSnapshots"][0]["Status"]
            if status == "failed":
                raise Broken(f"the snapshot failed: {self.events('db-snapshot', self.name)}")
            return status == "available"

        self.wait(is_taken, "the snapshot is taken")

    def ask_copy(self, kind, moment):
        """Asks for a copy of `COPIES` that has everything up to `moment`."""
        name = f"{self.name}-{kind}"
        settings = {**self._settings, "MultiAZ": False}
        if kind == "snapshot":
            restore = self.api.restore_db_instance_from_db_snapshot
            restore(DBInstanceIdentifier=name, DBSnapshotIdentifier=self.name, **settings)
            return

        def is_archived():
            latest = self._describe().get("LatestRestorableTime")
            return latest and latest >= moment

        self.wait(is_archived, f"it can be restored to {moment}")
        when = {"UseLatestRestorableTime": True} if kind == "latest" else {"RestoreTime": moment}
        restore = self.api.restore_db_instance_to_point_in_time
        restore(SourceDBInstanceIdentifier=self.name, TargetDBInstanceIdentifier=name, **when, **settings)

    def reach_copy(self, kind):
        return self._reach(f"{self.name}-{kind}")

    def delete(self):
        """Removes the instance with all copies and backups, so that a region lasts for hours."""

        def is_gone():
            found = self.api.describe_db_instances()["DBInstances"]
            own = [one for one in found if f"{one['DBInstanceIdentifier']}-".startswith(f"{self.name}-")]
            for one in own:
                # Replicas go first, or they would be promoted.
                if one["DBInstanceStatus"] != "deleting" and not one["ReadReplicaDBInstanceIdentifiers"]:
                    name = one["DBInstanceIdentifier"]
                    self.api.delete_db_instance(DBInstanceIdentifier=name, SkipFinalSnapshot=True)
            return not own

        self.wait_removed(is_gone)
        for found in self.api.describe_db_snapshots(SnapshotType="manual")["DBSnapshots"]:
            if found["DBSnapshotIdentifier"] == self.name:
                self.api.delete_db_snapshot(DBSnapshotIdentifier=self.name)
        if "DBParameterGroupName" in self._settings:
            self.api.delete_db_parameter_group(DBParameterGroupName=self.name)

    def _describe(self, name=None):
        return self.api.describe_db_instances(DBInstanceIdentifier=name or self.name)["DBInstances"][0]

    def _reach(self, name):
        def available():
            found = self._describe(name)
            if found["DBInstanceStatus"] == "failed":
                raise Broken(f"{name} failed: {self.events('db-instance', name)}")
            return found if found["DBInstanceStatus"] in ("available", "backing-up") else None

        return self.connect_to(name, self.wait(available, f"{name} is available")["Endpoint"])

    def _wait_whole(self):
        def is_whole():
            found = self._describe()
            if found["DBInstanceStatus"] != "available" or found["PendingModifiedValues"]:
                return False
            members = self.region.members(self.name)
            return {row["role"] for row in members if row["in_sync"]} == {"primary", "standby"}

        self.wait(is_whole, "it is available, with a standby in sync")
