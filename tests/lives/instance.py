"""The life of a DB instance with its read replicas."""

from judge import allowances

from .managed import BROKEN, ManagedLife
from .steps import move

_CLASSES = ("db.t3.micro", "db.t3.small", "db.t3.medium", "db.r6g.large", "db.no.such")
_REPLICAS_MAX = 2


class InstanceLife(ManagedLife):
    KIND, CALLED = "DBInstance", "db_instance"
    GROUP, GROUP_CALLED = "DBParameterGroupName", "db_parameter_group"

    def create(self, dice):
        asked = self.creation(self.engine.dialect, self.engine.version())
        shape = {"DBInstanceClass": _CLASSES[1], "AllocatedStorage": 20, "MultiAZ": dice.random() < 0.7}
        self.api.create_db_instance(**asked, **shape, DBName="shop", AutoMinorVersionUpgrade=False)
        self.rest()

    def describe(self, name=None):
        return self.api.describe_db_instances(**self.own(name))["DBInstances"][0]

    def group_name(self):
        return self.describe()["DBParameterGroups"][0]["DBParameterGroupName"]

    def replicas(self, name=None):
        return self.describe(name)["ReadReplicaDBInstanceIdentifiers"]

    def statuses(self):
        return {self.describe(name)["DBInstanceStatus"] for name in (self.name, *self.replicas())}

    def endpoint(self):
        return self.describe()["Endpoint"]

    def follower_endpoints(self):
        return {name: self.describe(name)["Endpoint"] for name in self.replicas()}

    def unrest(self):
        for described in map(self.describe, (self.name, *self.replicas())):
            name, status = described["DBInstanceIdentifier"], described["DBInstanceStatus"]
            if status != "available" or described["PendingModifiedValues"]:
                return f"{name} is {status}, and {described['PendingModifiedValues']} is pending"
        rows = self.region.members(self.name)
        has_standby = any(row["role"] == "standby" and row["in_sync"] for row in rows)
        return has_standby != self.describe()["MultiAZ"] and f"its members are {rows}"

    def check_description(self):
        for name in self.replicas():
            replica = self.describe(name)
            assert replica["StatusInfos"][0]["Status"] == "replicating", replica["StatusInfos"]
            assert replica.get("LatestRestorableTime") or not replica["BackupRetentionPeriod"], f"{name} has no backup"
        (group,) = self.describe()["DBParameterGroups"]
        self.check_engine(group["DBParameterGroupName"], group["ParameterApplyStatus"] == "in-sync")

    def restore(self, name, snapshot=None, at=None):
        if snapshot:
            restore = self.api.restore_db_instance_from_db_snapshot
            return self.ask(restore, **self.own(name), DBSnapshotIdentifier=snapshot, MultiAZ=False)
        asked = {"SourceDBInstanceIdentifier": self.name, "TargetDBInstanceIdentifier": name, "RestoreTime": at}
        return self.ask(self.api.restore_db_instance_to_point_in_time, **asked, MultiAZ=False)

    def restore_time(self, at, expected):
        return super().restore_time(at, self.with_later_password(at, expected))

    def wait_usable(self, name):
        self.wait(lambda: self.describe(name)["DBInstanceStatus"] in ("available", *BROKEN), f"{name} is made")
        assert self.describe(name)["DBInstanceStatus"] not in BROKEN, f"{name} has failed"
        return self.describe(name)["Endpoint"]

    def remove(self, name):
        for replica in self.replicas(name):
            self.remove(replica)
        assert self.ask(self.api.delete_db_instance, **self.own(name), SkipFinalSnapshot=True), f"{name} stays"

        def is_gone():
            return name not in [one["DBInstanceIdentifier"] for one in self.api.describe_db_instances()["DBInstances"]]

        self.wait(is_gone, f"{name} is gone")

    def reboot_all(self):
        for name in (self.name, *self.replicas()):
            self.wait(lambda it=name: self.ask(self.api.reboot_db_instance, **self.own(it)), f"{name} reboots")

    @move(2, is_one_call=True)
    def reboot(self, dice):
        self.ask(self.api.reboot_db_instance, **self.own(dice.choice([self.name, self.name, *self.replicas()])))

    @move(2, is_one_call=True)
    def fail_over(self, _dice):
        if self.ask(self.api.reboot_db_instance, **self.own(), ForceFailover=True):
            self.allowed = allowances.FAILED_OVER

    @move(3, is_one_call=True)
    def change_class(self, dice):
        self.change("DBInstanceClass", dice.choice(_CLASSES))

    @move(1, is_one_call=True)
    def change_storage(self, dice):
        self.change("AllocatedStorage", self.describe()["AllocatedStorage"] + dice.choice([-5, 10, 10**6]))

    @move(2, is_one_call=True)
    def change_multi_az(self, _dice):
        self.change("MultiAZ", not self.describe()["MultiAZ"])

    @move(1)
    def rename(self, _dice):
        name = self.new_name("life")
        if self.modify(NewDBInstanceIdentifier=name):
            self.name = name
            self.wait(self.describe, "it has its new name", quiet=(self.api.exceptions.DBInstanceNotFoundFault,))

    @move(2)
    def upgrade_major_version(self, dice):
        if not (later := self.later_version(dice, is_major=True)):
            return
        asked = {**later, "AllowMajorVersionUpgrade": True, "ApplyImmediately": True}
        for replica in () if self.is_postgres else self.replicas():
            self.ask(self.api.modify_db_instance, **self.own(replica), **asked)
            self.wait_at_rest()
        self.ask(self.api.modify_db_instance, **self.own(), **asked)

    @move(3)
    def take_snapshot(self, dice):
        named = {"DBSnapshotIdentifier": self.new_name("snapshot")}
        source = dice.choice([self.name, self.name, *self.replicas()])
        if not self.ask(self.api.create_db_snapshot, **self.own(source), **named):
            return

        def status():
            return self.api.describe_db_snapshots(**named)["DBSnapshots"][0]["Status"]

        self.finish_snapshot(named["DBSnapshotIdentifier"], status)

    @move(1)
    def replace_snapshot_by_copy(self, dice):
        if not self.snapshots:
            return
        old, new = dice.choice(list(self.snapshots)), self.new_name("snapshot")
        self.ask(self.api.copy_db_snapshot, SourceDBSnapshotIdentifier=old, TargetDBSnapshotIdentifier=new)
        self.api.get_waiter("db_snapshot_available").wait(DBSnapshotIdentifier=new, WaiterConfig={"Delay": 1})
        self.api.delete_db_snapshot(DBSnapshotIdentifier=old)
        self.snapshots[new] = self.snapshots.pop(old)

    @move(3)
    def add_replica(self, _dice):
        if len(self.replicas()) < _REPLICAS_MAX:
            asked = {**self.own(self.new_name("replica")), "SourceDBInstanceIdentifier": self.name}
            self.ask(self.api.create_db_instance_read_replica, **asked, AutoMinorVersionUpgrade=False)

    @move(2)
    def change_replica(self, dice):
        changes = [{"BackupRetentionPeriod": 7}, {"DBInstanceClass": dice.choice(_CLASSES)}]
        for name in self.replicas()[:1]:
            self.ask(self.api.modify_db_instance, **self.own(name), ApplyImmediately=True, **dice.choice(changes))

    @move(1)
    def promote_replica(self, _dice):
        for name in self.replicas()[:1]:
            if self.ask(self.api.promote_read_replica, **self.own(name)):
                self.wait(lambda it=name: it not in self.replicas(), f"{name} is on its own")
                self.check_restored(name, self.model, allowances.FAILED_OVER)
