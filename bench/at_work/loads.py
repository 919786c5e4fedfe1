"""The load of each engine: pgbench's TPC-B, and sysbench's `oltp_read_write`."""

import os
import re
import subprocess
import tempfile
from collections import Counter
from pathlib import Path
from typing import Any

from harness import schema  # type: ignore[import-not-found]

CLIENTS = 8


class Pgbench:
    def __init__(self, database: Any, megabytes: int, is_sparse: bool) -> None:
        self.database = database
        self.scale = max(1, megabytes // (136 if is_sparse else 15))
        self.options = ["--fillfactor=10"] if is_sparse else []
        self.environment = os.environ | schema.client_environment(database)

    def fill(self) -> None:
        subprocess.run(
            ["pgbench", *self.options, "-iqs", str(self.scale)], env=self.environment, capture_output=True, check=True
        )

    def drop(self) -> None:
        subprocess.run(["pgbench", "-iId"], env=self.environment, capture_output=True, check=True)

    def checkpoint(self) -> None:
        subprocess.run(["psql", "-Xc", "checkpoint"], env=self.environment, capture_output=True, check=True)

    def counters(self) -> Counter[str]:
        """Of PostgreSQL 15 and 16."""
        pages = "buffers_checkpoint + buffers_clean + buffers_backend"
        (row,) = self.database.ask(f"select wal_write, wal_bytes::bigint, {pages} from pg_stat_wal, pg_stat_bgwriter")
        return Counter(dict(zip(("log writes", "log bytes", "pages"), row, strict=True)))

    def run(self, seconds: int, clients: int = CLIENTS) -> tuple[float, float]:
        """Transactions a second, and the p99 in milliseconds."""
        with tempfile.TemporaryDirectory() as folder:
            command = ["pgbench", "-nl", "-Mprepared", f"-c{clients}", "-j2", f"-T{seconds}"]
            subprocess.run(command, env=self.environment, cwd=folder, capture_output=True, check=True)
            lines = (line for log in Path(folder).iterdir() for line in log.read_text().splitlines())
            times = sorted(int(line.split()[2]) for line in lines)
        return len(times) / seconds, times[len(times) * 99 // 100] / 1e3


class Sysbench:
    TABLES, ROW_BYTES = 4, 240

    def __init__(self, database: Any, megabytes: int) -> None:
        self.database = database
        given = database.parameters
        self.options = {f"mysql-{name}": given[name] for name in ("host", "port", "user", "password")}
        self.options |= {"mysql-db": given["database"], "percentile": 99}
        self.size = [f"--tables={self.TABLES}", f"--table-size={megabytes * 10**6 // self.TABLES // self.ROW_BYTES}"]

    def fill(self) -> None:
        self.call("prepare")

    def drop(self) -> None:
        self.call("cleanup")

    def checkpoint(self) -> None:
        """InnoDB has no cycles: it writes pages all the time."""

    def counters(self) -> Counter[str]:
        names = "'Innodb_log_writes', 'Innodb_os_log_written', 'Innodb_pages_written'"
        rows = self.database.ask(f"show global status where variable_name in ({names})")
        return Counter({name: int(value) for name, value in rows})

    def run(self, seconds: int, clients: int = CLIENTS) -> tuple[float, float]:
        """Transactions a second, and the p99 in milliseconds."""
        said = self.call("run", f"--threads={clients}", f"--time={seconds}")
        ((done, p99),) = re.findall(r"transactions: +(\d+).*percentile: +([\d.]+)", said, re.DOTALL)
        return int(done) / seconds, float(p99)

    def call(self, what: str, *more: str) -> str:
        with tempfile.NamedTemporaryFile("w") as options:
            options.writelines(f"{name}={value}\n" for name, value in self.options.items())
            options.flush()
            command = ["sysbench", f"--config-file={options.name}", *self.size, *more, "oltp_read_write", what]
            return subprocess.run(command, capture_output=True, text=True, check=True).stdout
