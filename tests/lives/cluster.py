"""The life of an Aurora cluster with its readers."""

from harness.aurora import endpoint_of
from judge import allowances

from .managed import BROKEN, ManagedLife
from .steps import move

_CLASSES = ("db.r6g.large", "db.r6g.xlarge", "db.t3.medium", "db.no.such")
_MEMBERS_MAX = 3


class ClusterLife(ManagedLife):
    KIND, CALLED = "DBCluster", "db_cluster"
    GROUP, GROUP_CALLED = "DBClusterParameterGroupName", "db_cluster_parameter_group"

    def create(self, dice):
        version = self.engine.version()
        mysql = "aurora-mysql", f"8.0.mysql_aurora.3.{self.engine.dialect}.{version}"
        self.api.create_db_cluster(
            **self.creation(*self.pick(("aurora-postgresql", version), mysql)), DatabaseName="shop"
        )
        for _ in range(dice.choice([1, 2, 2])):
            self.add_member(self.name)
        self.rest()

    def describe(self, name=None):
        return self.api.describe_db_clusters(**self.own(name))["DBClusters"][0]

    def group_name(self):
        return self.describe()["DBClusterParameterGroup"]

    def members(self, name=None):
        """The writer comes first."""
        rows = sorted(self.describe(name)["DBClusterMembers"], key=lambda row: not row["IsClusterWriter"])
        return [row["DBInstanceIdentifier"] for row in rows]

    def instances(self, name=None):
        own = [{"Name": "db-cluster-id", "Values": [name or self.name]}]
        return self.api.describe_db_instances(Filters=own)["DBInstances"]

    def add_member(self, cluster):
        asked = {"DBInstanceIdentifier": self.new_name("member"), "Engine": self.describe(cluster)["Engine"]}
        shape = {"DBInstanceClass": _CLASSES[0], "AutoMinorVersionUpgrade": False}
        return self.ask(self.api.create_db_instance, **self.own(cluster), **asked, **shape)

    def statuses(self, name=None):
        return {self.describe(name)["Status"], *(one["DBInstanceStatus"] for one in self.instances(name))}

    def endpoint(self):
        return endpoint_of(self.describe(), reader=False)

    def follower_endpoints(self):
        readers = self.members()[1:]
        found = {one["DBInstanceIdentifier"]: one["Endpoint"] for one in self.instances()}
        return {name: found[name] for name in readers}

    def unrest(self):
        pending = [
            one["PendingModifiedValues"]
            for one in (self.describe(), *self.instances())
            if one.get("PendingModifiedValues")
        ]
        if self.statuses() != {"available"} or pending:
            return f"it is {self.statuses()}, and {pending} is pending"
        members = self.members()
        rows = [row for row in self.region.status()["resources"] if row["id"] in members]
        return not (len(rows) == len(members) and self.is_protected(rows)) and f"its members are {rows}"

    def is_protected(self, rows):
        return all(row["in_sync"] for row in rows)

    def check_description(self):
        (writer,) = (row for row in self.describe()["DBClusterMembers"] if row["IsClusterWriter"])
        self.check_engine(self.group_name(), writer["DBClusterParameterGroupStatus"] == "in-sync")

    def restore(self, name, snapshot=None, at=None, **more):
        if snapshot:
            asked = {"SnapshotIdentifier": snapshot, "Engine": self.describe()["Engine"]}
            return self.ask(self.api.restore_db_cluster_from_snapshot, **self.own(name), **asked, **more)
        when = {"RestoreToTime": at} if at else {"UseLatestRestorableTime": True, "RestoreType": "copy-on-write"}
        restore = self.api.restore_db_cluster_to_point_in_time
        return self.ask(restore, **self.own(name), SourceDBClusterIdentifier=self.name, **when, **more)

    def wait_usable(self, name):
        def settled():
            statuses = self.statuses(name)
            return statuses <= {"available", *BROKEN} and statuses

        def wait_made():
            # Read once: the first automated backup may begin at any moment.
            statuses = self.wait(settled, f"{name} is made")
            assert statuses == {"available"}, f"{name} is {statuses}"

        wait_made()
        if not self.members(name):
            self.wait(lambda: self.add_member(name), f"{name} gets an instance")
            wait_made()
        return endpoint_of(self.describe(name), reader=False)

    def remove(self, name):
        for member in self.members(name)[::-1]:
            assert self.ask(self.api.delete_db_instance, DBInstanceIdentifier=member), f"{member} stays"
        self.wait(lambda: not self.instances(name), f"the instances of {name} are gone")
        assert self.ask(self.api.delete_db_cluster, **self.own(name), SkipFinalSnapshot=True), f"{name} stays"

    def reboot_all(self):
        for name in self.members():
            self.wait(lambda it=name: self.ask(self.api.reboot_db_instance, DBInstanceIdentifier=it), f"{name} reboots")

    @move(2, is_one_call=True)
    def reboot(self, dice):
        self.ask(self.api.reboot_db_instance, DBInstanceIdentifier=dice.choice(self.members()))

    @move(3, is_one_call=True)
    def fail_over(self, _dice):
        if self.ask(self.api.failover_db_cluster, **self.own()):
            self.allowed = allowances.FAILED_OVER

    @move(3, is_one_call=True)
    def change_class(self, dice):
        asked = {"DBInstanceIdentifier": dice.choice(self.members()), "DBInstanceClass": dice.choice(_CLASSES)}
        self.ask(self.api.modify_db_instance, **asked, ApplyImmediately=True)

    @move(2, is_one_call=True)
    def add_reader(self, _dice):
        if len(self.members()) < _MEMBERS_MAX:
            self.add_member(self.name)

    @move(2)
    def remove_member(self, dice):
        members = self.members()
        if len(members) > 1 and self.ask(self.api.delete_db_instance, DBInstanceIdentifier=dice.choice(members)):
            self.allowed = allowances.FAILED_OVER

    @move(2)
    def upgrade_major_version(self, dice):
        if later := self.later_version(dice, is_major=True):
            self.modify(**later, AllowMajorVersionUpgrade=True)

    @move(3)
    def take_snapshot(self, _dice):
        named = {"DBClusterSnapshotIdentifier": self.new_name("snapshot")}
        if not self.ask(self.api.create_db_cluster_snapshot, **self.own(), **named):
            return

        def status():
            return self.api.describe_db_cluster_snapshots(**named)["DBClusterSnapshots"][0]["Status"]

        self.finish_snapshot(named["DBClusterSnapshotIdentifier"], status)

    @move(1)
    def replace_snapshot_by_copy(self, dice):
        if not self.snapshots:
            return
        old, new = dice.choice(list(self.snapshots)), self.new_name("snapshot")
        asked = {"SourceDBClusterSnapshotIdentifier": old, "TargetDBClusterSnapshotIdentifier": new}
        self.ask(self.api.copy_db_cluster_snapshot, **asked)
        waiter = self.api.get_waiter("db_cluster_snapshot_available")
        waiter.wait(DBClusterSnapshotIdentifier=new, WaiterConfig={"Delay": 1})
        self.api.delete_db_cluster_snapshot(DBClusterSnapshotIdentifier=old)
        self.snapshots[new] = self.snapshots.pop(old)

    @move(1)
    def clone(self, _dice):
        name = self.new_name("clone")
        if self.restore(name):
            self.check_restored(name, self.model)

    @move(1)
    def promote_new_replica(self, _dice):
        name, described = self.new_name("replica"), self.describe()
        source = {"Engine": described["Engine"], "ReplicationSourceIdentifier": described["DBClusterArn"]}
        if self.ask(self.api.create_db_cluster, **self.own(name), **source):
            self.reach(self.wait_usable(name)).wait("select max(n) from marks", self.marks)
            assert self.ask(self.api.promote_read_replica_db_cluster, **self.own(name)), f"{name} stays a replica"
            self.wait(lambda: not self.describe()["ReadReplicaIdentifiers"], f"{name} is on its own")
            self.check_restored(name, self.model, allowances.FAILED_OVER)
