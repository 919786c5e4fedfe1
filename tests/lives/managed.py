"""The moves that RDS offers alike for DB instances and DB clusters."""

import re

from harness.aws import MASTER, PASSWORD
from judge import allowances

from .life import EFFECT_S, assert_none
from .sql import SqlLife
from .steps import move

BROKEN = ("failed", "incompatible-restore")
# The engine's own checks and the census may call an upgrade off. pg_upgrade must restore all that users can make.
_FAILED_UPGRADE = re.compile(r"not upgraded.*ERROR:", re.DOTALL)
# The judge's rules that always end a blue/green deployment.
_OBSTACLES = ("xa", "xa_left_prepared", "memory_table", "write_grant_tables")
# For each dialect, parameters with values that the engine shows as they are given.
_POSTGRES = {"work_mem": (2048, 8192), "max_connections": (80, 300), "max_locks_per_transaction": (64, 200)}
_MYSQL = {"max_connections": (80, 300), "thread_stack": (393216, 524288), "lock_wait_timeout": (50, 500)}


class ManagedLife(SqlLife):
    """A subclass names its kind in the API's words, and has `describe`, `restore` and `remove`."""

    # As in `ModifyDBInstance`, `DBInstanceIdentifier` and `modify_db_instance`.
    KIND, CALLED = "", ""
    # The member that names its parameter group, and that group's kind in the names of calls.
    GROUP, GROUP_CALLED = "", ""

    def own(self, name=None):
        return {f"{self.KIND}Identifier": name or self.name}

    def call(self, pattern):
        return getattr(self.api, pattern.format(kind=self.CALLED, group=self.GROUP_CALLED))

    def modify(self, **changes):
        return self.ask(self.call("modify_{kind}"), **self.own(), ApplyImmediately=True, **changes)

    def change(self, member, value):
        """Changes a member that Describe shows by the same name."""
        before = self.describe()[member]
        if self.modify(**{member: value}):
            self.reversals.append(lambda: self.modify(**{member: before}))

    def offered(self, engine, version):
        found = self.api.describe_db_engine_versions(Engine=engine)["DBEngineVersions"]
        return next(one for one in found if one["EngineVersion"] == version)

    def group_for(self, engine, version):
        """The member of a request that names the life's parameter group for a version."""
        family = self.offered(engine, version)["DBParameterGroupFamily"]
        named = {self.GROUP: f"life-{family.replace('.', '-')}"}
        if named[self.GROUP] not in self.groups:
            self.call("create_{group}")(**named, DBParameterGroupFamily=family, Description="life")
            postgres = {"rds.logical_replication": 1, "max_prepared_transactions": 20, "max_worker_processes": 50}
            postgres |= {"max_logical_replication_workers": 40, "max_replication_slots": 50, "max_wal_senders": 50}
            self.groups[named[self.GROUP]] = {}
            self.set_parameters(named, self.pick(postgres, {"log_bin_trust_function_creators": 1}))
        return named

    def set_parameters(self, named, values, method="pending-reboot"):
        rows = [
            {"ParameterName": name, "ParameterValue": str(it), "ApplyMethod": method} for name, it in values.items()
        ]
        return self.ask(self.call("modify_{group}"), **named, Parameters=rows)

    def reset_parameter(self, named, name):
        rows = [{"ParameterName": name, "ApplyMethod": "pending-reboot"}]
        if self.ask(self.call("reset_{group}"), **named, Parameters=rows):
            self.groups[named[self.GROUP]].pop(name, None)

    def creation(self, engine, version):
        """The members that every creation has."""
        self.groups = {}
        login = {"MasterUsername": MASTER, "MasterUserPassword": PASSWORD, "BackupRetentionPeriod": 1}
        return {**self.own(), "Engine": engine, "EngineVersion": version, **login, **self.group_for(engine, version)}

    def later_version(self, dice, is_major):
        """The members of a request for a later version, or None."""
        described = self.describe()
        targets = self.offered(described["Engine"], described["EngineVersion"])["ValidUpgradeTarget"]
        versions = [target["EngineVersion"] for target in targets if target["IsMajorVersionUpgrade"] == is_major]
        if not versions:
            return None
        version = dice.choice(versions)
        return {"EngineVersion": version, **self.group_for(described["Engine"], version)}

    def check_engine(self, group, is_group_applied):
        described, primary = self.describe(), self.primary()
        series = self.series_of(primary)
        events = self.api.get_paginator("describe_events").paginate().search("Events[].Message")
        assert_none(list(filter(_FAILED_UPGRADE.search, events)), "an upgrade has failed")
        assert f".{series}." in f".{described['EngineVersion']}", f"{described['EngineVersion']} is really {series}"
        for name, value in self.groups.get(group, {}).items() if is_group_applied else ():
            query = self.pick(f"select setting from pg_settings where name = '{name}'", f"select @@global.{name}")
            assert int(primary.one(query)) == value, f"{name} is in sync, but it is not {value}"
        if described["BackupRetentionPeriod"] and self.times:
            latest = described.get("LatestRestorableTime")
            assert latest and latest >= self.times[-1][0], f"it has a retention, but can be restored only to {latest}"

    def check_restored(self, name, expected, allowed=allowances.RESTORED):
        self.check_copy(expected, self.wait_usable(name), allowed, name)
        self.remove(name)

    def finish_snapshot(self, name, status):
        """A snapshot may fail if it is disturbed. A second call may also change a password before it is taken."""
        is_disturbed = self.is_disturbed()
        self.disturb()
        self.wait(lambda: status() in ("available", "failed"), f"{name} is taken")
        assert is_disturbed or status() == "available", f"{name} has failed"
        if status() == "available" and not self.model.has_other_password:
            self.snapshots[name] = self.model

    def check_restores(self):
        """At the end: the oldest snapshot, and the earliest and the latest time that the API accepts."""
        for snapshot in list(self.snapshots)[:1]:
            self.restore_snapshot_named(snapshot)
        for times in (self.times, self.times[::-1]):
            next((at for at, state in times if self.restore_time(at, state)), None)

    def restore_snapshot_named(self, snapshot):
        name = self.new_name("snapshot-copy")
        assert self.restore(name, snapshot=snapshot), f"the snapshot {snapshot} cannot be restored"
        self.disturb()
        self.check_restored(name, self.snapshots[snapshot])

    def restore_time(self, at, expected):
        """Whether the API offers that time."""
        if self.describe()["BackupRetentionPeriod"]:
            self.wait(lambda: self.describe().get("LatestRestorableTime", at) >= at, "it is archived", EFFECT_S)
        name = self.new_name("time-copy")
        if is_offered := bool(self.restore(name, at=at)):
            self.disturb()
            self.check_restored(name, expected)
        return is_offered

    @move(3, is_one_call=True)
    def set_password_by_api(self, dice):
        self.give_password(dice, self.modify)

    @move(2, is_one_call=True)
    def change_retention(self, dice):
        self.change("BackupRetentionPeriod", dice.choice([0, 1, 7, 7, 36]))

    @move(1, is_one_call=True)
    def change_tags(self, dice):
        arn, key = self.describe()[f"{self.KIND}Arn"], f"tag{dice.randrange(3)}"
        if self.ask(self.api.add_tags_to_resource, ResourceName=arn, Tags=[{"Key": key, "Value": "x"}]):
            untag = self.api.remove_tags_from_resource
            self.reversals.append(lambda: self.ask(untag, ResourceName=arn, TagKeys=[key]))

    @move(3, is_one_call=True)
    def change_parameter(self, dice):
        name, values = dice.choice(sorted(self.pick(_POSTGRES, _MYSQL).items()))
        named, value = {self.GROUP: self.group_name()}, dice.choice(values)
        if self.set_parameters(named, {name: value}, dice.choice(["immediate", "pending-reboot"])):
            self.groups[named[self.GROUP]][name] = value
            self.reversals.append(lambda: self.reset_parameter(named, name))

    @move(1)
    def try_parameter_that_cannot_fit(self, dice):
        name, value = self.pick(("shared_buffers", 10**9), ("innodb_buffer_pool_size", 10**15))
        named = {self.GROUP: self.group_name()}
        if self.set_parameters(named, {name: value}):
            self.reboot(dice)
            self.disturb()
            self.wait(lambda: self.statuses() <= {"available", "incompatible-parameters"}, "the reboot has ended")
            self.reset_parameter(named, name)
            self.reboot_all()

    @move(1)
    def stop_and_start(self, _dice):
        if self.ask(self.call("stop_{kind}"), **self.own()):
            self.disturb()
            self.wait(lambda: self.statuses() == {"stopped"}, "it is stopped")
            assert self.ask(self.call("start_{kind}"), **self.own()), "it cannot be started"

    @move(1, is_one_call=True)
    def upgrade_minor_version(self, dice):
        if later := self.later_version(dice, is_major=False):
            self.modify(EngineVersion=later["EngineVersion"])

    @move(2)
    def restore_a_snapshot(self, dice):
        if self.snapshots:
            self.restore_snapshot_named(dice.choice(list(self.snapshots)))

    @move(2)
    def restore_a_time(self, dice):
        self.restore_time(*dice.choice(self.times))

    @move(2)
    def deploy(self, dice):
        """A blue/green deployment, which is switched over or given up."""
        self.remove_obstacles()
        later = self.later_version(dice, is_major=dice.random() < 0.7) or {}
        asked = {f"Target{key}": value for key, value in later.items()}
        asked |= {"BlueGreenDeploymentName": self.new_name("deployment"), "Source": self.describe()[f"{self.KIND}Arn"]}
        if not (made := self.ask(self.api.create_blue_green_deployment, **asked)):
            return
        named = {"BlueGreenDeploymentIdentifier": made["BlueGreenDeployment"]["BlueGreenDeploymentIdentifier"]}

        def described():
            return self.api.describe_blue_green_deployments(**named)["BlueGreenDeployments"][0]

        def after(status):
            found = self.wait(lambda: (it := described())["Status"] != status and it, f"it is past {status}")
            self.story.append(f"  the deployment is {found['Status']}: {found.get('StatusDetails')}")
            return found

        def has_begun_or_stopped():
            switch_over = self.api.switchover_blue_green_deployment
            return self.ask(switch_over, **named) or described()["Status"] == "INVALID_CONFIGURATION"

        may_fail = self.is_disturbed()
        if dice.random() < 0.5:
            self.disturb()
        found = after("PROVISIONING")
        if found["Status"] == "AVAILABLE" and dice.random() < 0.85:
            may_fail |= self.work_on_blue_side(dice)
            self.wait(has_begun_or_stopped, "a switchover is accepted")
            self.disturb()
            found = after("SWITCHOVER_IN_PROGRESS")
            assert may_fail or found["Status"] == "SWITCHOVER_COMPLETED", found.get("StatusDetails")
        self.end_deployment(named, found)

    def work_on_blue_side(self, dice):
        """Returns whether that may be an obstacle, as some of the judge's statements are."""
        self.wait_at_rest()
        self.writer.wait_for_write()
        self.check_primary()
        self.change_rows()
        if changes_schema := not self.is_postgres and dice.random() < 0.5:
            self.change_schema(dice, without=_OBSTACLES)
            self.remove_obstacles()
        return changes_schema

    def end_deployment(self, named, found):
        has_switched = found["Status"] == "SWITCHOVER_COMPLETED"
        delete = self.api.delete_blue_green_deployment
        self.wait(lambda: self.ask(delete, **named, DeleteTarget=not has_switched), "the deployment can be deleted")
        self.wait(lambda: not self.api.describe_blue_green_deployments()["BlueGreenDeployments"], "it is deleted")
        if has_switched:
            # Earlier backups stay with the old side.
            self.times.clear()
            self.remove(found["Source"].rpartition(":")[2])
