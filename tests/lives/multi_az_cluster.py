"""The life of a Multi-AZ DB cluster, whose three instances come and go with it."""

from .cluster import ClusterLife
from .steps import move

_CLASSES = ("db.m5d.large", "db.m5d.xlarge", "db.r6gd.large", "db.no.such")


class MultiAzClusterLife(ClusterLife):
    # The API does not offer these for it.
    add_reader = remove_member = clone = promote_new_replica = replace_snapshot_by_copy = None
    deploy = stop_and_start = None

    def create(self, _dice):
        shape = {"DBClusterInstanceClass": _CLASSES[0], "AllocatedStorage": 100, "AutoMinorVersionUpgrade": False}
        asked = self.creation(self.engine.dialect, self.engine.version())
        self.api.create_db_cluster(**asked, **shape, DatabaseName="shop")
        self.rest()

    def is_protected(self, rows):
        """Commits wait for one of the readers."""
        return any(row["role"] != "writer" and row["in_sync"] for row in rows)

    def restore(self, name, snapshot=None, at=None):
        return super().restore(name, snapshot, at, DBClusterInstanceClass=_CLASSES[0])

    def restore_time(self, at, expected):
        return super().restore_time(at, self.with_later_password(at, expected))

    def remove(self, name):
        assert self.ask(self.api.delete_db_cluster, **self.own(name), SkipFinalSnapshot=True), f"{name} stays"
        self.wait(lambda: not self.instances(name), f"the instances of {name} are gone")

    def reboot_all(self):
        self.wait(lambda: self.ask(self.api.reboot_db_cluster, **self.own()), "it reboots")

    @move(2, is_one_call=True)
    def reboot(self, _dice):
        self.ask(self.api.reboot_db_cluster, **self.own())

    @move(1, is_one_call=True)
    def reboot_member(self, dice):
        super().reboot(dice)

    @move(3, is_one_call=True)
    def change_class(self, dice):
        self.change("DBClusterInstanceClass", dice.choice(_CLASSES))

    @move(1, is_one_call=True)
    def change_storage(self, dice):
        self.change("AllocatedStorage", self.describe()["AllocatedStorage"] + dice.choice([-5, 20, 10**6]))
