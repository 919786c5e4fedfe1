"""Quorate's side: a Single-AZ instance in a region of its own, driven through AWS's API."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

from harness import roots  # type: ignore[import-not-found]
from harness.aws import MASTER, PASSWORD, Rds  # type: ignore[import-not-found]
from harness.region import OUTSIDE_TMP, Region  # type: ignore[import-not-found]

from .machine import WAIT_S, bytes_of, wait
from .servers import Mysql, Postgres, Server

_SOURCE, _RESTORED = "bench", "restored"


@dataclass
class RunningRegion:
    rds: Any
    engine: str
    version: str
    # Those of the last instance, for the plain server.
    settings: str = ""


@contextmanager
def region(program: Path, engine: str) -> Iterator[RunningRegion]:
    # A trial restore would run beside the measurements.
    own = Region(below=OUTSIDE_TMP, backup_trial_every_ms=0)
    own.binary = program
    try:
        own.start()
        rds = Rds(own)
        if engine == "mysql":
            version = roots.add_mysql(own, rds)
            rds.wait_deleted("probe")
        else:
            (offered,) = rds.api.describe_db_engine_versions(Engine=engine, DefaultOnly=True)["DBEngineVersions"]
            version = offered["EngineVersion"]
        yield RunningRegion(rds, engine, version)
    except Exception:
        print(own.log_tail(), file=sys.stderr)
        raise
    finally:
        own.close()


@contextmanager
def instance(running: RunningRegion) -> Iterator["Instance"]:
    side = Instance(running)
    running.settings = side.server.settings()
    yield side
    side.delete()


class Instance:
    def __init__(self, running: RunningRegion) -> None:
        self.name = f"Quorate, {running.engine}"
        self._rds, self._api = running.rds, running.rds.api
        self._family = Postgres if running.engine == "postgres" else Mysql
        self._rds.ask_create(
            _SOURCE,
            Engine=running.engine,
            EngineVersion=running.version,
            DBInstanceClass="db.m5.large",
            AllocatedStorage=100,
            BackupRetentionPeriod=0,
        )
        self.server = self._reach(_SOURCE)

    def end_loading(self) -> None:
        """An instance has the same settings throughout."""

    def back_up(self) -> None:
        self._api.modify_db_instance(DBInstanceIdentifier=_SOURCE, BackupRetentionPeriod=1, ApplyImmediately=True)
        wait(lambda: self._taken("automated"), "the first automated snapshot is taken")

    def back_up_again(self) -> None:
        self._api.create_db_snapshot(DBInstanceIdentifier=_SOURCE, DBSnapshotIdentifier="second")
        wait(lambda: self._taken("manual"), "the second snapshot is taken")

    def stored_bytes(self) -> int:
        archive: Path = self._rds.region.data / "archive"
        return bytes_of(archive.rglob("*"))

    def wait_archived(self, moment: datetime) -> None:
        wait(lambda: self._rds.describe(_SOURCE).get("LatestRestorableTime", moment) > moment, "the log is archived")

    def restore(self, moment: datetime | None) -> Server:
        if moment:
            names = {"SourceDBInstanceIdentifier": _SOURCE, "TargetDBInstanceIdentifier": _RESTORED}
            self._api.restore_db_instance_to_point_in_time(**names, RestoreTime=moment, BackupRetentionPeriod=0)
        else:
            names = {"DBSnapshotIdentifier": self._taken("automated")[0], "DBInstanceIdentifier": _RESTORED}
            self._api.restore_db_instance_from_db_snapshot(**names, BackupRetentionPeriod=0)
        return self._reach(_RESTORED)

    def discard_restored(self) -> None:
        self._delete(_RESTORED)

    def delete(self) -> None:
        self._delete(_SOURCE)

    def _delete(self, name: str) -> None:
        self._rds.ask_delete(name)
        self._rds.wait_deleted(name, WAIT_S)

    def _taken(self, kind: str) -> list[str]:
        found = self._api.describe_db_snapshots(DBInstanceIdentifier=_SOURCE, SnapshotType=kind)["DBSnapshots"]
        if any(one["Status"] == "failed" for one in found):
            raise RuntimeError(f"a snapshot failed: {self._rds.events(_SOURCE)}")
        return [one["DBSnapshotIdentifier"] for one in found if one["Status"] == "available"]

    def _reach(self, name: str) -> Server:
        def serves() -> bool:
            status = self._rds.status(name)
            if status == "failed" or status.startswith("incompatible"):
                raise RuntimeError(f"{name} is {status}: {self._rds.events(name)}")
            return status in ("available", "backing-up")

        wait(serves, f"{name} serves")
        endpoint = self._rds.describe(name)["Endpoint"]
        return self._family(endpoint["Address"], endpoint["Port"], MASTER, PASSWORD, "shop")
