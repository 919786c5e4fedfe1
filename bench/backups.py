"""Backup figures of docs/benchmarks.md: a PostgreSQL instance beside a plain server with pgBackRest, with the same data.

    python bench/backups.py --quorate target/dist/quorate [--scale 320] [--log-mb 1000]

Prints Markdown. Run it as root, with Debian's `pgbackrest`, and disk for five times the data. pgBackRest uses gzip at level 1
and Quorate zstd at level 1, each in one thread, with a folder on the same disk. A restore counts until a client can write.
"""

import argparse
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from region import free_port

WAIT_S = 1800
LOAD_TPS = 100
QUIET_S = 15
FILL = "insert into filled select n, repeat(md5(n::text), 8) from generate_series(1, 100000) n"
LOGGED = "select pg_current_wal_lsn() - '0/0'"

Target = dict[str, str]


def run(target: Target, *words: object) -> str:
    done = subprocess.run(list(map(str, words)), env=os.environ | target, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise SystemExit(f"{words} failed:\n{done.stdout}{done.stderr}")
    return done.stdout.strip()


def ask(target: Target, query: str) -> str:
    return run(target, "psql", "-XqtAc", query)


def wait(condition: Callable[[], object], what: str) -> None:
    from harness.poll import until

    until(condition, WAIT_S, what, pause=0.25)


class Instance:
    """Quorate's side."""

    def __init__(self, region: Any) -> None:
        from harness.aws import Rds

        self.rds = Rds(region)
        self.archive: Path = region.data / "archive"
        self.target = self.reach(self.rds.create("bench", AllocatedStorage=100, BackupRetentionPeriod=0))

    @staticmethod
    def reach(described: dict[str, Any]) -> Target:
        from harness.aws import MASTER, PASSWORD

        host, port = described["Endpoint"]["Address"], str(described["Endpoint"]["Port"])
        return {"PGHOST": host, "PGPORT": port, "PGUSER": MASTER, "PGPASSWORD": PASSWORD, "PGDATABASE": "shop"}

    def snapshots(self) -> list[str]:
        found = self.rds.api.describe_db_snapshots(DBInstanceIdentifier="bench")["DBSnapshots"]
        return [one["DBSnapshotIdentifier"] for one in found if one["Status"] == "available"]

    def prepare(self) -> None:
        ask(self.target, "checkpoint")

    def back_up(self) -> None:
        self.rds.api.modify_db_instance(DBInstanceIdentifier="bench", BackupRetentionPeriod=1, ApplyImmediately=True)
        wait(self.snapshots, "the first automated backup")

    def archived(self, moment: datetime) -> None:
        wait(lambda: self.rds.describe("bench")["LatestRestorableTime"] > moment, "the log is archived")

    def restore(self, moment: datetime | None) -> Target:
        if moment:
            names = {"SourceDBInstanceIdentifier": "bench", "TargetDBInstanceIdentifier": "restored"}
            self.rds.api.restore_db_instance_to_point_in_time(**names, RestoreTime=moment, BackupRetentionPeriod=0)
        else:
            names = {"DBSnapshotIdentifier": self.snapshots()[0], "DBInstanceIdentifier": "restored"}
            self.rds.api.restore_db_instance_from_db_snapshot(**names, BackupRetentionPeriod=0)
        wait(lambda: self.rds.status("restored") in ("available", "backing-up"), "the instance serves")
        return self.reach(self.rds.describe("restored"))

    def discard(self) -> None:
        self.rds.delete("restored")


class Plain:
    """pgBackRest's side, with the instance's settings for memory and log."""

    def __init__(self, folder: Path, settings: str) -> None:
        self.folder, self.archive = folder, folder / "repo"
        self.bin = max(Path("/usr/lib/postgresql").glob("*/bin"))
        shutil.chown(folder, "postgres")
        self.tool = ["pgbackrest", f"--config={folder}/conf", "--stanza=bench"]
        self.do(self.bin / "initdb", "--data-checksums", "-D", folder / "data")
        self.configure(f"{settings}\nunix_socket_directories = '{folder}'\narchive_mode = on\narchive_command = 'true'")
        self.target = self.start("data")
        (folder / "conf").write_text(
            f"[global]\nrepo1-path={self.archive}\nlock-path={folder}\nspool-path={folder}\nlog-level-file=off\n"
            "compress-type=gz\ncompress-level=1\nprocess-max=1\nstart-fast=y\n"
            f"[bench]\npg1-path={folder}/data\npg1-port={self.target['PGPORT']}\npg1-socket-path={folder}\n"
        )

    def do(self, *words: object) -> None:
        run({}, "runuser", "-u", "postgres", "--", "env", "-C", self.folder, *words)

    def configure(self, lines: str) -> None:
        with (self.folder / "data/postgresql.conf").open("a") as conf:
            conf.write(f"{lines}\n")

    def start(self, name: str) -> Target:
        port = free_port()
        self.do(self.bin / "pg_ctl", "-D", name, "-l", f"{name}.log", "-t", WAIT_S, "-o", f"-p {port}", "start")
        return {"PGHOST": "127.0.0.1", "PGPORT": str(port), "PGUSER": "postgres", "PGDATABASE": "postgres"}

    def prepare(self) -> None:
        self.do(*self.tool, "stanza-create")
        self.configure(f"archive_command = '{' '.join(self.tool)} archive-push %p'")
        ask(self.target, "select pg_reload_conf(); checkpoint")

    def back_up(self) -> None:
        self.do(*self.tool, "--type=full", "backup")

    def archived(self, _moment: datetime) -> None:
        self.do(*self.tool, "check")

    def restore(self, moment: datetime | None) -> Target:
        to = ["--type=time", f"--target={moment}"] if moment else ["--type=immediate"]
        aside = [f"--pg1-path={self.folder}/restored", "--archive-mode=off", "--target-action=promote"]
        self.do(*self.tool, *aside, *to, "restore")
        target = self.start("restored")
        wait(lambda: ask(target, "select pg_is_in_recovery()") == "f", "the server takes writes")
        return target

    def discard(self, name: str = "restored") -> None:
        if (self.folder / name / "postmaster.pid").exists():
            self.do(self.bin / "pg_ctl", "-D", name, "-m", "immediate", "stop")
            shutil.rmtree(self.folder / name)


def under_load(target: Target, work: Callable[[], None]) -> tuple[float, float]:
    """Seconds that the work took, and p99 in ms of the transactions meanwhile, each from when it was due."""
    with tempfile.TemporaryDirectory() as folder:
        words = ["pgbench", "-n", "-c4", f"-R{LOAD_TPS}", f"-T{WAIT_S}", "-l"]
        with subprocess.Popen(words, env=os.environ | target, cwd=folder, stdout=subprocess.DEVNULL) as load:
            began = time.monotonic()
            try:
                work()
            finally:
                load.terminate()
            took = time.monotonic() - began
        lines = next(Path(folder).iterdir()).read_text().splitlines()[:-1]
    return took, statistics.quantiles([int(line.split()[2]) / 1000 for line in lines], n=100)[-1]


def restored(side: Instance | Plain, moment: datetime | None, table: str, rows: int) -> float:
    os.sync()
    began = time.monotonic()
    target = side.restore(moment)
    ask(target, "create table written (n int)")
    took = time.monotonic() - began
    if int(ask(target, f"select count(*) from {table}")) != rows:
        raise SystemExit(f"the restored table {table} does not have {rows} rows")
    side.discard()
    return took


def measure(side: Instance | Plain, args: argparse.Namespace) -> dict[str, float]:
    target = side.target
    run(target, "pgbench", "-iq", "-s", args.scale)
    side.prepare()
    os.sync()
    seen = {"data, GB": int(ask(target, "select pg_database_size(current_database())")) / 1e9}
    _, seen["p99 without a backup, ms"] = under_load(target, lambda: time.sleep(QUIET_S))
    seen["backup, s"], seen["p99 during the backup, ms"] = under_load(target, side.back_up)
    seen["stored, MB"] = int(run({}, "du", "-sb", side.archive).split()[0]) / 1e6
    seen["restore, s"] = restored(side, None, "pgbench_accounts", args.scale * 100_000)
    ask(target, "create table filled (n int, words text)")
    end = int(ask(target, LOGGED)) + args.log_mb * 1_000_000
    while int(ask(target, LOGGED)) < end:
        ask(target, FILL)
    moment = datetime.fromtimestamp(int(time.time()) + 1, UTC)
    rows = int(ask(target, "select count(*) from filled"))
    wait(lambda: datetime.now(UTC) > moment, "the moment has passed")
    ask(target, "drop table filled")
    side.archived(moment)
    seen[f"restore to a moment, with {args.log_mb} MB of log, s"] = restored(side, moment, "filled", rows)
    return seen


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--quorate", type=Path, required=True, help="the binary, built for release")
    parser.add_argument("--scale", type=int, default=320, help="pgbench's; 320 is 5 GB")
    parser.add_argument("--log-mb", type=int, default=1000, help="of the restore to a moment")
    args = parser.parse_args()
    if not shutil.which("pgbackrest"):
        raise SystemExit("`pgbackrest` is missing (Debian: apt-get install pgbackrest)")
    os.environ["QUORATE_BIN"] = str(args.quorate.resolve())
    sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests"))
    from harness.region import Region

    region = Region(backup_trial_every_ms=0)
    try:
        region.start()
        instance = Instance(region)
        names = "'shared_buffers', 'max_wal_size', 'wal_compression', 'maintenance_work_mem'"
        settings = ask(instance.target, f"select name || ' = ' || setting from pg_settings where name in ({names})")
        ours = measure(instance, args)
    finally:
        region.close()
    with tempfile.TemporaryDirectory() as folder:
        plain = Plain(Path(folder), settings)
        try:
            theirs = measure(plain, args)
        finally:
            plain.discard()
            plain.discard("data")
    print("| | Quorate | pgBackRest | ratio |\n|---|---|---|---|")
    for what, figure in ours.items():
        print(f"| {what} | {figure:.1f} | {theirs[what]:.1f} | {figure / theirs[what]:.2f} |")


if __name__ == "__main__":
    main()
